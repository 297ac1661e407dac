/** Decides whether a node may start with its data, and otherwise where that data comes from. */
import type { KnownPeer, NodeIdentity } from "../../../core/driver/identity.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { isJoint, memberOf } from "../../../core/raft/membership.ts";
import { isQuorum } from "../../../core/raft/quorum.ts";
import type { Configuration, NodeId, Position } from "../../../core/raft/types.ts";
import { isUnstartedMember } from "../../../core/raft/change.ts";

/** What is known about a node. Null stands for a fact that is lost. */
export interface NodeFacts {
  readonly id: NodeId | null;
  readonly identity: NodeIdentity | null;
  /** The newest readable configuration, committed or not. Damage may hide a later one. */
  readonly configuration: Configuration | null;
  readonly configuredAt: number;
  readonly peers: ReadonlyMap<NodeId, KnownPeer> | null;
  /** The end of the usable log. */
  readonly last: Position;
  /** Why the files cannot be used as they are, or null if they can. */
  readonly damage: string | null;
  readonly isQuarantined: boolean;
  /** Whether the node runs with the flags of `quorate etcd`. */
  readonly isEtcd: boolean;
}

/** docs/MEMBERS.md#how-a-node-starts has a row for each of these actions. */
export type Action =
  | "start"
  | "start-over"
  | "rebuild"
  | "rejoin-as-learner"
  | "recover-here"
  | "recover-elsewhere"
  | "restore";

export interface Decision {
  readonly action: Action;
  /** The other members that may have the data. */
  readonly others: readonly NodeId[];
  /** Whether the node can take the action without an operator. */
  readonly isAutomatic: boolean;
}

/** With fewer voters, each of them is needed for a quorum. */
const REDUNDANT_VOTERS = 3;

/** What the node's files say about its cluster. They may be of different ages. */
interface Cluster {
  readonly voterCount: number;
  /** The other members that may have the data. */
  readonly others: readonly NodeId[];
  /** The newest readable configuration, or null if it is joint or another file contradicts it. */
  readonly current: Configuration | null;
  /** Whether the saved peers show that another member still exists. */
  readonly hasPeers: boolean;
}

/**
 * Asks the questions of the flowchart. `founders` are those of `--initial-cluster`, unless the
 * settings say to join. If the facts contradict each other, the result is `recover-elsewhere`,
 * whose advice suits any cluster.
 */
export function decide(facts: NodeFacts, founders: readonly NodeId[] = []): Decision {
  const cluster = clusterOf(facts, founders);
  const { others } = cluster;
  const decision = (action: Action, isAutomatic = false) => ({ action, others, isAutomatic });

  if (areFilesIntact(facts)) {
    return isRecoveryStuck(facts, cluster)
      ? decision("recover-elsewhere")
      : decision("start", true);
  }
  if (areOtherVotersMajority(facts, cluster)) {
    const action = isLearner(facts, cluster) ? "rejoin-as-learner" : "rebuild";
    return decision(action, facts.identity !== null || canRecreateIdentity(founders, cluster));
  }
  if (hasNeverServed(facts)) return decision("start-over");
  if (hasOtherMember(facts, cluster)) return decision("recover-elsewhere");
  return decision(hasUsableData(facts) ? "recover-here" : "restore");
}

function areFilesIntact({ damage, isQuarantined }: NodeFacts): boolean {
  return damage === null && !isQuarantined;
}

/** A recovering node may know only an old configuration, so it gives up only if it is certain. */
function isRecoveryStuck({ id, identity }: NodeFacts, { current }: Cluster): boolean {
  if (identity === null || !isRecovering(identity) || current === null) return false;
  const isOther = (member: NodeId): boolean => member !== id;
  return startedMembers(current).some(isOther) && !isQuorum(current, isOther);
}

function areOtherVotersMajority({ configuration }: NodeFacts, cluster: Cluster): boolean {
  const { current, hasPeers, others, voterCount } = cluster;
  const isOther = (voter: NodeId): boolean => others.includes(voter);
  if (configuration !== null && isJoint(configuration)) return isQuorum(configuration, isOther);
  if (current !== null && hasPeers) return isQuorum(current, isOther);
  // The roles are unknown, so this node counts as a voter.
  return Math.min(voterCount, others.length + 1) >= REDUNDANT_VOTERS;
}

function isLearner({ id }: NodeFacts, { current }: Cluster): boolean {
  return current !== null && current.learners.some((learner) => learner === id);
}

/** Only a founder's identity follows from its settings. */
function canRecreateIdentity(founders: readonly NodeId[], { others }: Cluster): boolean {
  return founders.length >= REDUNDANT_VOTERS && others.some((other) => founders.includes(other));
}

function hasNeverServed(facts: NodeFacts): boolean {
  return facts.identity?.joined === false && !hasUsableData(facts);
}

/** Only another member can cause a quarantine. */
function hasOtherMember({ isQuarantined }: NodeFacts, { others, voterCount }: Cluster): boolean {
  return others.length > 0 || voterCount > 1 || isQuarantined;
}

function hasUsableData({ last }: NodeFacts): boolean {
  return last.index > 0;
}

function clusterOf(facts: NodeFacts, founders: readonly NodeId[]): Cluster {
  const { id, identity, configuration, configuredAt, peers } = facts;
  const members = configuration === null ? founders : startedMembers(configuration);
  const listed = members.filter((member) => member !== id);
  // A peer that the configuration lacks was removed before it, or added after it.
  const saved = [...(peers ?? [])].flatMap(([peer, { since }]) =>
    listed.includes(peer) || since >= configuredAt ? peer : [],
  );
  const voterCount = identity?.voters ?? (configuration?.voters ?? founders).length;
  const listsAll = saved.every((peer) => listed.includes(peer));
  const isCurrent =
    listsAll && configuration?.voters.length === voterCount && !isJoint(configuration);
  const known = {
    voterCount,
    current: isCurrent ? configuration : null,
    hasPeers: saved.length > 0,
  };
  // A node forgets a peer when its removal is committed, so the saved peers are the better source.
  if (!known.hasPeers) return { ...known, others: peers?.size === 0 ? [] : listed };
  const voters = listsAll ? remainingVoters(facts) : [];
  return { ...known, others: [...new Set([...saved, ...voters])].sort() };
}

/**
 * A node that has joined a running cluster may have heard only from the leader. Returns the other
 * voters of its configuration, if the saved number of voters shows that none has left.
 */
function remainingVoters({ identity, configuration }: NodeFacts): readonly NodeId[] {
  if (identity === null || identity.since === 0 || configuration === null) return [];
  const others = configuration.voters.filter((voter) => voter !== identity.id);
  const ownVotes = hasStayedLearner(identity) ? 0 : 1;
  return others.length + ownVotes === identity.voters ? others : [];
}

/** Whether the node joined as a learner, and `recordMembership` has saved no promotion since. */
export function hasStayedLearner({ id, bootstrap }: NodeIdentity): boolean {
  return bootstrap.learners.includes(id) && memberOf(bootstrap, id)?.isJoining === false;
}

/** A member that was added, but has never started, has no data. */
function startedMembers(configuration: Configuration): readonly NodeId[] {
  const started = configuration.members.filter((it) => !isUnstartedMember(configuration, it));
  return started.map(({ id }) => id);
}
