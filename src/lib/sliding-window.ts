/** Event rates over a sliding window of a few seconds. It uses no timers, so idling is free. */
import { must } from "./assert.ts";

/** The rate window, in seconds. */
const WINDOW_S = 3;

interface Second {
  /** The clock time, in whole seconds. */
  at: number;
  readonly counts: Float64Array;
}

/** A set of independent counters (columns) that share one window. */
export class SlidingWindow {
  readonly #columns: number;
  /** A ring buffer of the current second and the previous ones. */
  readonly #seconds: readonly Second[];
  #now: Second;

  constructor(columns: number) {
    this.#columns = columns;
    this.#seconds = Array.from({ length: WINDOW_S + 1 }, () => {
      return { at: Number.NEGATIVE_INFINITY, counts: new Float64Array(columns) };
    });
    this.#now = must(this.#seconds[0], "the window is empty");
  }

  /** `now` is in milliseconds of a monotonic clock. */
  add(now: number, column: number, count = 1): void {
    const at = Math.floor(now / 1_000);
    if (at !== this.#now.at) this.#begin(at);
    const { counts } = this.#now;
    counts[column] = (counts[column] ?? 0) + count;
  }

  /** Each column's average count per second, over the complete seconds in the window. */
  rates(now: number): Float64Array {
    const end = Math.floor(now / 1_000);
    const sums = new Float64Array(this.#columns);
    for (const { at, counts } of this.#seconds) {
      if (at >= end || at < end - WINDOW_S) continue;
      for (const [column, count] of counts.entries()) {
        sums[column] = (sums[column] ?? 0) + count / WINDOW_S;
      }
    }
    return sums;
  }

  #begin(at: number): void {
    this.#now = must(
      this.#seconds[at % this.#seconds.length],
      "the window has no bucket for this second",
    );
    this.#now.at = at;
    this.#now.counts.fill(0);
  }
}

/** A counter with a total and a recent rate. */
export class Meter {
  readonly #recent = new SlidingWindow(1);
  #total = 0;

  get total(): number {
    return this.#total;
  }

  add(now: number, count: number): void {
    this.#total += count;
    this.#recent.add(now, 0, count);
  }

  perSecond(now: number): number {
    return this.#recent.rates(now)[0] ?? 0;
  }
}
