/** Decides when a snapshot is worth writing, and how much of the log stays in memory after it. */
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
  /** The in-memory log's size, the size of its unapplied part, and the size limit for writes. */
  readonly logBytes: number;
  readonly unappliedBytes: number;
  readonly logBytesMax: number;
  /** The number of entries that were applied since the last snapshot. */
  readonly entries: number;
  /** The size of the last snapshot's file. */
  readonly snapshotBytes: number;
  /** The memory of the state now, and at the last snapshot. */
  readonly stateBytes: number;
  readonly savedStateBytes: number;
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
/** The trailing entries may take this share of `logBytes`. */
const TRAILING_SHARE = 1 / 4;

/**
 * Whether to take a snapshot now. A log that is mostly live data needs none, because it is as small
 * as a snapshot and about as quick to read. At the latest, a snapshot is due when the log is half
 * full, which leaves room for writes while it is saved.
 */
export function isSnapshotDue(limits: SnapshotThresholds, inputs: SnapshotInputs): boolean {
  const { logBytes, entries, stateBytes, savedStateBytes } = inputs;
  const isLong = logBytes >= limits.logBytes || entries >= limits.entries;
  if (isLong && logBytes >= inputs.logBytesMax / 2) return true;
  const changeMin = inputs.snapshotBytes * CHANGE_SHARE;
  const hasGrown = isLong && logBytes >= changeMin;
  if (limits.isAdaptive !== true) return hasGrown;
  const hasShrunk = savedStateBytes - stateBytes >= Math.max(limits.logBytes, changeMin);
  const logCost = logBytes - inputs.unappliedBytes + entries * ENTRY_COST_BYTES;
  return (hasGrown || hasShrunk) && savedStateBytes + logCost >= stateBytes * GAIN_FACTOR;
}

/** The last entry that the log in memory may drop once the snapshot at `index` is saved. */
export function compactionIndex(log: RaftLog, index: Index, limits: SnapshotThresholds): Index {
  const lowest = Math.max(0, index - limits.trailingEntries);
  let bytes = 0;
  for (let at = index; at > Math.max(lowest, log.base.index); at--) {
    bytes += log.entryAt(at).bytes.length;
    if (bytes > limits.logBytes * TRAILING_SHARE) return at;
  }
  return asIndex(lowest);
}
