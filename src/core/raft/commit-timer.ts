/**
 * Measures how long a quorum takes to commit entries. A node judges its own disk against that, and
 * not against a fixed limit, because all disks of a cluster may be slow. It also measures how
 * long the node has seen no progress, which reveals a stalled leader (takeover.ts).
 *
 * Leadership transfers get the same allowance as writes.
 *
 * A disk *lags* if a write takes much longer than a commit, and entries are committed without it. A
 * disk *hangs* if it completes no write for that long, and for at least two election timeouts. If
 * it has not saved the leader's term, the two timeouts are enough. If all disks are equally slow,
 * none hangs, and the cluster keeps its leader.
 */
import type { Millis } from "../../lib/clock.ts";
import type { RaftLog } from "./log.ts";
import type { Index, Term } from "./types.ts";

/**
 * A disk is as good as those of the quorum while it needs less than this multiple of their time. A
 * write may wait for the previous one, for filler and for a new segment before its own sync.
 */
const EQUAL_DISKS_RATIO = 4;

/** An entry, and when this node appended it. */
interface Appended {
  readonly index: Index;
  readonly at: Millis;
}

export class CommitTimer {
  private readonly extensionMaxMs: number;
  /** The entry that is being timed. */
  private sample: Appended | null = null;
  /** The last entry of the log. It may be old when its turn to be timed comes. */
  private newest: Appended | null = null;
  private lastMs = 0;
  /** The longest commit since this node's disk was idle or completed a write. */
  private longestMs = 0;
  /** The duration of this node's last write. */
  private writeMs = 0;
  /** This node's part in the next commit. `written`: it has saved an entry that awaits it. */
  phase: "idle" | "writing" | "written" = "idle";
  private committed = 0;
  /** When the phase or the commit index last changed. Null while there is no leader. */
  private progressAt: number | null = null;

  constructor(extensionMaxMs: number) {
    this.extensionMaxMs = extensionMaxMs;
  }

  /** Completes the measurement if its entry is committed or truncated, and starts the next. */
  update(log: RaftLog, term: Term, now: Millis): void {
    const { committed, durable, lastIndex } = log;
    const { sample } = this;
    if (sample !== null && committed >= Math.min(sample.index, lastIndex)) {
      this.lastMs = now - sample.at;
      this.longestMs = Math.max(this.longestMs, this.lastMs);
      this.sample = null;
    }
    if (durable >= lastIndex) this.longestMs = this.lastMs;
    if (this.newest?.index !== lastIndex) this.newest = { index: lastIndex, at: now };
    if (committed < lastIndex) this.sample ??= this.newest;
    const isWritten = durable > committed && log.termAt(durable) === term;
    const phase = isWritten ? "written" : durable < lastIndex ? "writing" : "idle";
    if (phase !== this.phase || committed !== this.committed) this.progressAt = now;
    this.progressAt ??= now;
    this.phase = phase;
    this.committed = committed;
  }

  /** The node does not count as stalled before `time`, unless it makes progress first. */
  expectProgressBy(time: number): void {
    this.progressAt = time;
  }

  /** A pause of this process is no stall of the leader. */
  onPause(pausedMs: number, now: Millis): void {
    if (this.progressAt === null || this.progressAt >= now) return;
    this.progressAt = Math.min(this.progressAt + pausedMs, now);
  }

  stalledMs(now: Millis): number {
    return now - (this.progressAt ?? now);
  }

  /** How long a write may take on a disk that is as good as this node's. */
  get equalDiskMs(): number {
    return EQUAL_DISKS_RATIO * this.writeMs;
  }

  /** The lag that an equal disk can cause, at the speed of the last commit or write. */
  get lagAllowanceMs(): number {
    return Math.min(EQUAL_DISKS_RATIO * Math.max(this.lastMs, this.writeMs), this.extensionMaxMs);
  }

  onDurable(writeMs: number): void {
    this.writeMs = writeMs;
    this.longestMs = this.lastMs;
  }

  /** Discards the measurement, because an election says nothing about the disks. */
  onElection(): void {
    this.sample = null;
    this.newest = null;
    this.progressAt = null;
  }

  /** How long a write may take on a disk that is as good as those of the quorum. */
  allowedMs(now: Millis): number {
    const waitingMs = this.sample === null ? 0 : now - this.sample.at;
    // A stall of all disks that has ended excuses this disk only for a limited further time.
    const { longestMs, lastMs, extensionMaxMs } = this;
    const pastMs = Math.min(EQUAL_DISKS_RATIO * longestMs, longestMs + extensionMaxMs);
    return Math.max(EQUAL_DISKS_RATIO * Math.max(lastMs, waitingMs), pastMs);
  }
}
