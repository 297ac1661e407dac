/**
 * The leader lease (§6.4.1 of the thesis). A voter that has responded to a heartbeat grants no vote
 * for its own election timeout, which may be shorter than the leader's. So each response carries a
 * promise, and the lease lasts only as long as the shortest promise of a voter allows.
 *
 * No disk records a promise. A voter that restarts with a shorter timeout keeps only the new one,
 * and the leader learns that from its next response.
 */
import type { Millis } from "../../lib/clock.ts";
import type { Core } from "./core.ts";
import { isVoter } from "./membership.ts";
import type { LeasePromise, MessageOf } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { Leader } from "./role.ts";

/** A node that does not trust the clocks for a lease of its own promises nothing. */
export function ownPromise({ options: { electionMs, leaseMs } }: Core): LeasePromise | undefined {
  return leaseMs > 0 ? { electionMs, leaseMs } : undefined;
}

/** Must be called before the response advances `readAcked`. */
export function notePromise(
  core: Core,
  progress: Progress,
  { readSeq, promise }: MessageOf<"heartbeatResponse">,
): void {
  const allowedMs = promise === undefined ? 0 : allowedBy(core, promise);
  // A response to an earlier round may come from the follower's former process.
  const isNewest = readSeq > progress.readAcked;
  progress.leaseMs = isNewest ? allowedMs : Math.min(allowedMs, progress.leaseMs ?? allowedMs);
}

/** The larger of the two nodes' bounds on clock drift applies. */
function allowedBy({ options }: Core, { electionMs, leaseMs }: LeasePromise): number {
  return Math.min(leaseMs, Math.floor((electionMs * options.leaseMs) / options.electionMs));
}

/** Restarts the lease, because a quorum has confirmed the round that was sent at `sentAt`. */
export function renewLease(core: Core, leader: Leader, sentAt: Millis): void {
  if (!leader.mayLease) return;
  leader.leaseFrom = sentAt;
  leader.leaseUntil = (sentAt + durationMs(core, leader)) as Millis;
}

/** Shortens the running lease if a promise has shrunk, or the voters have changed. */
export function limitLease(core: Core, leader: Leader): void {
  if (core.now >= leader.leaseUntil) return;
  const end = leader.leaseFrom + durationMs(core, leader);
  leader.leaseUntil = Math.min(leader.leaseUntil, end) as Millis;
}

function durationMs(core: Core, leader: Leader): number {
  let shortestMs = core.options.leaseMs;
  for (const [id, { leaseMs, ackedIndex }] of leader.progress) {
    // A voter that has been silent for the whole term is in no quorum on which the lease relies.
    const isSilent = leaseMs === null && ackedIndex === 0;
    if (!isSilent && isVoter(core.configuration, id))
      shortestMs = Math.min(shortestMs, leaseMs ?? 0);
  }
  return shortestMs;
}
