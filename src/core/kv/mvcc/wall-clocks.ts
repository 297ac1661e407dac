/**
 * Converts between wall-clock time and cluster time, which orders the log but stops without a
 * leader. Leaders log their wall clocks (src/service/upkeep/wall-clock.ts), and some of those are
 * wrong. Cluster time never runs faster than real time, which reveals them.
 *
 * A clock's offset is its wall time minus the cluster time. Each clock is checked against the next
 * trusted one:
 * - If its offset is more than a second higher, the clock was ahead.
 * - If its offset is more than a second lower, the clock was behind, or cluster time stood still.
 *   It counts as wrong only if a clock before it agrees with the trusted one.
 *
 * The true offset of a wrong clock lies between those of its neighbors. A requested time is looked
 * up with both bounds, and with the wrong clock's own offset. It is refused if they select
 * different revisions.
 *
 * Some errors stay undetected: a wrong clock until it is corrected, a forward jump that is never
 * corrected, and the difference between the clocks of successive leaders.
 */

/** A wall clock that a leader has logged. It applies until the next one. */
export interface WallClock {
  /** The cluster time from which it applies. */
  readonly since: number;
  /** The wall clock in Unix milliseconds, minus cluster time. */
  readonly offset: number;
}

/**
 * Where a wall-clock time lies in the log. Entries before the cluster time `from` were certainly
 * written before it, and entries from `to` on certainly were not.
 */
export interface LogRange {
  readonly from: number;
  readonly to: number;
}

/** A logged clock, with the bounds of its true offset. They differ from it if it was wrong. */
interface JudgedClock extends WallClock {
  readonly until: number;
  readonly low: number;
  readonly high: number;
}

/** The clocks of two leaders may differ by this much, without either being wrong. */
export const CLOCK_SKEW_MS = 1_000;
/** How many logged clocks a wrong period may span, for its start to be found. */
const LOOK_BACK = 16;
/**
 * An earlier clock agrees with the trusted one if they differ by less than this share of the
 * suspected error. Correct offsets rise during each election, so they cannot be required to be
 * equal. Any share well below a half keeps out the clocks that are nearer to the suspected one.
 */
const AGREEMENT_SHARE = 1 / 4;

/**
 * The clock that a `time` command logs. It applies from the next millisecond on, because the last
 * entries of the previous leader can have the same cluster time.
 */
export function loggedClock(unixMs: number, clusterTime: number): WallClock {
  return { since: clusterTime + 1, offset: unixMs - clusterTime };
}

export class WallClocks {
  /** Oldest first. The first one also applies to all earlier entries. */
  readonly logged: readonly WallClock[];
  private cached: readonly JudgedClock[] | null = null;

  constructor(logged: readonly WallClock[] = []) {
    this.logged = logged;
  }

  private get judged(): readonly JudgedClock[] {
    return (this.cached ??= judge(this.logged));
  }

  /** The cluster time to use for an entry that follows all these clocks in the log. */
  after(clusterTime: number): number {
    return Math.max(clusterTime, this.logged.at(-1)?.since ?? 0);
  }

  /** The latest wall-clock time that this cluster time can have been; null without clocks. */
  timeAt(clusterTime: number): number | null {
    const clock = this.judged.findLast(({ since }) => since <= clusterTime);
    return clock === undefined ? null : clusterTime + clock.high;
  }

  /** Finds a wall-clock time in the log. Every read, undo and restore at a time starts here. */
  rangeOf(time: number): LogRange {
    let [from, to] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
    for (const { since, until, offset, low, high } of this.judged) {
      if (time - high < until) from = Math.min(from, Math.max(since, time - high));
      if (time - low > since) to = Math.max(to, Math.min(until, time - low));
      // A clock that seems wrong has shown this time too, and may be the one that the user means.
      const shown = time - offset;
      if (shown < since || shown >= until) continue;
      [from, to] = [Math.min(from, shown), Math.max(to, shown)];
    }
    return { from, to };
  }
}

/**
 * Cluster time never runs faster than real time, so the offsets of correct clocks never fall. This
 * trusts the newest clock, and judges each earlier one by the next trusted one.
 */
function judge(logged: readonly WallClock[]): readonly JudgedClock[] {
  const judged: JudgedClock[] = [];
  let trusted = logged.at(-1)?.offset ?? 0;
  let until = Number.POSITIVE_INFINITY;
  for (const [at, clock] of [...logged.entries()].reverse()) {
    const { offset } = clock;
    const error = offset - trusted;
    // A clock that was wrong for a while has a predecessor that agrees with the trusted clock.
    const distance = (other: WallClock): number => Math.abs(other.offset - trusted);
    const [agreeing] = logged
      .slice(Math.max(0, at - LOOK_BACK), at)
      .filter((earlier) => distance(earlier) < Math.abs(error) * AGREEMENT_SHARE)
      .sort((one, other) => distance(one) - distance(other));
    const isWrong = Math.abs(error) > CLOCK_SKEW_MS && (error > 0 || agreeing !== undefined);
    if (!isWrong) trusted = offset;
    const low = isWrong ? Math.min(agreeing?.offset ?? trusted, trusted) : offset;
    const since = at === 0 ? Number.NEGATIVE_INFINITY : clock.since;
    // A clock that was replaced at once applies to no entry.
    if (since < until) judged.push({ since, until, offset, low, high: trusted });
    until = since;
  }
  return judged.reverse();
}
