/** The election timeout, and the deadline at which a node without a leader campaigns. */
import type { Millis } from "../../lib/clock.ts";
import type { RaftOptions } from "./options.ts";

/**
 * Slow disks extend a deadline by at most this many election timeouts. Otherwise one long hang
 * would delay the cluster long after it has ended.
 */
export const EXTENSION_ELECTIONS_MAX = 20;

export class ElectionTimer {
  private readonly options: RaftOptions;
  private at: number;

  /** The deadline is `now` until the first `reset`. */
  constructor(options: RaftOptions, now: Millis) {
    this.options = options;
    this.at = now;
  }

  get deadline(): number {
    return this.at;
  }

  /** The election timeout, extended for a step that waits `diskMs` for the disks of other nodes. */
  timeoutMs(diskMs = 0): number {
    const { electionMs, pauseMs } = this.options;
    const extensionMs = Math.min(diskMs, EXTENSION_ELECTIONS_MAX * electionMs);
    return Math.max(electionMs, pauseMs?.() ?? 0) + extensionMs;
  }

  /** The longest wait for one step of a slow disk. */
  get timeoutMaxMs(): number {
    return this.timeoutMs(Number.POSITIVE_INFINITY);
  }

  /** Adds up to `electionMs` to the timeout, so that nodes seldom campaign together (§5.2). */
  reset(now: Millis, diskMs = 0): void {
    const { electionMs, random } = this.options;
    this.at = now + this.timeoutMs(diskMs) + random.below(electionMs);
  }

  /** Moves the deadline to a later `time`, but not beyond the latest that `reset` can draw now. */
  postpone(now: Millis, time: number): void {
    const latest = now + this.timeoutMs() + this.options.electionMs;
    this.at = Math.max(this.at, Math.min(time, latest));
  }
}
