/**
 * The leases of waiters' keys. They are short, and the node renews them while their requests wait.
 * If the node fails, its waiters therefore leave the queue soon.
 */
import type { Lease } from "../../core/kv/leases.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import { internalCall } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { Renewer } from "../renewals/renewer.ts";

export interface WaiterLeasesDeps {
  readonly store: Pick<KvStore, "leases" | "guard">;
  readonly renewer: Pick<Renewer, "renewLease">;
  readonly clock: Clock;
  readonly limits: { readonly electionMs: number };
}

/** A waiter's TTL is the lock's TTL, clamped to these multiples of the election timeout. */
const TTL_MIN_ELECTIONS = 2;
const TTL_MAX_ELECTIONS = 10;
/**
 * The lowest election timeout that the TTL is derived from. A shorter election timeout does not
 * make clients or disks faster.
 */
const ELECTION_MIN_MS = 500;
/** A lease survives two failed renewals in a row. */
const RENEWALS_PER_TTL = 3;

export class WaiterLeases {
  readonly #deps: WaiterLeasesDeps;

  constructor(deps: WaiterLeasesDeps) {
    this.#deps = deps;
  }

  /** The TTL of a waiter's key, given the TTL that it requested for the lock. */
  ttlMs(lockTtlMs: number): number {
    const unitMs = Math.max(this.#deps.limits.electionMs, ELECTION_MIN_MS);
    return Math.min(Math.max(lockTtlMs, TTL_MIN_ELECTIONS * unitMs), TTL_MAX_ELECTIONS * unitMs);
  }

  /** Returns the lease of a key, or null if it has none. */
  of({ lease }: KeyValue): Lease | null {
    return lease === undefined ? null : this.#deps.store.leases.findIncludingHidden(lease);
  }

  /** The time between two renewals. */
  intervalMs({ ttlMs }: Lease): number {
    return ttlMs / RENEWALS_PER_TTL;
  }

  /**
   * Renews the lease in the background, starting at `firstAt`. A renewal creates no revision, so it
   * wakes no watcher. The returned function stops renewing, and returns the next due time.
   */
  keepAlive(lease: Lease, firstAt: Millis): () => Millis {
    const { clock, renewer, store } = this.#deps;
    let nextAt = firstAt;
    const renew = () => {
      nextAt = (clock.now() + this.intervalMs(lease)) as Millis;
      stopTimer = clock.after(this.intervalMs(lease), renew);
      renewer
        .renewLease(lease.id, internalCall(lease.ttlMs, clock))
        .catch(ignoreServiceError)
        .catch(store.guard.reporter("the renewal of a lock waiter"));
    };
    let stopTimer = clock.after(Math.max(0, firstAt - clock.now()), renew);
    return () => {
      stopTimer();
      return nextAt;
    };
  }
}

/** Failures are retried by the next renewal. If the key expires first, its request queues again. */
function ignoreServiceError(error: unknown): void {
  if (!(error instanceof ServiceError)) throw error;
}
