/**
 * Decides what a founder without data does, from what the other founders say about themselves.
 *
 * The cluster may have grown beyond its founders. The restoring member therefore also asks the last
 * members in the archive, even if it restores an earlier state.
 *
 * The restoring member draws the new cluster's id at random, and the others adopt it. Two restores
 * of one state therefore have different ids, which `--ignore-backups` relies on. `quorate restore`
 * runs on each member separately, so it derives the id from the state. A restore moves the identity
 * into place last, so an interrupted one starts over.
 */
import { majority } from "../../core/raft/quorum.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { OriginReply } from "../../net/peer/wire/call-schemas.ts";

export interface FoundingInput {
  readonly id: NodeId;
  /** The founding id that follows from this node's settings. */
  readonly cluster: string;
  readonly founders: readonly NodeId[];
  /** Whether the settings of this founder, or of one that it has met, ask for backups. */
  readonly usesBackups: boolean;
  /** Whether this founder has yet to restore or check its own backups. */
  readonly hasUncheckedBackups: boolean;
  /** Whether the founder was started again with `--initial-cluster-state existing`. */
  readonly prefersJoining: boolean;
  /** The replies of the current round. */
  readonly replies: ReadonlyMap<NodeId, OriginReply>;
}

export type FoundingDecision =
  /** Continue with the usual first start: see first-start.ts. */
  | { readonly action: "found" }
  /** All founders are empty, and it is this one's turn to restore or check its backups. */
  | { readonly action: "use-backups"; readonly mayRestore: boolean }
  /** Vote with an empty log, so that the member with the restored data can be elected. */
  | { readonly action: "vote"; readonly cluster: string }
  /** Join again through one of these members, and recover. That needs a leader. */
  | { readonly action: "rejoin"; readonly through: readonly NodeId[] }
  | { readonly action: "wait"; readonly on: "members" }
  | { readonly action: "wait"; readonly on: "backups"; readonly founder: NodeId };

/**
 * The founders check their backups in the order of their names, because each may have another
 * location. They found an empty cluster only after the last check.
 *
 * Only the first founder by name restores, so members cannot disagree about the restored state.
 * The next ones vote for it, just enough of them to make a majority. They are a minority without
 * it, and so can never elect a member that lacks the data. The rest recover from the leader.
 */
export function decideFounding(input: FoundingInput): FoundingDecision {
  const { id, cluster, founders, replies, usesBackups, prefersJoining } = input;
  const position = founders.toSorted().indexOf(id);
  const all = [...replies.values()];
  const isComplete = all.length === founders.length - 1 && all.every((r) => r.type !== "foreign");
  const members = [...replies].flatMap(([peer, reply]) =>
    reply.type === "member" ? { peer, ...reply } : [],
  );
  const [first] = members;
  if (first === undefined) {
    const foreign = [...replies.keys()].filter((peer) => replies.get(peer)?.type === "foreign");
    if (prefersJoining && foreign.length > 0) return { action: "rejoin", through: foreign };
    const hasEnough = all.length >= Math.min(majority(founders.length), founders.length - 1);
    if (!usesBackups && hasEnough) return { action: "found" };
    return isComplete ? decideCheck(input) : { action: "wait", on: "members" };
  }
  const isNew = members.every((member) => member.isCallerNew);
  const asConfigured = members.filter((member) => member.cluster === cluster).length;
  // With backups, a node that lost its data stays empty until there is a leader. If the others
  // lose their data too, they can then restore together.
  const mayStartEmpty = isNew || !(usesBackups || prefersJoining);
  if (2 * asConfigured > members.length && mayStartEmpty) return { action: "found" };
  const isNeeded = position > 0 && position < majority(founders.length);
  const isOneCluster = members.every((member) => member.cluster === first.cluster);
  return isNeeded && isNew && isComplete && isOneCluster
    ? { action: "vote", cluster: first.cluster }
    : { action: "rejoin", through: members.map(({ peer }) => peer) };
}

/** Decides for founders that are all empty. */
function decideCheck(input: FoundingInput): FoundingDecision {
  const { id, founders, replies, hasUncheckedBackups } = input;
  const inOrder = founders.toSorted();
  const next = inOrder.find((founder) =>
    founder === id ? hasUncheckedBackups : awaitsBackups(replies.get(founder)),
  );
  if (next === undefined) return { action: "found" };
  if (next !== id) return { action: "wait", on: "backups", founder: next };
  return { action: "use-backups", mayRestore: id === inOrder[0] };
}

/** Whether the founder that has sent `reply` has yet to restore or check its backups. */
export function awaitsBackups(reply: OriginReply | undefined): boolean {
  return reply?.type === "empty" && reply.usesBackups;
}
