/**
 * Measures how long a quorum takes to commit entries. A node judges its own disk against that, and
 * not against a fixed limit, because all disks of a cluster may be slow.
 */
import type { Millis } from "../../lib/clock.ts";
import type { RaftLog } from "./log.ts";
import type { Index } from "./types.ts";

/**
 * A disk is as good as those of the quorum while it needs less than this multiple of their time. A
 * write may wait for the previous one, for filler and for a new segment before its own sync.
 */
const EQUAL_DISKS_RATIO = 4;

export class CommitTimer {
  /** The entry that is being timed, and when this node appended it. */
  private sample: { readonly index: Index; readonly at: Millis } | null = null;
  private lastMs = 0;
  /** The longest commit since this node's disk was idle or completed a write. */
  private longestMs = 0;

  /** Completes the measurement if its entry is committed or truncated, and starts the next. */
  update({ committed, durable, lastIndex }: RaftLog, now: Millis): void {
    const { sample } = this;
    if (sample !== null && committed >= Math.min(sample.index, lastIndex)) {
      this.lastMs = now - sample.at;
      this.longestMs = Math.max(this.longestMs, this.lastMs);
      this.sample = null;
    }
    if (durable >= lastIndex) this.onDurable();
    if (committed < lastIndex) this.sample ??= { index: lastIndex, at: now };
  }

  onDurable(): void {
    this.longestMs = this.lastMs;
  }

  /** Discards the measurement, because an election says nothing about the disks. */
  onElection(): void {
    this.sample = null;
  }

  /** How long a write may take on a disk that is as good as those of the quorum. */
  allowedMs(now: Millis): number {
    const waitingMs = this.sample === null ? 0 : now - this.sample.at;
    return EQUAL_DISKS_RATIO * Math.max(this.longestMs, waitingMs);
  }
}
