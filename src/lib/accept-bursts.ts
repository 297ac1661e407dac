/**
 * Gives new connections their share of a busy event loop.
 *
 * libuv accepts one connection per iteration, and an iteration of a busy node takes tens of
 * milliseconds. So while connections are queued, a *burst* holds back other work for clients, which
 * makes iterations short. Raft is never held back. After a burst, the held work runs in its order
 * of arrival, and a cooldown passes before the next burst.
 */
import type { Clock } from "./clock.ts";

const BURST_MS_MAX = 40;
/** The cooldown, as a share of the burst's duration. */
const COOLDOWN_SHARE = 0.5;
/** The time budget for held work per iteration. */
const RELEASE_MS = 10;

export class AcceptBursts {
  readonly #clock: Pick<Clock, "now" | "defer">;
  readonly #held: (() => void)[] = [];
  /** One arrival starts `watching`. Another in the next iteration suggests a queue. */
  #phase: "idle" | "watching" | "burst" | "releasing" = "idle";
  #hasArrival = false;
  #cooldownEndsAt = 0;

  constructor(clock: Pick<Clock, "now" | "defer">) {
    this.#clock = clock;
  }

  get isActive(): boolean {
    return this.#phase === "burst";
  }

  /** Must be called for each step of a new connection that needs its own iteration. */
  onArrival(): void {
    this.#hasArrival = true;
    if (this.#phase !== "idle" || this.#clock.now() < this.#cooldownEndsAt) return;
    this.#phase = "watching";
    this.#clock.defer(() => {
      this.#hasArrival = false;
      this.#clock.defer(() => this.#continue(this.#clock.now()));
    });
  }

  /** Runs `run` after the active burst. It must not throw. */
  hold(run: () => void): void {
    this.#held.push(run);
  }

  #continue(startedAt: number): void {
    const burstMs = Math.min(this.#clock.now() - startedAt, BURST_MS_MAX);
    if (!this.#hasArrival || burstMs === BURST_MS_MAX) return this.#release(burstMs);
    this.#phase = "burst";
    this.#hasArrival = false;
    this.#clock.defer(() => this.#continue(startedAt));
  }

  #release(burstMs: number): void {
    this.#phase = "releasing";
    const endsAt = this.#clock.now() + RELEASE_MS;
    while (this.#held.length > 0 && this.#clock.now() < endsAt) this.#held.shift()?.();
    if (this.#held.length > 0) return this.#clock.defer(() => this.#release(burstMs));
    this.#phase = "idle";
    this.#cooldownEndsAt = this.#clock.now() + burstMs * COOLDOWN_SHARE;
  }
}
