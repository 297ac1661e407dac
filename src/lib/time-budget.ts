/** An amount of time for work, which is not used up while the process is throttled. */
import type { Clock } from "./clock.ts";

export type BudgetClock = Pick<Clock, "now" | "cpuTime">;

/**
 * A CPU limit or a busy machine stops the process for long periods. If those counted, the work
 * would get a fraction of its budget, and the fixed cost of each iteration would take the rest.
 */
export class TimeBudget {
  readonly #clock: BudgetClock;
  readonly #ms: number;
  #endsAt: number | null = null;
  #cpuEndsAt = 0;

  constructor(clock: BudgetClock, ms: number) {
    this.#clock = clock;
    this.#ms = ms;
  }

  /** The budget begins with the first call, so the first piece of work is always allowed. */
  hasTime(): boolean {
    if (this.#endsAt === null) {
      this.#endsAt = this.#clock.now() + this.#ms;
      this.#cpuEndsAt = this.#cpuTime() + this.#ms;
      return true;
    }
    // The CPU time alone would end the budget too early while several threads run.
    return this.#clock.now() < this.#endsAt || this.#cpuTime() < this.#cpuEndsAt;
  }

  #cpuTime(): number {
    return this.#clock.cpuTime?.() ?? this.#clock.now();
  }
}
