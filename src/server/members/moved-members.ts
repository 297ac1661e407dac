/** Rediscovers the other members after peer addresses have changed. */
import type { Dispatcher } from "undici";
import type { Config } from "../config/config.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { memberOf } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { NodeReport } from "../../net/peer/wire/report-codec.ts";
import type { NodeComponents } from "../components.ts";
import type { Log } from "../process/log.ts";
import { matchesInitialMembers, wrongClusterError } from "../bootstrap/load-identity.ts";
import { saltWithClusterToken } from "../bootstrap/cluster-ids.ts";
import { fetchCluster, internalClusterIdOf, shouldJoin } from "../bootstrap/join.ts";

/** The interval between discovery attempts. */
const DISCOVERY_INTERVAL_MS = 1_000;

/**
 * Takes new addresses of members from --initial-cluster. Throws StorageError if that lists the
 * members of another cluster.
 */
export function applyInitialCluster(
  { self, peers }: NodeComponents,
  config: Config,
  log: Log,
): void {
  const { initialCluster, dataDir } = config;
  if (initialCluster === null) return;
  const others = [...initialCluster].filter(([id]) => id !== self.id);
  const members = new Set(peers.members.map(({ id }) => id));
  const isMember = ([id]: (typeof others)[number]) => members.has(id);
  const isOfMembers = others.some(isMember);
  const isKnown =
    isOfMembers || matchesInitialMembers(self, initialCluster, saltWithClusterToken(config));
  // etcd ignores the list once the member has data, so it may have outdated names.
  if (!isKnown && !config.ignoresStaleInitialCluster && !shouldJoin(config))
    throw wrongClusterError(self, dataDir);
  for (const [id, peerUrl] of others) peers.suggest(id, peerUrl);
  const unknown = others.filter((one) => !isMember(one)).map(([id]) => id);
  if (unknown.length === 0) return;
  log.info(
    `--initial-cluster names ${unknown.join(", ")}: ignored, as the cluster has no such members`,
  );
}

interface DiscoveryOptions {
  readonly config: Config;
  readonly jobs: Jobs;
  readonly dispatcher: Dispatcher;
}

/**
 * Polls other nodes for the addresses of all members, while there is no known leader or the
 * configuration has an outdated address for this node. It asks known members at their peer URLs,
 * and at their client URLs, which require a token if authentication is enabled.
 *
 * This lets two moved members find each other through a third. It also lets two members that
 * swapped addresses update both in one change.
 */
export function startMemberDiscovery(
  parts: NodeComponents,
  { config, jobs, dispatcher }: DiscoveryOptions,
): void {
  const { join, joinToken: token, electionMs, keepsRecordedPeerUrl } = config;
  const { self, leaders, peers, opened } = parts;
  // The signal never fires: the requests time out soon after the node has stopped.
  const { signal } = new AbortController();
  const isFound = () => {
    const member = memberOf(opened.node.currentMembers().configuration, self.id);
    return (
      leaders.leader !== null &&
      (member?.peerUrl === self.peerUrl || (keepsRecordedPeerUrl && !!member))
    );
  };
  const discover = async (): Promise<void> => {
    if (isFound()) return;
    const reported = await Promise.all(peers.members.map(({ id }) => membersKnownTo(parts, id)));
    for (const { name, peerUrl } of reported.flat()) peers.suggest(name, peerUrl);
    // Ask only current members: the request carries the token, and a removed member's address may
    // have been reassigned.
    const known = peers.members.flatMap(({ clientUrl }) => clientUrl ?? []);
    const urls = [...new Set([...join, ...known])];
    const responses = await Promise.all(
      urls.map((url) => fetchCluster(url, { signal, dispatcher, token, electionMs })),
    );
    for (const response of responses) {
      if (response === null || internalClusterIdOf(response) !== self.cluster) continue;
      for (const { name, peer_url: peerUrl } of response.members) peers.suggest(name, peerUrl);
    }
  };
  jobs.every("member discovery", DISCOVERY_INTERVAL_MS, discover);
}

/** Asks a peer for the member addresses that it knows. Returns none if the call fails. */
async function membersKnownTo(
  { transport, service }: NodeComponents,
  id: NodeId,
): Promise<NodeReport["members"]> {
  const report = await service.reports.fetch(id, transport.callTimeoutMs);
  return report?.members ?? [];
}
