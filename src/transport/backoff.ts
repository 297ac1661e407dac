/** Exponential backoff between attempts to reach an unresponsive peer. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../lib/random.ts";

export interface BackoffOptions {
  readonly minMs: number;
  /** Also bounds how long it takes to notice that a peer has recovered. */
  readonly maxMs: number;
  readonly random: Random;
}

/** The delay doubles from `minMs` to `maxMs`, with jitter between 50 and 100 percent. */
export class Backoff {
  readonly #options: BackoffOptions;
  #failures = 0;

  constructor(options: BackoffOptions) {
    this.#options = options;
  }

  reset(): void {
    this.#failures = 0;
  }

  /** Resolves after the next delay, or when `signal` fires. */
  async wait(signal: AbortSignal): Promise<void> {
    const { minMs, maxMs, random } = this.#options;
    const ceiling = Math.ceil(Math.min(maxMs, minMs * 2 ** this.#failures));
    this.#failures += 1;
    const ms = ceiling / 2 + random.below(Math.ceil(ceiling / 2) + 1);
    await sleep(ms, undefined, { signal }).catch(() => {});
  }
}
