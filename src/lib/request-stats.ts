/** Metrics for one kind of request: the number started, their status codes and their latencies. */
import { Histogram } from "./histogram.ts";

/** The upper bound of the first Prometheus bucket. */
export const FIRST_BUCKET_MS = 1;

export class RequestStats {
  /** The number of finished requests, by status code. */
  readonly ended = new Map<number, number>();
  started = 0;
  /** Allocated when the first request finishes, because most kinds are never used. */
  durations: Histogram | null = null;

  /** `startedAt` and `now` are in milliseconds of a monotonic clock. */
  end(code: number, startedAt: number, now: number): void {
    this.ended.set(code, (this.ended.get(code) ?? 0) + 1);
    this.durations ??= new Histogram(FIRST_BUCKET_MS);
    this.durations.observe(now, now - startedAt);
  }
}
