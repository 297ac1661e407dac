/**
 * Linearizable reads at a follower in one round trip.
 *
 * A request for a read index leaves after its reads have arrived, and carries the follower's term.
 * For those reads, it proves as much as a heartbeat response. It proves nothing else, because it
 * may have been delayed for any time. So the leader does not record it.
 *
 * The leader responds at once if all of these conditions hold:
 * - The request has the leader's term, and the leader has committed an entry of that term.
 * - The two are a quorum of the current configuration, and of both halves of a joint one.
 * - The sender is the current member of its name. It has joined, and is not recovering,
 *   quarantined, or known to be rolled back.
 * - The sender's log is as long as it has acknowledged. If it is not, the round's heartbeat reveals
 *   a rollback.
 *
 * The response also commits the follower's entries up to the read index. Entries that arrive later
 * are committed on arrival, so a read waits for neither a timer nor the follower's disk. A read
 * probe can pass while the leader cannot connect to the follower, but the follower still notices
 * the silence.
 *
 * This is safe without any clock. A newer leader needs the vote of one of the two nodes, and both
 * were still in this term after the read had arrived.
 */
import type { Core } from "./core.ts";
import { memberOf } from "./membership.ts";
import { isQuorum } from "./quorum.ts";
import { hasCommittedInTerm } from "./reconfigure.ts";
import { asIndex, type Index, type NodeId, type Term } from "./types.ts";

/** States that the sender had voted in no term after `term` when its request left. */
export interface ReadConfirmation {
  readonly term: Term;
  /** Distinguishes the sender from other members that had or have its name. */
  readonly epoch: Index;
  readonly lastIndex: Index;
}

/** The confirmation for a request that leaves now. Null if this node may have forgotten a vote. */
export function readConfirmation(core: Core): ReadConfirmation | null {
  if (core.isRolledBack || !core.isParticipating) return null;
  return { term: core.term, epoch: core.epoch, lastIndex: core.log.lastIndex };
}

/** The read index for the reads of one request, or null if they need a round of heartbeats. */
export function confirmedReadIndex(
  core: Core,
  from: NodeId,
  { term, epoch, lastIndex }: ReadConfirmation,
): Index | null {
  const { configuration } = core;
  if (core.role.kind !== "leader" || term !== core.term || !hasCommittedInTerm(core)) return null;
  if (memberOf(configuration, from)?.epoch !== epoch) return null;
  // The sender may have been rolled back without knowing it. A heartbeat would tell it so.
  if (lastIndex < (core.role.progress.get(from)?.matchIndex ?? 0)) return null;
  if (!isQuorum(configuration, (id) => id === core.id || id === from)) return null;
  return core.log.committed;
}

/**
 * Learns the commit index from the leader's response. That is no heartbeat: it arrives on the
 * follower's connection, and does not show that the leader can replicate.
 */
export function onReadIndex(core: Core, term: Term, index: Index): void {
  if (term !== core.term || core.isRolledBack) return;
  core.readIndex = asIndex(Math.max(core.readIndex, index));
  commitToReadIndex(core);
}

/** Commits only the entries that are known to match the leader's. The others may be replaced. */
export function commitToReadIndex(core: Core): void {
  core.log.commitTo(asIndex(Math.min(core.readIndex, core.verified)));
}
