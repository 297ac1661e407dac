/** Durations in buckets. To count one takes some nanoseconds: its bucket is an array index. */
import { RecentCounts } from "./recent-counts.ts";

/** Buckets for each doubling of the duration. */
const STEPS = 4;
/** A bound that Prometheus is told of has so many units. */
const UNITS = 64;
/** From one unit to 2^31 of them. */
const BUCKETS = 30 * STEPS;

/** How many durations were no longer than a bound. */
export interface Bucket {
  readonly boundMs: number;
  readonly count: number;
}

export class Histogram {
  readonly #unitMs: number;
  readonly #firstMs: number;
  readonly #counts = new Float64Array(BUCKETS);
  readonly #recent = new RecentCounts(BUCKETS);
  #count = 0;
  #sumMs = 0;
  #maxMs = 0;

  /** `firstMs` is the first bound for `cumulative`. Shorter durations are told apart, too. */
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

  /** The duration that this share of all since the start did not exceed, rounded up by a bucket. */
  quantileMs(share: number): number {
    let sum = 0;
    const bucket = this.#counts.findIndex((count) => (sum += count) >= share * this.#count);
    return Math.min(this.#maxMs, boundOf(bucket) * this.#unitMs);
  }

  /** How many durations there were since the start, up to each of `count` doubling bounds. */
  cumulative(count: number): readonly Bucket[] {
    let sum = 0;
    let next = 0;
    return Array.from({ length: count }, (_, doubling) => {
      const end = STEPS * (Math.log2(UNITS) + doubling - 1);
      for (; next < end; next++) sum += this.#counts[next] ?? 0;
      return { boundMs: this.#firstMs * 2 ** doubling, count: sum };
    });
  }

  /** The last seconds. `p99Ms` is rounded up, by a quarter at most; null: there were none. */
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

/** The bucket of so many units. Up to four, each has its own; then, each doubling has four. */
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
