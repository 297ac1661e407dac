/** Establishes the identity of a node, and checks that the data directory belongs to it. */
import { createHash, randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  clusterIdEmbedding,
  hexId,
  idsOfSingleMemberCluster,
  embedsEtcdId,
} from "../cluster/node-member-ids.ts";
import { truncatedProfile } from "../raft/profile.ts";
import { peerUrlsOf } from "../raft/change.ts";
import type { Config } from "../config/config.ts";
import {
  type HelloResponse,
  mayStart,
  type NodeIdentity,
  readIdentity,
  writeIdentity,
} from "../node/identity.ts";
import type { ClusterIds } from "../kv/format.ts";
import { canRecover, recoverIdentity } from "../node/repair.ts";
import { foundingConfiguration, memberOf, MEMBERS_MAX } from "../raft/membership.ts";
import type { Member, NodeId } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import { StorageError } from "../storage/storage-error.ts";
import { StartError } from "../process/lifetime.ts";
import { inspectDisk } from "./inspect.ts";
import { type Asker, incarnationOf, isToJoin, joinCluster, tellUnusedJoin } from "./join.ts";
import type { Log } from "../process/log.ts";
import { profileOf, newIncarnation } from "./local-identity.ts";

/** The time between two rounds of questions. */
const PAUSE_MS = 200;

const CLUSTER_ID_LENGTH = 16;
/** It is the same as no token, so that members may differ in whether they give it. */
const ETCD_DEFAULT_TOKEN = "etcd-cluster";

/**
 * All founders compute the same id from their names and addresses. A single founder gets a random
 * one: if it loses its data and founds another cluster, the nodes that joined the old one must see
 * the difference. `beginning` identifies the data that a restored cluster starts with.
 */
export function clusterIdOf(founders: ReadonlyMap<NodeId, string>, beginning = ""): string {
  if (founders.size === 1) return newClusterId();
  const members = [...founders].map(([name, url]) => `${name}=${url}`).sort();
  const hash = createHash("sha256").update(members.join(",")).update(beginning);
  return hash.digest("hex").slice(0, CLUSTER_ID_LENGTH);
}

/** The `beginning` of a cluster that is founded with these settings. */
export function withToken(
  { initialClusterToken: token }: Pick<Config, "initialClusterToken">,
  beginning = "",
): string {
  return !token || token === ETCD_DEFAULT_TOKEN ? beginning : `${beginning} token ${token}`;
}

export function newClusterId(): string {
  return randomBytes(CLUSTER_ID_LENGTH / 2).toString("hex");
}

/** The ids for a new cluster that this node may come to lead: see cluster-id.ts. */
export function newClusterIds({ cluster, bootstrap }: NodeIdentity): ClusterIds {
  // The founding id of a single founder is random already.
  const isKept = bootstrap.members.length === 1 || embedsEtcdId(cluster);
  return { founding: cluster, drawn: isKept ? cluster : newClusterId() };
}

/**
 * Reads the identity from the data directory. If that is new, makes the identity of a founder, or
 * joins a cluster. Throws StorageError if the directory belongs to another node, StartError if the
 * cluster refuses the node, and AbortError when the signal fires.
 */
export async function identityFor(
  disk: Disk,
  config: Config,
  asker: Asker & {
    readonly log: Log;
    /** As `joinByPeers`. */
    readonly joinByPeers: (incarnation: string) => Promise<NodeIdentity>;
  },
): Promise<NodeIdentity> {
  const { log } = asker;
  const { name, peerUrl, initialCluster, join } = config;
  const fresh = founder(name, initialCluster ?? new Map([[name, peerUrl]]), withToken(config));
  // Only a founder can derive its identity again.
  const founders = isToJoin(config) ? 1 : (initialCluster?.size ?? 1);
  const { identity: found, damage } = await readOrRecover(disk, fresh, founders);
  if (damage !== null)
    log.error(`${damage}; set aside as *.damaged, together with the node's old log`);
  if (found !== null) {
    const identity = isOwner(found, config) ? found : await rename(disk, found, config);
    checkFounders(identity, config);
    if (join.length > 0) await tellUnusedJoin(identity, join, asker);
    return identity;
  }
  let identity = config.derivesEtcdIds && founders === 1 ? withEtcdIds(fresh, config) : fresh;
  if (join.length > 0) identity = await joinCluster(disk, config, asker);
  else if (isToJoin(config)) identity = await asker.joinByPeers(await incarnationOf(disk));
  await new Promise<void>((resolve) => writeIdentity(disk, identity, resolve));
  return identity;
}

/** Clients of etcd see the ids that etcd would have. The HTTP API's cluster id stays random. */
function withEtcdIds(identity: NodeIdentity, config: Config): NodeIdentity {
  const token = config.initialClusterToken || ETCD_DEFAULT_TOKEN;
  const { memberId, clusterId } = idsOfSingleMemberCluster(config.peerUrls, token);
  const profile = truncatedProfile({ ...profileOf(config), memberId: hexId(memberId) });
  const members = identity.bootstrap.members.map((member) => ({ ...member, profile }));
  return {
    ...identity,
    cluster: clusterIdEmbedding(clusterId, identity.cluster),
    bootstrap: { ...identity.bootstrap, members },
  };
}

/** The identity of a founder, before it has a log. `beginning`: see clusterIdOf. */
export function founder(
  id: NodeId,
  founders: ReadonlyMap<NodeId, string>,
  beginning?: string,
): NodeIdentity {
  if (founders.size > MEMBERS_MAX) {
    throw new StartError(
      `--initial-cluster lists ${founders.size} members: at most ${MEMBERS_MAX}`,
    );
  }
  const bootstrap = foundingConfiguration(founders);
  const incarnation = newIncarnation();
  const cluster = clusterIdOf(founders, beginning);
  const voters = founders.size;
  return { cluster, id, incarnation, joined: false, since: 0, voters, bootstrap };
}

/**
 * Records a new name, if the node is the only member or is at the member's current peer URL. A copy
 * of another member's directory must not pass for that member. Throws StorageError otherwise.
 */
async function rename(disk: Disk, found: NodeIdentity, config: Config): Promise<NodeIdentity> {
  const { name, dataDir, peerUrl, allowsRename } = config;
  const members = allowsRename ? (inspectDisk(disk, dataDir).configuration?.members ?? []) : [];
  const own = members.find(({ id }) => id === found.id);
  if (own === undefined || (members.length > 1 && !peerUrlsOf(own).includes(peerUrl))) {
    throw new StorageError(
      `${dataDir} belongs to node ${found.id}, not to ${name}: give each node its own --data-dir`,
    );
  }
  const renamed = found.bootstrap.members.map((member) => {
    if (member.id !== found.id) return member;
    return {
      ...member,
      profile: truncatedProfile({ ...member.profile, name: config.etcdName ?? name }),
    };
  });
  const identity = { ...found, bootstrap: { ...found.bootstrap, members: renamed } };
  await new Promise<void>((resolve) => writeIdentity(disk, identity, resolve));
  return identity;
}

/**
 * Checks that the settings name the founders of a node that has not started yet. Whether
 * --initial-cluster lists the current members is checked when the log is open: see
 * heedInitialCluster.
 */
function checkFounders(found: NodeIdentity, config: Config): void {
  const { dataDir, initialCluster } = config;
  if (found.joined || initialCluster === null || isToJoin(config)) return;
  // The members of a converted cluster come from etcd's data.
  if (embedsEtcdId(found.cluster)) return;
  // The node has not started yet, so its token can still be wrong.
  const hasToken =
    initialCluster.size === 1 || found.cluster === clusterIdOf(initialCluster, withToken(config));
  if (!hasToken || !isFoundedBy(found, initialCluster)) throw ofAnotherCluster(found, dataDir);
}

/** The settings that say which node an operator means. */
export type Owner = Pick<Config, "name"> &
  Partial<Pick<Config, "etcdName" | "allowsRename" | "peerUrl">>;

/**
 * A node's id differs from its name if another member had that name. A member of etcd can also get
 * another name, as long as it stays at its address: a copy elsewhere must not pass for it.
 */
export function isOwner({ id, bootstrap }: NodeIdentity, config: Owner): boolean {
  const { name, etcdName, allowsRename = false, peerUrl = "" } = config;
  if (id === name) return true;
  const member = memberOf(bootstrap, id);
  if (member === undefined) return false;
  const isAtUrl = peerUrlsOf(member).includes(peerUrl);
  return member.profile?.name === (etcdName ?? name) || (allowsRename && isAtUrl);
}

export function ofAnotherCluster({ cluster }: NodeIdentity, dataDir: string): StorageError {
  return new StorageError(
    `${dataDir} belongs to another cluster (${cluster}): omit --initial-cluster, use its ` +
      "original value, or choose another --data-dir",
  );
}

/** Whether these nodes have founded the cluster, as far as this node can know. */
export function isFoundedBy(
  { cluster, bootstrap }: NodeIdentity,
  founders: ReadonlyMap<NodeId, string>,
  beginning = "",
): boolean {
  const isFounder = bootstrap.members.every(({ epoch }) => epoch === 0);
  // A node that has joined later knows only the id that the founders have computed.
  if (!isFounder) return founders.size === 1 || cluster === clusterIdOf(founders, beginning);
  const isSame = ({ id, peerUrl }: Member) => founders.get(id) === peerUrl;
  const areMany = founders.size > 1;
  return (
    founders.size === bootstrap.members.length && (!areMany || bootstrap.members.every(isSame))
  );
}

interface Recovered {
  readonly identity: NodeIdentity | null;
  readonly damage: string | null;
}

function readOrRecover(disk: Disk, fresh: NodeIdentity, voters: number): Promise<Recovered> {
  if (!canRecover(voters)) return Promise.resolve({ identity: readIdentity(disk), damage: null });
  return new Promise((resolve) => {
    recoverIdentity(disk, fresh, (identity, damage) => resolve({ identity, damage }));
  });
}

export interface FirstQuestions {
  readonly identity: NodeIdentity;
  readonly voters: readonly NodeId[];
  /** Resolves to null if the node does not answer. */
  readonly hello: (peer: NodeId) => Promise<Answer | null>;
  /** Called once, if there are not enough answers yet. */
  readonly onWaiting: () => void;
  /** A process that was heard within this time still runs. */
  readonly inUseMs: number;
}

interface Answer extends HelloResponse {
  readonly silentMs: number | null;
}

/**
 * Asks the others whether a node with a new data directory may start. `new`: this is its first
 * start. `lost`: it had another data directory before, and must recover. Rejects with StorageError
 * if the other directory is in use, or the node cannot recover, and with AbortError when the signal
 * fires.
 */
export async function permissionToStart(
  questions: FirstQuestions,
  signal: AbortSignal,
): Promise<"new" | "lost"> {
  const { identity, voters, hello, onWaiting, inUseMs } = questions;
  const { id } = identity;
  const others = voters.filter((voter) => voter !== id);
  const answers = new Map<NodeId, Answer>();
  let knownAt: number | null = null;
  for (let round = 0; ; round++) {
    await Promise.all(
      others.map(async (peer) => {
        const answer = await hello(peer);
        if (answer !== null) answers.set(peer, answer);
      }),
    );
    const decision = mayStart(voters, answers);
    if (decision === "yes") return "new";
    if (decision === "lost") {
      if (!canRecover(voters.length)) throw beyondHelp(id);
      const silent = [...answers.values()].map(({ silentMs }) => silentMs ?? inUseMs);
      if (Math.min(...silent) >= inUseMs) return "lost";
      knownAt ??= performance.now();
      if (performance.now() - knownAt > IN_USE_FACTOR * inUseMs) throw inUse(id);
    } else if (round === 0) {
      onWaiting();
    }
    await sleep(PAUSE_MS, undefined, { signal });
  }
}

/** The other process runs if it is still heard after so many times `inUseMs`. */
const IN_USE_FACTOR = 3;

function inUse(id: NodeId): StorageError {
  return new StorageError(
    `${id} is already running with another data directory: choose another --name, or stop the ` +
      "other node",
  );
}

function beyondHelp(id: NodeId): StorageError {
  return new StorageError(
    `the cluster knows ${id} with another data directory. If that directory is lost, so are ` +
      "its votes and log entries, and this cluster is too small to recover them: start with that " +
      "directory, or run quorate recover on another node to make it a cluster of one",
  );
}
