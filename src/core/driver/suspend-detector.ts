/**
 * Detects that the machine was suspended. The monotonic clock stops during a suspend, so an expired
 * leader lease would still look valid.
 */
import type { Millis, Runtime } from "../../lib/clock.ts";

/** The two clocks are read at different moments, and the suspend-aware one has 10 ms resolution. */
const TOLERANCE_MS = 50;

export class SuspendDetector {
  private readonly runtime: Pick<Runtime, "now" | "nowWithSuspend">;
  private readonly holdMs: number;
  /** The offset between the suspend-aware clock and the monotonic clock. */
  private aheadMs: number;
  private distrustUntil = Number.NEGATIVE_INFINITY;

  /** `holdMs` is the maximum duration of a leader lease. */
  constructor(runtime: Pick<Runtime, "now" | "nowWithSuspend">, holdMs: number) {
    this.runtime = runtime;
    this.holdMs = holdMs;
    this.aheadMs = this.read(runtime.now());
  }

  /** Whether a lease that is valid now may have begun before the machine slept. */
  mayHaveSuspended(now: Millis): boolean {
    const aheadMs = this.read(now);
    if (aheadMs > this.aheadMs + TOLERANCE_MS) this.distrustUntil = now + this.holdMs;
    this.aheadMs = Math.max(this.aheadMs, aheadMs);
    return now < this.distrustUntil;
  }

  private read(now: Millis): number {
    return this.runtime.nowWithSuspend() - now;
  }
}
