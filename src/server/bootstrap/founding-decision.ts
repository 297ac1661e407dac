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
  /** Whether the settings ask for a restore, or for a check of the backups. */
  readonly usesBackups: boolean;
  /** The replies of the current round. */
  readonly replies: ReadonlyMap<NodeId, OriginReply>;
}

export type FoundingDecision =
  /** Continue with the usual first start: see first-start.ts. */
  | { readonly action: "found" }
  /** All founders are empty, and this one restores or checks the backups for all of them. */
  | { readonly action: "use-backups" }
  /** Vote with an empty log, so that the member with the restored data can be elected. */
  | { readonly action: "vote"; readonly cluster: string }
  /** Join again through one of these members, and recover. That needs a leader. */
  | { readonly action: "rejoin"; readonly through: readonly NodeId[] }
  | { readonly action: "wait"; readonly on: "members" | "backups" };

/**
 * Only the first founder by name restores, so members cannot disagree about the restored state.
 * The next ones vote for it, just enough of them to make a majority. They are a minority without
 * it, and so can never elect a member that lacks the data. The rest recover from the leader.
 */
export function decideFounding(input: FoundingInput): FoundingDecision {
  const { id, cluster, founders, replies } = input;
  const position = founders.toSorted().indexOf(id);
  const all = [...replies.values()];
  const isComplete = all.length === founders.length - 1 && all.every((r) => r.type !== "foreign");
  const usesBackups = input.usesBackups || all.some((r) => r.type === "empty" && r.usesBackups);
  const members = [...replies].flatMap(([peer, reply]) =>
    reply.type === "member" ? { peer, ...reply } : [],
  );
  const [first] = members;
  if (first === undefined) {
    const hasEnough = all.length >= Math.min(majority(founders.length), founders.length - 1);
    if (!usesBackups && hasEnough) return { action: "found" };
    if (!isComplete) return { action: "wait", on: "members" };
    const isChosen = position === 0 && input.usesBackups;
    return isChosen ? { action: "use-backups" } : { action: "wait", on: "backups" };
  }
  const isNew = members.every((member) => member.isCallerNew);
  const asConfigured = members.filter((member) => member.cluster === cluster).length;
  // With backups, a node that lost its data stays empty until there is a leader. If the others
  // lose their data too, they can then restore together.
  if (2 * asConfigured > members.length && (isNew || !usesBackups)) return { action: "found" };
  const isNeeded = position > 0 && position < majority(founders.length);
  const isOneCluster = members.every((member) => member.cluster === first.cluster);
  return isNeeded && isNew && isComplete && isOneCluster
    ? { action: "vote", cluster: first.cluster }
    : { action: "rejoin", through: members.map(({ peer }) => peer) };
}
