/** How a node finds the other members after they, or it, have got new addresses. */
import type { Dispatcher } from "undici";
import { asCallError } from "../../cluster/leader-calls.ts";
import type { Config } from "../../config/config.ts";
import type { Jobs } from "../../process/jobs.ts";
import { memberOf } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import { PeerCallError } from "../../transport/peer-link.ts";
import type { NodeReport } from "../../transport/report-codec.ts";
import type { Parts } from "../parts.ts";
import type { Log } from "../../process/log.ts";
import { isFoundedBy, ofAnotherCluster, withToken } from "../../bootstrap/first-start.ts";
import { clusterAt, foundingIdOf, isToJoin } from "../../bootstrap/join.ts";

/** How often a node asks for the addresses of the others, while it does not find them. */
const ASK_MS = 1_000;

/**
 * Takes new addresses of members from --initial-cluster. Throws StorageError if that lists the
 * members of another cluster.
 */
export function heedInitialCluster({ self, peers }: Parts, config: Config, log: Log): void {
  const { initialCluster, dataDir } = config;
  if (initialCluster === null) return;
  const others = [...initialCluster].filter(([id]) => id !== self.id);
  const members = new Set(peers.members.map(({ id }) => id));
  const isMember = ([id]: (typeof others)[number]) => members.has(id);
  const isOfMembers = others.some(isMember);
  const isKnown = isOfMembers || isFoundedBy(self, initialCluster, withToken(config));
  // In etcd the list means nothing once the member has data, and it need not have the right names.
  if (!isKnown && !config.ignoresStaleInitialCluster && !isToJoin(config))
    throw ofAnotherCluster(self, dataDir);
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
 * Asks other nodes for the addresses of all members: those that it knows at their peer URLs, and
 * all at their client URLs, which tell nothing without a token if the cluster has users. It does so
 * while this node knows no leader, or the configuration has another address of it. Two members that
 * have moved may know only the address of a third one. Two that have swapped addresses must find
 * each other to change both at once.
 */
export function findMembers(parts: Parts, { config, jobs, dispatcher }: DiscoveryOptions): void {
  const { join, joinToken: token, electionMs, keepsRecordedPeerUrl } = config;
  const { self, leaders, peers, opened } = parts;
  // It never fires: the requests time out soon after the node has stopped.
  const { signal } = new AbortController();
  const isFound = () => {
    const member = memberOf(opened.node.currentMembers().configuration, self.id);
    return (
      leaders.leader !== null &&
      (member?.peerUrl === self.peerUrl || (keepsRecordedPeerUrl && !!member))
    );
  };
  const look = async (): Promise<void> => {
    if (isFound()) return;
    const told = await Promise.all(peers.members.map(({ id }) => toldBy(parts, id)));
    for (const { name, peerUrl } of told.flat()) peers.suggest(name, peerUrl);
    // They get the token, and the address of a removed member may be anybody's by now.
    const known = peers.members.flatMap(({ clientUrl }) => clientUrl ?? []);
    const urls = [...new Set([...join, ...known])];
    const answers = await Promise.all(
      urls.map((url) => clusterAt(url, { signal, dispatcher, token, electionMs })),
    );
    for (const answer of answers) {
      if (answer === null || foundingIdOf(answer) !== self.cluster) continue;
      for (const { name, peer_url: peerUrl } of answer.members) peers.suggest(name, peerUrl);
    }
  };
  jobs.every("member discovery", ASK_MS, look);
}

/** The addresses of all members, as this one knows them. Empty: it does not answer. */
async function toldBy({ transport }: Parts, id: NodeId): Promise<NodeReport["members"]> {
  const report = await transport.calls.report(id, null, transport.callTimeoutMs).catch(asCallError);
  return report instanceof PeerCallError ? [] : report.members;
}
