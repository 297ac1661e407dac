/**
 * Finds the revision to compact at, by the age or the size of the history.
 *
 * A revision has two ages: one in cluster time, which survives a restart, and one on the monotonic
 * clock, which survives a time without a leader. Only the extra day of a small history follows the
 * wall clock.
 */
import { weightLimit } from "../quota.ts";
import { NO_QUOTA, type ReplicatedState } from "../state.ts";
import type { Keyspace } from "./keyspace.ts";

export interface Retention {
  /** History younger than this is kept, unless the history exceeds `bytesMax`. */
  readonly ageMs: number;
  readonly bytesMax: number;
  /**
   * The size limit to use instead of `bytesMax` while no majority has disk space, or while the
   * cluster has no quota yet.
   */
  readonly scarceBytesMax?: number;
  /** Whether history older than `ageMs` is also kept, within the limits of `SMALL_HISTORY`. */
  readonly keepsSmallHistory?: boolean;
  /** The largest quota of a member, by which small history is measured. */
  readonly largestQuotaBytes?: number;
}

/**
 * The limits for keeping history beyond the retention period. A day gives users time to notice and
 * undo a mistake, and the size limits keep the memory cost low.
 */
const SMALL_HISTORY = { ageMs: 86_400_000, quotaShare: 1 / 16, bytesMax: 256 * 1024 * 1024 };

/** How old the revisions are at present. */
export interface Ages {
  readonly clusterTime: number;
  /** The last revision that is known to be older than this, or 0. */
  readonly olderThan: (ageMs: number) => number;
}

/** The revision to compact at, or null if no compaction is due. */
export function compactionDue(
  state: ReplicatedState,
  ages: Ages,
  retention: Retention,
): number | null {
  const { keyspace, quota } = state;
  const { ageMs, bytesMax, scarceBytesMax = bytesMax } = retention;
  const isScarce = quota.isDiskLow || quota === NO_QUOTA;
  const bySize = isScarce
    ? revisionBySize(keyspace, scarceBytesMax)
    : revisionByDisk(keyspace, bytesMax);
  const byAge = ages.olderThan(ageMs);
  const quotaBytes = Math.max(quota.bytes, retention.largestQuotaBytes ?? 0);
  const kept = retention.keepsSmallHistory ? smallHistoryStart(state, ages, quotaBytes) : byAge;
  const revision = Math.max(Math.min(byAge, kept), bySize);
  return revision > Math.max(keyspace.compactRevision, 1) ? revision : null;
}

/**
 * Returns the oldest revision within the limits of `SMALL_HISTORY`. If revision times are recorded,
 * they determine the age. Otherwise the age counts only from this node's last start.
 */
function smallHistoryStart(
  state: ReplicatedState,
  { clusterTime, olderThan }: Ages,
  quotaBytes: number,
): number {
  const { keyspace, times } = state;
  const { ageMs, quotaShare, bytesMax } = SMALL_HISTORY;
  const now = times.clocks.timeAt(times.clocks.after(clusterTime));
  const byAge =
    now === null ? olderThan(ageMs) : times.before(now - ageMs + 1, keyspace.revision)?.first;
  const bySize = revisionSparingOneDelete(keyspace, Math.min(bytesMax, quotaBytes * quotaShare));
  return Math.max(byAge ?? 0, bySize);
}

/** A delete stands out if it is this many times as large as every other that is kept with it. */
const OUTSTANDING_FACTOR = 2;

/**
 * As `revisionBySize`, but one delete that stands out does not count. That is the kind of mistake
 * that the history is kept for. A steady load has no such delete, and so keeps no more.
 */
function revisionSparingOneDelete(keyspace: Keyspace, bytesMax: number): number {
  let start = revisionBySize(keyspace, bytesMax);
  if (start === 0) return 0;
  const deletes = keyspace.largeDeletes;
  let largestLater = 0;
  for (const [at, { revision, bytes }] of [...deletes.entries()].toReversed()) {
    const standsOut = bytes >= OUTSTANDING_FACTOR * largestLater;
    largestLater = Math.max(largestLater, bytes);
    if (!standsOut) continue;
    const rival = deletes.slice(0, at).findLast((each) => OUTSTANDING_FACTOR * each.bytes > bytes);
    const afterRival = rival === undefined ? 0 : rival.revision + 1;
    const sparing = Math.max(revisionBySize(keyspace, bytesMax + bytes), afterRival);
    if (sparing < revision) start = Math.min(start, sparing);
  }
  return start;
}

/**
 * Returns the revision to compact at so that at most `bytesMax` of history remains, or 0 if the
 * history already fits.
 */
function revisionBySize(keyspace: Keyspace, bytesMax: number): number {
  return keyspace.historyBytes > bytesMax ? (keyspace.compactionRevisionFor(bytesMax) ?? 0) : 0;
}

/**
 * As `revisionBySize`, for the limit that the disk sets. The disk has room for live data of twice
 * that size, so deleted data may also keep the part of that room which is free.
 */
function revisionByDisk(keyspace: Keyspace, bytesMax: number): number {
  const most = weightLimit(2 * bytesMax, keyspace.liveBytes);
  if (keyspace.historyWeight <= most) return 0;
  return Math.min(
    revisionBySize(keyspace, bytesMax),
    keyspace.compactionRevisionFor(most, "weight") ?? 0,
  );
}

/** The minimum sample interval. It can be coarse, because history is kept for minutes. */
const SAMPLE_MS = 1_000;
const SAMPLES_MAX = 1_024;

/**
 * Samples of the store's revision over time, used to find the revision of a given age. The interval
 * between samples doubles whenever the list fills up, and shrinks with the history. The samples are
 * local to this node, and are lost on restart.
 */
export class RevisionSamples {
  private samples: { readonly time: number; readonly revision: number }[] = [];
  private spacing = SAMPLE_MS;

  /** Records the current revision at `time`. Neither value may decrease. */
  note(time: number, revision: number): void {
    const last = this.samples.at(-1);
    if (last !== undefined && time < last.time + this.spacing) return;
    if (last?.revision === revision) return;
    this.samples.push({ time, revision });
    if (this.samples.length < SAMPLES_MAX) return;
    this.samples = this.samples.filter((_, at) => at % 2 === 0);
    this.spacing *= 2;
  }

  /** Drops the samples up to `revision`, at which the store was compacted. */
  compact(revision: number): void {
    if (revision < (this.samples[0]?.revision ?? 0)) return;
    this.samples = this.samples.filter((sample) => sample.revision > revision);
    const spanMs = (this.samples.at(-1)?.time ?? 0) - (this.samples[0]?.time ?? 0);
    this.spacing = Math.max(SAMPLE_MS, Math.min(this.spacing, (2 * spanMs) / SAMPLES_MAX));
  }

  /** Returns the revision of the last sample before `time`, or null if there is no such sample. */
  revisionBefore(time: number): number | null {
    return this.samples.findLast((sample) => sample.time < time)?.revision ?? null;
  }
}
