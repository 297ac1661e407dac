/** The retry budget and exponential backoff. */
import { setTimeout as sleep } from "node:timers/promises";
import { LinkedController } from "../linked-controller.ts";

/** The long-term ratio of retries to requests. */
const RETRY_RATIO = 0.1;
/** The burst size of the budget, so that in-flight requests can be retried when a node dies. */
const BURST = 100;
const BACKOFF_FIRST_MS = 50;
const BACKOFF_MAX_MS = 2_000;

/** Allows about one retry for ten requests, so that clients do not add to an overload. */
export class RetryBudget {
  #tokens = BURST;

  /** Adds the credit for one request. */
  earn(): void {
    this.#tokens = Math.min(BURST, this.#tokens + RETRY_RATIO);
  }

  /** Takes one retry from the budget. Returns false if the budget is exhausted. */
  spend(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}

/** Returns the delay before the nth retry, counted from 1: exponential, with jitter. */
export function backoffMs(retry: number, limitMs = BACKOFF_MAX_MS): number {
  const longest = Math.min(BACKOFF_MAX_MS, limitMs, BACKOFF_FIRST_MS * 2 ** retry);
  return longest / 2 + (Math.random() * longest) / 2;
}

/** Sleeps for `ms`. Rejects with the signal's reason on abort. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  try {
    await sleep(ms, undefined, signal === undefined ? {} : { signal });
  } catch (error) {
    signal?.throwIfAborted(); // Throws the reason instead of Node's AbortError wrapper.
    throw error;
  }
}

/** Like `pause`, but resolves early when the client is closed. The next request reports that. */
export async function pauseWhileOpen(
  ms: number,
  closed: AbortSignal,
  signal: AbortSignal | undefined,
): Promise<void> {
  const either = new LinkedController(closed, signal);
  await pause(ms, either.signal).catch(() => signal?.throwIfAborted());
  either.unlink();
}
