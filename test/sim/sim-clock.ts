/** The clock of a simulated machine: fast or slow, and stopped while the machine or process is. */
import type { Millis, Runtime } from "../../src/lib/clock.ts";
import type { Prng } from "../support/prng.ts";
import type { EventQueue } from "./events.ts";

export class SimClock {
  /** Milliseconds on this clock for each that passes. */
  rate = 1;
  /** When the last pause ended. */
  wokeAt = Number.NEGATIVE_INFINITY;
  private readonly events: EventQueue;
  private readonly random: Prng;
  private pausedUntil = 0;
  /** For how long the machine has slept: its monotonic clock does not know of that (R10). */
  private sleptMs = 0;
  /** Since when it sleeps; null: it does not. */
  private asleepFrom: number | null = null;
  /** What was to be done during the pause. */
  private held: (() => void)[] = [];

  constructor(events: EventQueue, random: Prng) {
    this.events = events;
    this.random = random;
  }

  get isPaused(): boolean {
    return this.events.now < this.pausedUntil;
  }

  /** Stands still. What is held meanwhile is done all at once afterwards. */
  pause(ms: number, isAsleep: boolean): void {
    const { events, held } = this;
    if (isAsleep) this.asleepFrom = events.now;
    this.pausedUntil = events.now + ms;
    events.after(ms, () => {
      if (held !== this.held) return; // The process has ended meanwhile.
      this.wake();
      this.wokeAt = events.now;
      this.held = [];
      for (const run of held) run();
    });
  }

  hold(run: () => void): void {
    this.held.push(run);
  }

  /** The process ends: nothing is held any more, and the next one does not stand still. */
  reset(): void {
    this.held = [];
    this.pausedUntil = 0;
    this.wake();
  }

  /** For one process. `run` does nothing after its end. */
  runtime(isAlive: () => boolean, run: (action: () => void) => void): Runtime {
    const { events } = this;
    return {
      now: () => (((this.asleepFrom ?? events.now) - this.sleptMs) * this.rate) as Millis,
      nowWithSuspend: () => events.now * this.rate,
      defer: (turn) => events.after(0, () => run(turn)),
      after: (ms, action) => {
        events.after(ms / this.rate, () => run(action));
        return () => {};
      },
      labelWork: () => {},
      every: (ms, action) => {
        const again = () => {
          if (!isAlive()) return;
          events.after(ms / this.rate, again);
          // Timers that were due several times during a pause fire once.
          if (!this.isPaused) run(action);
        };
        events.after(this.random.below(ms), again);
        return () => {};
      },
    };
  }

  private wake(): void {
    if (this.asleepFrom !== null) this.sleptMs += this.events.now - this.asleepFrom;
    this.asleepFrom = null;
  }
}
