/**
 * The wall-clock time of each revision. The store records the cluster time of each revision, and
 * the leaders' wall clocks. A revision's time is derived from both when it is needed, so that it is
 * corrected once a clock turns out to have been wrong.
 */
import { type ByteReader, type ByteWriter, MalformedError } from "../../../lib/bytes.ts";
import { FIXED_RULES } from "../rules.ts";
import { NumberList } from "./number-list.ts";
import { CLOCK_SKEW_MS, loggedClock, type WallClock, WallClocks } from "./wall-clocks.ts";

/** The first revision at a time. Later revisions share that time, up to the next mark. */
export interface Mark {
  /** Cluster time. In a snapshot, see `storedMarks`. */
  readonly time: number;
  readonly revision: number;
}

/** The part of the revision times that is stored in a snapshot. */
export interface FrozenTimes {
  /** The cluster time of the last command. */
  readonly now: number;
  readonly clocks: WallClocks;
  /** The revision at which recording began. Revisions up to and including it have no time. */
  readonly startRevision: number;
  marks(): Iterable<Mark>;
}

/**
 * The revisions that can have been current at some time. They are equal unless a wrong clock makes
 * that time ambiguous.
 */
export interface Candidates {
  /** Null if that may be before the history. */
  readonly first: number | null;
  readonly last: number;
}

/** Maps revisions to wall-clock times. All times are Unix milliseconds, unless named otherwise. */
export class RevisionTimes {
  clocks = new WallClocks();
  private startRevision = 0;
  /** Both lists are only appended to or replaced, so that a frozen view needs no copy. */
  private clusterTimes = new NumberList();
  private revisions = new NumberList();
  /**
   * The position of the first mark that is still needed. Earlier ones are for compacted revisions.
   */
  private first = 0;

  /** The time of a revision that is not compacted, or null if it has none. */
  timeOf(revision: number, clocks = this.clocks): number | null {
    if (revision <= this.startRevision) return null;
    return this.timeOfMark(this.firstFrom(this.revisions, revision + 1) - 1, clocks);
  }

  /** The time at which the history of times begins; null if no times are recorded. */
  get oldest(): number | null {
    return this.timeOfMark(this.first);
  }

  /** The last revision that was written before `time`. Null if that is before the history. */
  before(time: number, currentRevision: number): Candidates | null {
    const { from, to } = this.clocks.rangeOf(time);
    const last = this.revisionBefore(to, currentRevision);
    return last === null ? null : { first: this.revisionBefore(from, currentRevision), last };
  }

  /** The last revision before a cluster time. Null if that is before the history. */
  revisionBefore(clusterTime: number, currentRevision: number): number | null {
    const next = this.firstFrom(this.clusterTimes, clusterTime);
    return next === this.first ? null : (this.revisions.get(next) ?? currentRevision + 1) - 1;
  }

  /** Applies a `time` command. */
  setClock(unixMs: number, now: { readonly clusterTime: number; readonly revision: number }): void {
    const { revision } = now;
    const clock = loggedClock(unixMs, now.clusterTime);
    const all = [...this.clocks.logged, clock];
    this.clocks = new WallClocks(all.slice(-FIXED_RULES.wallClocksMax));
    if (this.revisions.length === 0) this.start({ time: clock.since, revision });
    if (all.length <= FIXED_RULES.wallClocksMax) return;
    // The revisions of the dropped clock lose their times.
    const oldest = (this.clocks.logged[0] ?? clock).since;
    this.first = this.firstFrom(this.clusterTimes, oldest);
    if (this.first === this.revisions.length) this.start({ time: oldest, revision });
  }

  /** Records that a command at this cluster time has created `revision`, and maybe later ones. */
  note(revision: number, clusterTime: number): void {
    if (this.revisions.length === 0) return;
    const isFirst = this.revisions.last === this.startRevision;
    const time = this.clocks.after(clusterTime);
    if (isFirst || time !== this.clusterTimes.last) this.add({ time, revision });
  }

  /** Drops the marks that no revision from `revision` on needs. */
  compact(revision: number): void {
    const needed = Math.max(this.first, this.firstFrom(this.revisions, revision + 1) - 1);
    // Whole seconds are kept, so that state format 7 does not depend on when a node restarted.
    const secondOf = (at: number): number => Math.floor((this.timeOfMark(at) ?? 0) / 1_000);
    let at = needed;
    while (at > this.first && secondOf(at - 1) === secondOf(needed)) at--;
    this.first = this.revisions.get(at) === this.startRevision && at < needed ? at + 1 : at;
    if (2 * this.first > this.revisions.length) this.dropBefore(this.first);
  }

  /** Returns null if no times are recorded. */
  freeze(now: number): FrozenTimes | null {
    const { clocks, startRevision, clusterTimes, revisions, first } = this;
    if (clocks.logged.length === 0) return null;
    const end = revisions.length;
    function* marks(): Generator<Mark> {
      for (let at = first; at < end; at++) {
        yield { time: clusterTimes.get(at) ?? 0, revision: revisions.get(at) ?? 0 };
      }
    }
    return { now, clocks, startRevision, marks };
  }

  /** Reads what `encodeClocks` wrote. */
  loadClocks(source: ByteReader, { now, isExact }: StoredAs): void {
    const unixMs = source.varint();
    this.startRevision = source.varint();
    if (unixMs === 0) return;
    const logged: WallClock[] = isExact ? [] : [{ since: now, offset: unixMs - now }];
    for (let left = isExact ? source.varint() : 0; left > 0; left--) {
      const since = source.varint();
      if (since < (logged.at(-1)?.since ?? 0)) throw new MalformedError("clocks out of order");
      logged.push({ since, offset: source.varint() - since });
    }
    this.clocks = new WallClocks(logged);
  }

  /** Reads what `encodeMark` wrote. `current` is the snapshot's revision. */
  loadMark(source: ByteReader, { now, isExact }: StoredAs, current: number): void {
    const [stored, revision] = [source.varint(), source.varint()];
    const offset = this.clocks.logged.at(-1)?.offset;
    if (offset === undefined) throw new MalformedError("revision times without a clock");
    const secondStart = 1_000 * stored - offset;
    // An earlier release kept the time of a clock that was ahead, for all later revisions too.
    if (!isExact && secondStart > now + CLOCK_SKEW_MS)
      return this.start({ time: now, revision: current });
    // If only the second is known, assume its end, so that no write counts as earlier than it was.
    const time = isExact ? this.clocks.after(now) - stored : Math.min(secondStart + 999, now);
    const isNext = revision > (this.revisions.last ?? 0);
    if (!isNext || time < (this.clusterTimes.last ?? time))
      throw new MalformedError("revision times out of order");
    this.add({ time, revision });
  }

  private timeOfMark(at: number, clocks = this.clocks): number | null {
    const clusterTime = at < this.first ? undefined : this.clusterTimes.get(at);
    return clusterTime === undefined ? null : clocks.timeAt(clusterTime);
  }

  private start(mark: Mark): void {
    this.dropBefore(this.revisions.length);
    this.startRevision = mark.revision;
    this.add(mark);
  }

  private add({ time, revision }: Mark): void {
    this.clusterTimes.push(time);
    this.revisions.push(revision);
  }

  private dropBefore(at: number): void {
    this.clusterTimes = this.clusterTimes.slice(at);
    this.revisions = this.revisions.slice(at);
    this.first = 0;
  }

  /** The position of the first needed mark that has at least `value`. */
  private firstFrom(sorted: NumberList, value: number): number {
    let [low, high] = [this.first, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sorted.get(middle) ?? 0) >= value) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

/** How a snapshot stores times. */
export interface StoredAs {
  /** The cluster time of its last command. */
  readonly now: number;
  /** State format 8 has all clocks and milliseconds. Format 7 has the last clock, and seconds. */
  readonly isExact: boolean;
}

export function encodeClocks(out: ByteWriter, times: FrozenTimes | null, isExact: boolean): void {
  out.varint(times === null ? 0 : times.now + (times.clocks.logged.at(-1)?.offset ?? 0));
  out.varint(times?.startRevision ?? 0);
  if (times === null || !isExact) return;
  out.varint(times.clocks.logged.length);
  for (const { since, offset } of times.clocks.logged) {
    out.varint(since);
    out.varint(since + offset);
  }
}

/** The marks of a snapshot. Their times are ages in milliseconds, or else Unix seconds. */
export function* storedMarks(times: FrozenTimes | null, isExact: boolean): Generator<Mark> {
  if (times === null) return;
  let last = { second: -1, revision: times.startRevision };
  for (const { time, revision } of times.marks()) {
    if (isExact) {
      yield { time: times.clocks.after(times.now) - time, revision };
      continue;
    }
    const second = Math.floor((times.clocks.timeAt(time) ?? 0) / 1_000);
    if (second <= last.second && last.revision !== times.startRevision) continue;
    last = { second: Math.max(second, last.second), revision };
    yield { time: last.second, revision };
  }
}

export function encodeMark(out: ByteWriter, { time, revision }: Mark): void {
  out.varint(time);
  out.varint(revision);
}
