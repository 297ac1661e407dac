/** A simulated machine's clock, which can drift, and supports process pauses and suspend. */
import type { Millis, Runtime } from "../../../src/lib/clock.ts";
import type { EventQueue } from "./events.ts";

export class SimClock {
  /** Milliseconds on this clock per simulated millisecond. */
  rate = 1;
  /** When the last pause ended. */
  wokeAt = Number.NEGATIVE_INFINITY;
  private readonly events: EventQueue;
  private pausedUntil = 0;
  /** The total time in suspend, which the monotonic clock does not count. */
  private sleptMs = 0;
  /** The start of the current suspend, or null. */
  private asleepFrom: number | null = null;
  /** Callbacks that are deferred until the pause ends. */
  private held: (() => void)[] = [];

  constructor(events: EventQueue) {
    this.events = events;
  }

  get isPaused(): boolean {
    return this.events.now < this.pausedUntil;
  }

  /** Pauses the process. Deferred callbacks all run when the pause ends. */
  pause(ms: number, isAsleep: boolean): void {
    const { events, held } = this;
    if (isAsleep) this.asleepFrom = events.now;
    this.pausedUntil = events.now + ms;
    events.after(ms, () => {
      if (held !== this.held) return; // The process has exited during the pause.
      this.wake();
      this.wokeAt = events.now;
      for (const run of held.splice(0)) run();
    });
  }

  hold(run: () => void): void {
    this.held.push(run);
  }

  /** Drops deferred callbacks and ends the pause when the process exits. */
  reset(): void {
    this.held = [];
    this.pausedUntil = 0;
    this.wake();
  }

  /** Creates the runtime for one process. `run` must do nothing after that process exits. */
  runtime(run: (action: () => void) => void): Runtime {
    const { events } = this;
    return {
      now: () => (((this.asleepFrom ?? events.now) - this.sleptMs) * this.rate) as Millis,
      nowWithSuspend: () => events.now * this.rate,
      defer: (turn) => events.after(0, () => run(turn)),
      after: (ms, action) => {
        let isWanted = true;
        const due = () => isWanted && run(() => isWanted && action());
        // A delay below the precision of the clock would repeat forever.
        events.after(ms > 0 ? Math.max(ms / this.rate, 1e-6) : 0, due);
        return () => {
          isWanted = false;
        };
      },
      labelWork: () => {},
    };
  }

  private wake(): void {
    if (this.asleepFrom !== null) this.sleptMs += this.events.now - this.asleepFrom;
    this.asleepFrom = null;
  }
}
