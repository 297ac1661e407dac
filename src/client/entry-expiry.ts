/** The expiry of an entry or an event that a program passes as the `put` of a transaction. */
import { TTL_MIN_MS } from "./arguments.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import type { LifeOptions } from "./single-keys.ts";
import { isTtlLease } from "./values.ts";

/** The expiry of a put in JSON, with the TTL in seconds. */
export interface ExpiryJson {
  ttl: number | string | undefined;
  lease: number | string | undefined;
}

export function isEntry(put: object): boolean {
  return "createRevision" in put && "modRevision" in put;
}

/**
 * Selects one expiry, because an entry has both its lease and the time that this lease has left.
 * The lease of a TTL belongs to one key, so another write gets the time instead.
 */
export function expiryOfEntry(entry: LifeOptions): LifeOptions {
  const { keepTtl, lease, ttlMs } = entry;
  if (keepTtl === true) return { keepTtl };
  if (lease === undefined || ttlMs === undefined) return entry;
  if (!isTtlLease(lease)) return { keepTtl, lease };
  return { keepTtl, ttlMs: ttlMs >= 0 && ttlMs < TTL_MIN_MS ? TTL_MIN_MS : ttlMs };
}

/**
 * Replaces the lease of a TTL by the time that it has left, which an event does not tell. Rejects
 * with LEASE_NOT_FOUND if that TTL has ended.
 */
export async function readRemainingTtl(
  caller: Caller,
  put: ExpiryJson,
  options: CallOptions,
): Promise<void> {
  const call = { kind: "read", method: "GET", path: `/v1/leases/${put.lease}` } as const;
  const { deadline_ms: leftMs } = await caller.call<{ deadline_ms: number }>(call, options);
  put.ttl = Math.max(leftMs, TTL_MIN_MS) / 1_000;
  put.lease = undefined;
}
