/**
 * Renews leases and locks, and knows when they may have ended: earlier than the cluster does.
 *
 * The cluster counts the time to live from the moment at which it applies a renewal. The client
 * counts it from before it sent the request, by a monotonic clock, so it always ends here first.
 */
import type { CallOptions } from "./caller.ts";
import { QuorateError } from "./error.ts";
import { pause } from "./retries.ts";

/** How long a lease or a lock lives without renewal. */
export interface Lifetime {
  readonly ttlMs: number;
  /** When it started at the latest, by `performance.now()`: before the request was sent. */
  readonly startedAt: number;
}

export interface RenewalOptions {
  /** Renews it, or rejects. */
  readonly renew: (options: CallOptions) => Promise<unknown>;
  /** Is called after each renewal. */
  readonly onRenewed: (startedAt: number) => void;
  /** Whether the first renewal is sent at once. */
  readonly isDue?: boolean;
  readonly signal: AbortSignal;
}

/** Leaves room for clocks that run at different speeds, and for late timers. */
const SAFE_SHARE = 0.95;
/** Renewed after this share of the time, so that there is time for several attempts. */
const RENEW_SHARE = 1 / 3;
/** An attempt may take this share of the time. The next one may ask another node. */
const ATTEMPT_SHARE = 1 / 4;
/** Less would be too little for a disk that is slow for a moment. */
const ATTEMPT_MIN_MS = 500;
/** After a longer time another node is asked. */
const ATTEMPT_MAX_MS = 10_000;
/** Between two attempts, if the first one failed at once. */
const PAUSE_SHARE = 1 / 20;

/** These errors say that it has ended. */
const ENDED = new Set(["LEASE_NOT_FOUND", "LOCK_HELD", "CLOSED"]);

/** Until when it certainly lives, by `performance.now()`. */
export function safeUntil({ startedAt, ttlMs }: Lifetime): number {
  return startedAt + ttlMs * SAFE_SHARE;
}

/** When to renew it, by `performance.now()`. */
export function renewAt({ startedAt, ttlMs }: Lifetime): number {
  return startedAt + ttlMs * RENEW_SHARE;
}

/**
 * Renews it until the signal is aborted, and then resolves. Rejects with the error that says that
 * it has ended, or with the last failure when it may have.
 */
export async function keepRenewed(lifetime: Lifetime, options: RenewalOptions): Promise<void> {
  const { signal, onRenewed, isDue = false } = options;
  const { ttlMs } = lifetime;
  let { startedAt } = lifetime;
  let nextAt = isDue ? startedAt : renewAt(lifetime);
  try {
    for (;;) {
      await pause(Math.max(0, nextAt - performance.now()), signal);
      startedAt = await renewOnce({ startedAt, ttlMs }, options);
      onRenewed(startedAt);
      nextAt = renewAt({ startedAt, ttlMs });
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** Tries until it is renewed or may have ended. Returns when the new time started at the latest. */
async function renewOnce(lifetime: Lifetime, { renew, signal }: RenewalOptions): Promise<number> {
  const { ttlMs } = lifetime;
  const until = safeUntil(lifetime);
  for (;;) {
    const startedAt = performance.now();
    const attemptMs = Math.max(ttlMs * ATTEMPT_SHARE, ATTEMPT_MIN_MS);
    const timeoutMs = Math.max(1, Math.min(until - startedAt, attemptMs, ATTEMPT_MAX_MS));
    try {
      await renew({ timeoutMs, signal });
      return startedAt;
    } catch (error) {
      if (signal.aborted || !(error instanceof QuorateError) || ENDED.has(error.code)) throw error;
      const leftMs = until - performance.now();
      if (leftMs <= 0) throw error;
      await pause(Math.min(ttlMs * PAUSE_SHARE, ATTEMPT_MAX_MS, leftMs), signal);
    }
  }
}
