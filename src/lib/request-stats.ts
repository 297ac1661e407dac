/** The requests of one kind: how many began, how they ended, and after how long. */
import { Histogram } from "./histogram.ts";

/** The first bound that Prometheus is told of. */
export const FIRST_MS = 1;

export class RequestStats {
  /** By the code with which they ended. */
  readonly ended = new Map<number, number>();
  started = 0;
  /** Null: none has ended. Most kinds never come. */
  durations: Histogram | null = null;

  /** `startedAt` and `now` are in milliseconds of a monotonic clock. */
  end(code: number, startedAt: number, now: number): void {
    this.ended.set(code, (this.ended.get(code) ?? 0) + 1);
    this.durations ??= new Histogram(FIRST_MS);
    this.durations.observe(now, now - startedAt);
  }
}
