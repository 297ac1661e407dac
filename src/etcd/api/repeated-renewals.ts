/**
 * Decides which renewals of one keep-alive stream count towards the rate limit.
 *
 * etcd's Go client repeats each unanswered renewal twice a second. If the repeats counted, a delay
 * would cause more of them, and they would starve the renewals of other leases. An exempt repeat
 * still renews its lease, so its response is as exact as any other.
 */
import type { Clock } from "../../lib/clock.ts";
import type { RequestScope } from "../../net/request/scope.ts";

/** The most repeats that may follow one counted renewal. */
export const REPEATS_MAX = 100;
/** A lease earns one more repeat in this time, which is the pace of etcd's Go client. */
const REPEAT_INTERVAL_MS = 500;
/** etcd's clients send the next regular renewal after this fraction of the TTL. */
const RENEWAL_SHARE = 1 / 3;
/** The memory for tracking one lease. */
const LEASE_BYTES = 256;
/** Idle leases are evicted only once the table has this many entries. */
const LEASES_MIN = 100;

/** The last counted renewal of a lease. */
interface Renewal {
  readonly countedAt: number;
  /** Null while the renewal is in progress. */
  answer: { readonly at: number; readonly ttlMs: number } | null;
  repeatsLeft: number;
  readonly releaseMemory: () => void;
}

export class RepeatedRenewals {
  readonly #clock: Pick<Clock, "now">;
  readonly #scope: Pick<RequestScope, "keep">;
  readonly #renewals = new Map<bigint, Renewal>();
  /** Stands in for the TTL of a lease that has ended, whose repeats may still be on their way. */
  #longestTtlMs = 0;
  /** The table size that triggers the next eviction of idle leases. */
  #evictAtSize = LEASES_MIN;

  constructor(clock: Pick<Clock, "now">, scope: Pick<RequestScope, "keep">) {
    this.#clock = clock;
    this.#scope = scope;
  }

  /** Records a request to renew a lease. Returns whether it is exempt from the rate limit. */
  onRequest(id: bigint): boolean {
    const now = this.#clock.now();
    if (this.#renewals.size >= this.#evictAtSize) this.#evictIdle(now);
    const last = this.#renewals.get(id);
    if (last !== undefined && last.repeatsLeft >= 1 && !this.#isNextDue(last, now)) {
      last.repeatsLeft -= 1;
      return true;
    }
    const releaseMemory = last?.releaseMemory ?? this.#scope.keep(LEASE_BYTES);
    if (releaseMemory === null) return false;
    const repeatsLeft = last === undefined ? REPEATS_MAX : repeatsAfter(last, now);
    this.#renewals.set(id, { countedAt: now, answer: null, repeatsLeft, releaseMemory });
    return false;
  }

  /** `ttlMs` is 0 if the lease does not exist. */
  onAnswer(id: bigint, ttlMs: number): void {
    this.#longestTtlMs = Math.max(this.#longestTtlMs, ttlMs);
    const renewal = this.#renewals.get(id);
    if (renewal !== undefined) renewal.answer ??= { at: this.#clock.now(), ttlMs };
  }

  #isNextDue({ answer }: Renewal, now: number): boolean {
    if (answer === null) return false;
    return now - answer.at >= (answer.ttlMs || this.#longestTtlMs) * RENEWAL_SHARE;
  }

  /** Evicts the leases whose next renewal is treated like a first one anyway. */
  #evictIdle(now: number): void {
    for (const [id, renewal] of this.#renewals) {
      if (!this.#isNextDue(renewal, now) || repeatsAfter(renewal, now) < REPEATS_MAX) continue;
      renewal.releaseMemory();
      this.#renewals.delete(id);
    }
    this.#evictAtSize = Math.max(LEASES_MIN, 2 * this.#renewals.size);
  }
}

/** How many repeats may follow the next counted renewal, if that comes now. */
function repeatsAfter({ repeatsLeft, countedAt }: Renewal, now: number): number {
  return Math.min(REPEATS_MAX, repeatsLeft + (now - countedAt) / REPEAT_INTERVAL_MS);
}
