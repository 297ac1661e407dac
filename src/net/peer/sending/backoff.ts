/** Exponential backoff between attempts to reach an unresponsive peer. */
import type { Random } from "../../../lib/random.ts";

export interface BackoffOptions {
  readonly minMs: number;
  /** The longest delay. It also bounds how long it takes to notice that a peer has recovered. */
  readonly maxMs: number;
  readonly random: Random;
}

/** The delay doubles from `minMs` to `maxMs`, with jitter between 50 and 100 percent. */
export class Backoff {
  readonly #options: BackoffOptions;
  #failures = 0;
  #endWait: (() => void) | null = null;

  constructor(options: BackoffOptions) {
    this.#options = options;
  }

  /** Whether the last attempt has failed. */
  get hasFailed(): boolean {
    return this.#failures > 0;
  }

  /** Returns to the shortest delay, and ends a wait that is in progress. */
  reset(): void {
    this.#failures = 0;
    this.#endWait?.();
  }

  /** Resolves after the next delay, or when `signal` fires. */
  async wait(signal: AbortSignal): Promise<void> {
    const { minMs, maxMs, random } = this.#options;
    const ceiling = Math.ceil(Math.min(maxMs, minMs * 2 ** this.#failures));
    this.#failures += 1;
    const ms = ceiling / 2 + random.below(Math.ceil(ceiling / 2) + 1);
    if (signal.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const end = () => resolve();
    const timer = setTimeout(end, ms);
    signal.addEventListener("abort", end);
    this.#endWait = end;
    await promise;
    this.#endWait = null;
    signal.removeEventListener("abort", end);
    clearTimeout(timer);
  }
}
