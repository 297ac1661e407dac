/**
 * Renews leases and locks, and detects their possible expiry before the cluster expires them.
 *
 * The cluster starts the TTL when it applies a renewal. The client starts it on a monotonic clock
 * before it sends the request, so the client's deadline always comes first.
 */
import type { InternalCallOptions } from "../transport/call.ts";
import { now, sleepUntil } from "../clock.ts";
import { QuorateError } from "../error.ts";
import { LinkedController } from "../linked-controller.ts";

/** How long a lease or a lock lives without renewal. */
export interface Lifetime {
  readonly ttlMs: number;
  /** When the grant or renewal was sent, by `now()`. The TTL started no earlier. */
  readonly startedAt: number;
}

export interface RenewalOptions {
  /** Sends one renewal, and rejects if it fails. */
  readonly renew: (options: InternalCallOptions) => Promise<unknown>;
  /** Called after each successful renewal, with the time when it was sent. */
  readonly onRenewed: (startedAt: number) => void;
  /** Whether the first renewal is sent at once. */
  readonly isDue?: boolean;
  readonly signal: AbortSignal;
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
}

/**
 * The fraction of the TTL that the client relies on. The rest covers clock drift and late timers.
 */
const SAFE_SHARE = 0.95;
/** The fraction of the TTL after which to renew. It leaves time for several attempts. */
const RENEW_SHARE = 1 / 3;
/** How long an attempt runs alone, as a fraction of the TTL. It leaves time to try other nodes. */
const ATTEMPT_SHARE = 1 / 8;
/** The minimum for that time, which tolerates a briefly slow disk. */
const ATTEMPT_MIN_MS = 500;
/** The maximum timeout of a call, so that failover stays fast with long TTLs. */
const ATTEMPT_MAX_MS = 10_000;
/** The delay between attempts as a fraction of the TTL. */
const PAUSE_SHARE = 1 / 20;

/** Error codes after which the lease or lock cannot be renewed. */
const TERMINAL_ERROR_CODES = new Set(["LEASE_NOT_FOUND", "LOCK_HELD", "CLOSED"]);

/** The time until which the lease or lock is guaranteed to be valid, by `now()`. */
export function guaranteedValidUntil({ startedAt, ttlMs }: Lifetime): number {
  return startedAt + ttlMs * SAFE_SHARE;
}

/** The time of the next renewal, by `now()`. */
export function nextRenewalTime({ startedAt, ttlMs }: Lifetime): number {
  return startedAt + ttlMs * RENEW_SHARE;
}

/**
 * Renews a lease or lock until the signal aborts, and then resolves. Rejects at once if it no
 * longer exists or the client is closed, or with the last error if no renewal succeeds before
 * `guaranteedValidUntil`.
 */
export async function keepRenewed(lifetime: Lifetime, options: RenewalOptions): Promise<void> {
  const { renew, onRenewed, isDue = false, closed } = options;
  // Any number of leases may share the given signal.
  const linked = new LinkedController(options.signal, closed);
  const { signal } = linked;
  const { ttlMs } = lifetime;
  let { startedAt } = lifetime;
  let nextAt = isDue ? startedAt : nextRenewalTime(lifetime);
  try {
    for (;;) {
      await sleepUntil(nextAt, signal);
      startedAt = await renewOnce({ startedAt, ttlMs }, { renew, signal });
      onRenewed(startedAt);
      nextAt = nextRenewalTime({ startedAt, ttlMs });
    }
  } catch (error) {
    if (options.signal.aborted) return;
    throw closed.aborted ? closed.reason : error;
  } finally {
    linked.unlink();
  }
}

/** Retries a renewal until `guaranteedValidUntil`. Returns when the successful attempt began. */
async function renewOnce(
  lifetime: Lifetime,
  { renew, signal }: Pick<RenewalOptions, "renew" | "signal">,
): Promise<number> {
  const { ttlMs } = lifetime;
  const until = guaranteedValidUntil(lifetime);
  const hedgeMs = Math.max(ttlMs * ATTEMPT_SHARE, ATTEMPT_MIN_MS);
  const pauseMs = Math.min(ttlMs * PAUSE_SHARE, ATTEMPT_MAX_MS);
  let failure = new Error("the time for a renewal has passed");
  for (let startedAt = now(); startedAt < until && !signal.aborted; startedAt = now()) {
    const attempt = new LinkedController(signal);
    const timeoutMs = Math.max(1, Math.min(until - startedAt, ATTEMPT_MAX_MS));
    try {
      const renewed = renew({ timeoutMs, hedgeMs, signal: attempt.signal }).then(() => true);
      // Uses a separate timer, so that a hanging renewal cannot delay the rejection.
      if (await Promise.race([renewed, sleepUntil(until, attempt.signal)])) return startedAt;
    } catch (error) {
      if (!(error instanceof QuorateError) || TERMINAL_ERROR_CODES.has(error.code)) throw error;
      failure = error;
      await sleepUntil(Math.min(now() + pauseMs, until), attempt.signal);
    } finally {
      attempt.abort();
    }
  }
  throw failure;
}
