/** Finds the revision to compact at, by the age or the size of the history. */
import type { ReplicatedState } from "../quota.ts";
import type { Keyspace } from "./keyspace.ts";

export interface Retention {
  /** Younger history is kept, unless there is more than `bytesMax`. */
  readonly ageMs: number;
  readonly bytesMax: number;
  /** Replaces `bytesMax` while the disk of a member is nearly full, or there is no quota yet. */
  readonly scarceBytesMax?: number;
  /** Whether older history is kept too, within the limits of `SMALL_HISTORY`. */
  readonly keepsSmallHistory?: boolean;
}

/** Long enough to notice a mistake, and small enough to cost little. */
const SMALL_HISTORY = { ageMs: 86_400_000, quotaShare: 1 / 16, bytesMax: 256 * 1024 * 1024 };

/** The oldest revision that `SMALL_HISTORY` keeps. With times, its age counts across restarts. */
export function smallHistoryStart(
  state: ReplicatedState,
  timeline: Timeline,
  clusterTime: number,
): number {
  const { keyspace, times, quota } = state;
  const { ageMs, quotaShare, bytesMax } = SMALL_HISTORY;
  const now = times.timeOfNext(clusterTime);
  const byAge =
    now === null
      ? timeline.revisionBefore(clusterTime - ageMs)
      : times.revisionAt(now - ageMs, keyspace.revision);
  const bySize = revisionBySize(keyspace, Math.min(bytesMax, quota.bytes * quotaShare));
  return Math.max(byAge ?? 0, bySize);
}

/** The revision that leaves at most `bytesMax` of history, or 0 if there is no more than that. */
export function revisionBySize(keyspace: Keyspace, bytesMax: number): number {
  return keyspace.historyBytes > bytesMax ? (keyspace.compactionRevisionFor(bytesMax) ?? 0) : 0;
}

/** The minimum sample interval. It can be coarse, because history is kept for minutes. */
const SAMPLE_MS = 1_000;
const SAMPLES_MAX = 1_024;

/**
 * A bounded list of samples, whose spacing doubles whenever it fills up. It is local to this node,
 * and lost on restart.
 */
export class Timeline {
  private samples: { readonly time: number; readonly revision: number }[] = [];
  private spacing = SAMPLE_MS;

  /** Records the current revision at `time`. Neither value may decrease. */
  note(time: number, revision: number): void {
    const last = this.samples.at(-1);
    if (last !== undefined && time < last.time + this.spacing) return;
    this.samples.push({ time, revision });
    if (this.samples.length < SAMPLES_MAX) return;
    this.samples = this.samples.filter((_, at) => at % 2 === 0);
    this.spacing *= 2;
  }

  /** Drops samples that compaction has made useless. */
  compact(revision: number): void {
    this.samples = this.samples.filter((sample) => sample.revision > revision);
  }

  /** The newest revision known to have existed before `time`, or null. */
  revisionBefore(time: number): number | null {
    return this.samples.findLast((sample) => sample.time < time)?.revision ?? null;
  }

  clear(): void {
    this.samples = [];
    this.spacing = SAMPLE_MS;
  }
}
