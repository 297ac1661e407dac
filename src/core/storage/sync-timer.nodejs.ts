/**
 * Measures how long syncs take. A sync's callback runs only when the event loop does, so the plain
 * elapsed time would report a CPU limit or a long task as a slow disk. This clock advances only
 * while the loop is responsive.
 */

const TICK_MS = 10;
/** Any further time between two ticks is a stall of the process. */
const GAP_MS_MAX = 2 * TICK_MS;

export class SyncTimer {
  readonly #now: () => number;
  #tickedAt = 0;
  /** The time without stalls, up to the last tick. */
  #elapsedMs = 0;
  #running = 0;
  #isTicking = false;

  constructor(now = () => performance.now()) {
    this.#now = now;
  }

  /** Returns a function that ends the measurement, and returns its milliseconds. Call it once. */
  start(): () => number {
    this.#running += 1;
    if (!this.#isTicking) this.#tick();
    const start = this.#read();
    return () => {
      this.#running -= 1;
      return this.#read() - start;
    };
  }

  /** Advances the clock to the present. */
  #read(): number {
    const now = this.#now();
    this.#elapsedMs += Math.min(now - this.#tickedAt, GAP_MS_MAX);
    this.#tickedAt = now;
    return this.#elapsedMs;
  }

  /** Ticks only while syncs are running, so that an idle process is not woken. */
  #tick(): void {
    this.#read();
    this.#isTicking = this.#running > 0;
    if (this.#isTicking) setTimeout(() => this.#tick(), TICK_MS).unref();
  }
}
