/**
 * Gives new connections their share of a busy event loop.
 *
 * libuv accepts one connection per iteration, and an iteration of a busy node takes tens of
 * milliseconds. So while connections are queued, a *burst* holds back other work for clients, which
 * makes iterations short. Raft is never held back. After a burst, the held work runs in its order
 * of arrival. Under a steady stream of connections, a cooldown of the same length follows.
 */
import type { Clock } from "./clock.ts";
import { TimeBudget } from "./time-budget.ts";

/** The time budget of a burst, which is about one iteration of a busy node. */
const BURST_MS_MAX = 50;
/**
 * After a quiet time, ten bursts may follow each other before cooldowns begin, so that the clients
 * of a restarted node reconnect at full speed.
 */
const CREDIT_MS = 500;
/** The time budget for held work per iteration: half of that for inline work, which runs too. */
const RELEASE_MS = 10;

export class AcceptBursts {
  readonly #clock: Omit<Clock, "after">;
  readonly #held: (() => void)[] = [];
  /** One arrival starts `watching`. Another in the next iteration suggests a queue. */
  #phase: "idle" | "watching" | "burst" | "releasing" = "idle";
  #hasArrival = false;
  /** Whether the last burst ended at its time limit, with connections still queued. */
  #hasBacklog = false;
  #cooldownEndsAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Omit<Clock, "after">) {
    this.#clock = clock;
  }

  get isActive(): boolean {
    return this.#phase === "burst";
  }

  onArrival(): void {
    this.#hasArrival = true;
    if (this.#phase !== "idle" || this.#clock.now() < this.#cooldownEndsAt) return;
    this.#phase = this.#hasBacklog ? "burst" : "watching";
    this.#clock.defer(() => {
      this.#hasArrival = false;
      this.#clock.defer(() => {
        this.#continue(this.#clock.now(), new TimeBudget(this.#clock, BURST_MS_MAX));
      });
    });
  }

  /** Runs `run` after the active burst. It must not throw. */
  hold(run: () => void): void {
    this.#held.push(run);
  }

  #continue(startedAt: number, budget: TimeBudget): void {
    if (this.#hasArrival && budget.hasTime()) {
      this.#phase = "burst";
      this.#hasArrival = false;
      return this.#clock.defer(() => this.#continue(startedAt, budget));
    }
    this.#phase = "releasing";
    this.#hasBacklog = this.#hasArrival;
    this.#release(startedAt);
  }

  #release(startedAt: number): void {
    const budget = new TimeBudget(this.#clock, RELEASE_MS);
    while (this.#held.length > 0 && budget.hasTime()) this.#held.shift()?.();
    if (this.#held.length > 0) return this.#clock.defer(() => this.#release(startedAt));
    this.#phase = "idle";
    const now = this.#clock.now();
    const creditMs = Math.min(startedAt - this.#cooldownEndsAt, CREDIT_MS);
    // The limit keeps a pause of the process from causing an equally long cooldown.
    const spentMs = Math.min(now - startedAt, CREDIT_MS);
    this.#cooldownEndsAt = now + spentMs - creditMs;
  }
}
