/**
 * Timeouts for operations that wait for another member. All are derived from the election timeout,
 * which is the operator's estimate of how slow the network and the disks can be.
 *
 * Time constants elsewhere are polling intervals, log rate limits, client limits or time slices,
 * which a slow cluster cannot break. Any other fixed timeout needs a comment that justifies it.
 */

export interface Timeouts {
  /** A link is congested if data needs longer than this to cross it and to be confirmed. */
  readonly congestionMs: number;
  /** For a few round trips to a peer: one call, or one commit. */
  readonly peerMs: number;
  /** For a member to apply all committed entries, or to complete a leadership transfer. */
  readonly catchUpMs: number;
  /** The default request timeout. It is longer than an election. */
  readonly requestMs: number;
  /** After this long without a message, a member is considered unreachable rather than slow. */
  readonly silenceMs: number;
  /** How long a snapshot or a large request between members may make no progress. */
  readonly transferMs: number;
  /** After this long without a message, a member is considered down rather than restarting. */
  readonly absenceMs: number;
}

/** The longest time that a request may take. */
export const TIMEOUT_MAX_MS = 60_000;
/** The floor for the base unit, because a shorter election timeout does not make disks faster. */
const UNIT_MIN_MS = 1_000;

export function timeoutsFor(electionMs: number): Timeouts {
  const unitMs = Math.max(electionMs, UNIT_MIN_MS);
  return {
    congestionMs: unitMs / 4,
    peerMs: unitMs,
    catchUpMs: 2 * unitMs,
    requestMs: Math.min(5 * unitMs, TIMEOUT_MAX_MS),
    silenceMs: 10 * unitMs,
    transferMs: 30 * unitMs,
    absenceMs: 60 * unitMs,
  };
}
