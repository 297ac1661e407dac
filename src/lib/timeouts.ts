/**
 * The timeouts of everything that waits for another member. The election timeout is the operator's
 * measure of how slow the network and the disks can be, so they all follow from it.
 *
 * Other constants of time are polling intervals, rate limits for the log, limits for clients, or
 * time slices. A slow cluster makes none of those fail. Any other one must state its reason.
 */

export interface Timeouts {
  /** For a few round trips to a peer: one call, or one commit. */
  readonly peerMs: number;
  /** For a member to apply all that is committed, or to take over the leadership. */
  readonly catchUpMs: number;
  /** For a request that sets no timeout. It outlasts an election. */
  readonly requestMs: number;
  /** A member or a leader that is silent for so long is not just slow. */
  readonly silenceMs: number;
  /** For the largest message between members, or a chunk of a snapshot. */
  readonly transferMs: number;
  /** A member that is silent for so long is not just restarting. */
  readonly absenceMs: number;
}

/** The longest time that a request may take. */
export const TIMEOUT_MAX_MS = 60_000;
/** The timeouts do not shrink further, as a shorter election timeout makes no disk faster. */
const UNIT_MIN_MS = 1_000;

export function timeoutsFor(electionMs: number): Timeouts {
  const unitMs = Math.max(electionMs, UNIT_MIN_MS);
  return {
    peerMs: unitMs,
    catchUpMs: 2 * unitMs,
    requestMs: Math.min(5 * unitMs, TIMEOUT_MAX_MS),
    silenceMs: 10 * unitMs,
    transferMs: 30 * unitMs,
    absenceMs: 60 * unitMs,
  };
}
