/** A latency histogram with log-linear buckets. Recording a value takes a few nanoseconds. */
import { SlidingWindow } from "./sliding-window.ts";

/** Buckets for each doubling of the duration. */
const STEPS = 4;
/** The number of internal time units in the first Prometheus bucket. */
const UNITS = 64;
/** Covers durations from 1 to 2^31 units. */
const BUCKETS = 30 * STEPS;

/** A cumulative bucket: the number of durations up to `boundMs`. */
export interface Bucket {
  readonly boundMs: number;
  readonly count: number;
}

export class Histogram {
  readonly #unitMs: number;
  readonly #firstMs: number;
  readonly #counts = new Float64Array(BUCKETS);
  readonly #recent = new SlidingWindow(BUCKETS);
  #count = 0;
  #sumMs = 0;
  #maxMs = 0;

  /** `firstMs` is the first bound of `cumulative`. Quantiles also resolve shorter durations. */
  constructor(firstMs: number) {
    this.#firstMs = firstMs;
    this.#unitMs = firstMs / UNITS;
  }

  get count(): number {
    return this.#count;
  }

  get sumMs(): number {
    return this.#sumMs;
  }

  /** `now` is in milliseconds of a monotonic clock. */
  observe(now: number, ms: number): void {
    const bucket = bucketOf(ms / this.#unitMs);
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1;
    this.#recent.add(now, bucket);
    this.#count += 1;
    this.#sumMs += ms;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  /** The quantile `share` (0 to 1) of all durations, rounded up to a bucket bound. */
  quantileMs(share: number): number {
    let sum = 0;
    const bucket = this.#counts.findIndex((count) => (sum += count) >= share * this.#count);
    return Math.min(this.#maxMs, boundOf(bucket) * this.#unitMs);
  }

  /** The number of durations over `ms`, which is rounded up to a bucket bound. */
  countOver(ms: number): number {
    const first = bucketOf(ms / this.#unitMs) + 1;
    return this.#counts.subarray(first).reduce((sum, count) => sum + count, 0);
  }

  /** Returns `count` cumulative buckets for Prometheus. Each bound is twice the previous one. */
  cumulative(count: number): readonly Bucket[] {
    let sum = 0;
    let next = 0;
    return Array.from({ length: count }, (_, doubling) => {
      const end = STEPS * (Math.log2(UNITS) + doubling - 1);
      for (; next < end; next++) sum += this.#counts[next] ?? 0;
      return { boundMs: this.#firstMs * 2 ** doubling, count: sum };
    });
  }

  /**
   * The rate and p99 in the sliding window. `p99Ms` is up to 25 % high, or null without samples.
   */
  recent(now: number): { readonly perSecond: number; readonly p99Ms: number | null } {
    const rates = this.#recent.rates(now);
    const perSecond = rates.reduce((sum, rate) => sum + rate, 0);
    let sum = 0;
    const last = rates.findIndex((rate) => {
      sum += rate;
      return rate > 0 && sum >= 0.99 * perSecond;
    });
    return { perSecond, p99Ms: last === -1 ? null : boundOf(last) * this.#unitMs };
  }
}

/** The bucket index for a duration. Buckets are linear up to 4 units, then four per doubling. */
function bucketOf(units: number): number {
  const whole = Math.min(Math.max(Math.ceil(units) - 1, 0), 2 ** 31 - 1);
  if (whole < STEPS) return whole;
  const bits = 32 - Math.clz32(whole);
  return (bits - 2) * STEPS + ((whole >> (bits - 3)) & (STEPS - 1));
}

/** The longest duration in a bucket, in units. */
function boundOf(bucket: number): number {
  if (bucket < STEPS) return bucket + 1;
  const doubling = Math.floor(bucket / STEPS);
  return ((bucket % STEPS) + STEPS + 1) * 2 ** (doubling - 1);
}
