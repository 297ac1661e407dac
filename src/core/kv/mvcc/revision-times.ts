/**
 * The wall-clock time of each revision, to the second. Log entries carry only cluster time, which
 * stops without a leader. So the leader also logs its wall clock whenever the two have drifted
 * apart (src/service/cluster/wall-clock.ts), and every node derives the same times from the log.
 */
import { type ByteReader, type ByteWriter, MalformedError } from "../../../lib/bytes.ts";
import { FIXED_RULES } from "../rules.ts";

/** The first revision of a second. Later revisions share its time, up to the next mark. */
export interface Mark {
  /** Unix time in seconds. */
  readonly second: number;
  readonly revision: number;
}

/** The part of the revision times that is stored in a snapshot. */
export interface FrozenTimes {
  /** The wall clock at the last command, in Unix milliseconds. */
  readonly unixMs: number;
  /** The revision at which recording began. Revisions up to and including it have no time. */
  readonly startRevision: number;
  marks(): Iterable<Mark>;
}

/** Maps revisions to wall-clock times. All times are Unix milliseconds, unless named otherwise. */
export class RevisionTimes {
  /** The wall clock minus cluster time; null until a leader has logged its clock. */
  private offset: number | null = null;
  private startRevision = 0;
  /** Both arrays are only appended to or replaced, so that a frozen view needs no copy. */
  private seconds: number[] = [];
  private revisions: number[] = [];
  /**
   * The position of the first mark that is still needed. Earlier ones are for compacted revisions.
   */
  private first = 0;

  /** The time of a revision that is not compacted, or null if it has none. */
  timeOf(revision: number): number | null {
    if (revision <= this.startRevision) return null;
    const at = this.firstAbove(this.revisions, revision) - 1;
    return at < this.first ? null : 1_000 * (this.seconds[at] ?? 0);
  }

  /** The earliest time for which `revisionAt` has a result; null if no times are recorded. */
  get oldest(): number | null {
    const second = this.seconds[this.first];
    return second === undefined ? null : 1_000 * second;
  }

  /** The last revision in or before the second of `time`; null if that is before `oldest`. */
  revisionAt(time: number, currentRevision: number): number | null {
    const next = this.firstAbove(this.seconds, Math.floor(time / 1_000));
    if (next === this.first) return null;
    return (this.revisions[next] ?? currentRevision + 1) - 1;
  }

  /** The time that a revision gets if the next command creates it at this cluster time. */
  timeOfNext(clusterTime: number): number | null {
    return this.offset === null ? null : 1_000 * this.secondAt(clusterTime + this.offset);
  }

  /** Applies a `time` command. */
  setClock(unixMs: number, now: { readonly clusterTime: number; readonly revision: number }): void {
    this.offset = unixMs - now.clusterTime;
    if (this.oldest === null) this.start(unixMs, now.revision);
  }

  /** Records that a command at this cluster time has created `revision`, and maybe later ones. */
  note(revision: number, clusterTime: number): void {
    if (this.offset === null) return;
    const second = this.secondAt(clusterTime + this.offset);
    const isFirst = this.revisions.at(-1) === this.startRevision;
    if (isFirst || second !== this.seconds.at(-1)) this.add({ second, revision });
  }

  /** Drops the marks that no revision from `revision` on needs. */
  compact(revision: number, clusterTime: number): void {
    this.first = Math.max(this.first, this.firstAbove(this.revisions, revision) - 1);
    if (2 * this.first > this.seconds.length) this.dropBefore(this.first);
    const now = clusterTime + (this.offset ?? 0);
    const isOnly = this.first === this.seconds.length - 1;
    // Restart the recording if the only mark is far in the future. Otherwise one leader whose clock
    // was years ahead would freeze revision times for years.
    if (isOnly && (this.oldest ?? 0) > now + FIXED_RULES.wrongClockMs) this.start(now, revision);
  }

  /** Returns null if no times are recorded. */
  freeze(clusterTime: number): FrozenTimes | null {
    const { offset, startRevision, seconds, revisions, first } = this;
    if (offset === null) return null;
    const end = seconds.length;
    function* marks(): Generator<Mark> {
      for (let at = first; at < end; at++) {
        yield { second: seconds[at] ?? 0, revision: revisions[at] ?? 0 };
      }
    }
    return { unixMs: clusterTime + offset, startRevision, marks };
  }

  /** Reads what `encodeClock` wrote. */
  loadClock(source: ByteReader, clusterTime: number): void {
    const unixMs = source.varint();
    this.offset = unixMs === 0 ? null : unixMs - clusterTime;
    this.startRevision = source.varint();
  }

  /** Reads what `encodeMark` wrote. */
  loadMark(source: ByteReader): void {
    const [second, revision] = [source.varint(), source.varint()];
    const isNext = second >= (this.seconds.at(-1) ?? 0) && revision > (this.revisions.at(-1) ?? 0);
    if (!isNext || this.offset === null) throw new MalformedError("revision times out of order");
    this.add({ second, revision });
  }

  private start(unixMs: number, revision: number): void {
    this.dropBefore(this.seconds.length);
    this.startRevision = revision;
    this.add({ second: Math.floor(unixMs / 1_000), revision });
  }

  private add({ second, revision }: Mark): void {
    this.seconds.push(second);
    this.revisions.push(revision);
  }

  private dropBefore(at: number): void {
    this.seconds = this.seconds.slice(at);
    this.revisions = this.revisions.slice(at);
    this.first = 0;
  }

  /** Times never run backwards, even if a new leader's clock is behind. */
  private secondAt(unixMs: number): number {
    return Math.max(Math.floor(unixMs / 1_000), this.seconds.at(-1) ?? 0);
  }

  private firstAbove(sorted: readonly number[], value: number): number {
    let [low, high] = [this.first, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle] ?? 0) > value) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

export function encodeClock(out: ByteWriter, times: FrozenTimes | null): void {
  out.varint(times?.unixMs ?? 0);
  out.varint(times?.startRevision ?? 0);
}

export function encodeMark(out: ByteWriter, { second, revision }: Mark): void {
  out.varint(second);
  out.varint(revision);
}
