/** Maps cluster time to revisions, for compaction by age. */

export interface Retention {
  /** Younger history is kept, unless there is more than `bytesMax`. */
  readonly ageMs: number;
  readonly bytesMax: number;
  /** Replaces `bytesMax` while the disk of a member is nearly full, or there is no quota yet. */
  readonly scarceBytesMax?: number;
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
