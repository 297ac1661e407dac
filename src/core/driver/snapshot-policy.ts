/**
 * Decides when a snapshot is worth writing, how fast it is written, and how much of the log stays
 * in memory after it.
 *
 * At half the log's size limit, the node also drops the entries kept for slow followers. At the
 * limit, a follower waits for the snapshot that it is writing. A follower with no disk space for a
 * snapshot accepts entries beyond the limit, because they may be deletes that free its disk. A
 * starting node loads all entries after its snapshot, and at most 50,000 before it.
 */
import type { RaftLog } from "../raft/log.ts";
import { asIndex, type Index } from "../raft/types.ts";

export interface SnapshotThresholds {
  /** A snapshot is due after this number of applied entries. */
  readonly entries: number;
  /** A snapshot is also due when the log in memory is larger than this. */
  readonly logBytes: number;
  /** The log keeps this number of entries before a snapshot, for followers that lag a little. */
  readonly trailingEntries: number;
  /** Whether a snapshot also waits until it saves space or restart time. */
  readonly isAdaptive?: boolean;
}

export interface SnapshotInputs {
  /** The size of the log in memory, and of its unapplied part. */
  readonly logBytes: number;
  readonly unappliedBytes: number;
  readonly isLogHalfFull: boolean;
  /** The entries that were applied since the last snapshot, and their operations on keys. */
  readonly entries: number;
  readonly operations: number;
  /** The size of the last snapshot's file. */
  readonly snapshotBytes: number;
  /** The memory of the state now, and at the last snapshot. */
  readonly stateBytes: number;
  readonly savedStateBytes: number;
  /** For how long the log has hardly grown. See `LogGrowth`. */
  readonly quietMs: number;
  readonly isBurst: boolean;
}

/** A snapshot that is being written. */
export interface SnapshotProgress {
  /** `LogGrowth.totalBytes` when it began. */
  readonly fromBytes: number;
  readonly writtenBytes: number;
  /** An upper bound on its final size. */
  readonly stateBytes: number;
  /** How much the log can still grow. */
  readonly roomBytes: number;
}

/** The change since the last snapshot must reach this share of its size. */
const CHANGE_SHARE = 1 / 4;
/**
 * A snapshot is due once the last snapshot plus the log exceed this multiple of the state. A higher
 * factor would write less, but the log keeps its overwritten values in memory.
 */
const GAIN_FACTOR = 1.5;
/** Replaying an entry takes at least as long as loading this many bytes of a snapshot. */
const ENTRY_COST_BYTES = 2 * 1024;
/** The same for an operation of a transaction, which takes as long as loading a few small keys. */
const OPERATION_COST_BYTES = 1024;
/** Replaying a byte of the log takes about twice as long as loading one of a snapshot. */
const REPLAY_FACTOR = 2;
/** A log is quiet if it has grown by less than this in this time, which outlasts a short lull. */
const QUIET = { bytes: 1024 * 1024, ms: 20_000 };
/** A burst ends once the log grows by less than this share in this time: after 160 s if steady. */
const BURST = { share: 1 / 16, ms: 10_000 };
/** A quiet node takes a snapshot if a restart would take this many times longer without it. */
const QUIET_GAIN_FACTOR = 1.25;
/** While clients write, a snapshot pauses for this long after each slice of 4 ms. */
export const REST_MS = 30;
/** It pauses only while it is written this many times faster than the log grows. */
const LEAD_FACTOR = 8;
/** The trailing entries may take this share of `logBytes`. */
const TRAILING_SHARE = 1 / 4;

/**
 * Whether to take a snapshot now. A log that is mostly live data is as small as a snapshot, so a
 * growing store takes none. That log is slower to replay, so one follows when the writes subside.
 * A quiet node does not wait for the limits, which the next burst of writes would reach. At the
 * latest, a snapshot is due when the log is half full, which leaves room for writes while it is
 * saved.
 */
export function isSnapshotDue(limits: SnapshotThresholds, inputs: SnapshotInputs): boolean {
  const { entries, stateBytes, savedStateBytes } = inputs;
  if (inputs.isLogHalfFull) return true;
  // A snapshot replaces only the applied entries.
  const logBytes = inputs.logBytes - inputs.unappliedBytes;
  const isLong = logBytes >= limits.logBytes || entries >= limits.entries;
  const changeMin = inputs.snapshotBytes * CHANGE_SHARE;
  const hasGrown = isLong && logBytes >= changeMin;
  if (limits.isAdaptive !== true) return hasGrown;
  const hasShrunk = savedStateBytes - stateBytes >= Math.max(limits.logBytes, changeMin);
  // A bulk load is not slowed by snapshots that its next seconds would make obsolete.
  const operationsCost = inputs.isBurst ? 0 : inputs.operations * OPERATION_COST_BYTES;
  const logCost = logBytes + Math.max(entries * ENTRY_COST_BYTES, operationsCost);
  if ((hasGrown || hasShrunk) && savedStateBytes + logCost >= stateBytes * GAIN_FACTOR) return true;
  const isQuiet = inputs.quietMs >= QUIET.ms && inputs.unappliedBytes < QUIET.bytes;
  const restartCost = savedStateBytes + logCost + (REPLAY_FACTOR - 1) * logBytes;
  return isQuiet && logCost >= limits.logBytes && restartCost >= stateBytes * QUIET_GAIN_FACTOR;
}

/** Follows how much clients write, from the size of the log. */
export class LogGrowth {
  /** The bytes that were appended since the node started. */
  totalBytes = 0;
  private logBytes = 0;
  private grewAt = Number.NEGATIVE_INFINITY;
  private quiet = { since: 0, totalBytes: Number.NEGATIVE_INFINITY };
  private calm = this.quiet;

  note(logBytes: number, now: number): void {
    if (logBytes > this.logBytes) this.grewAt = now;
    this.totalBytes += Math.max(0, logBytes - this.logBytes);
    this.logBytes = logBytes;
    if (this.totalBytes - this.quiet.totalBytes >= QUIET.bytes)
      this.quiet = { since: now, totalBytes: this.totalBytes };
    if (this.totalBytes - this.calm.totalBytes > logBytes * BURST.share)
      this.calm = { since: now, totalBytes: this.totalBytes };
  }

  /** Whether the log grows quickly for its size. */
  isBurst(now: number): boolean {
    return now - this.calm.since < BURST.ms;
  }

  quietMs(now: number): number {
    return now - this.quiet.since;
  }

  /**
   * Whether a snapshot should leave the next moment to clients. It must end before the log is full,
   * so it never pauses under full load, or if the log has too little room.
   */
  shouldRest(snapshot: SnapshotProgress, now: number): boolean {
    const isAhead = snapshot.writtenBytes >= LEAD_FACTOR * (this.totalBytes - snapshot.fromBytes);
    const hasRoom = snapshot.stateBytes - snapshot.writtenBytes < LEAD_FACTOR * snapshot.roomBytes;
    return isAhead && hasRoom && now - this.grewAt < 2 * REST_MS;
  }
}

/** The last entry that the log in memory may drop once the snapshot at `index` is saved. */
export function compactionIndex(log: RaftLog, index: Index, limits: SnapshotThresholds): Index {
  const lowest = Math.max(0, index - limits.trailingEntries);
  const bytesMax = log.bytesAfter(index) + limits.logBytes * TRAILING_SHARE;
  for (let at = index; at > Math.max(lowest, log.base.index); at--)
    if (log.bytesAfter(at - 1) > bytesMax) return at;
  return asIndex(lowest);
}
