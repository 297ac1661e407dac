/** The single write path for keys, which also keeps their lease attachments up to date. */
import { must } from "../../../lib/assert.ts";
import { copyOfString } from "../../../lib/bytes.ts";
import { type Key, keyAfter } from "../mvcc/key.ts";
import type { Keyspace, PutOptions } from "../mvcc/keyspace.ts";
import type { Leases } from "../leases.ts";
import type { LeaseChoice, ValueChoice } from "./operation.ts";
import type { KeyRange } from "../mvcc/query.ts";
import type { LeaseId, LiveVersion, Version } from "../mvcc/version.ts";

export interface KeyWrite {
  readonly key: Key;
  readonly value: ValueChoice;
  readonly lease: LeaseChoice;
}

/** The part of the state that holds keys. */
export interface KeysAndLeases {
  readonly keyspace: Keyspace;
  readonly leases: Leases;
}

/**
 * Returns an error code if a put cannot be applied. A put that keeps the value or lease needs an
 * existing key. A named lease must exist, and must not be another key's TTL lease.
 */
export function checkPut(
  { keyspace, leases }: KeysAndLeases,
  { key, value, lease }: KeyWrite,
): "KEY_NOT_FOUND" | "LEASE_NOT_FOUND" | null {
  const mustExist = value === "keep" || lease.kind === "mustKeep";
  if (mustExist && keyspace.get(key) === null) return "KEY_NOT_FOUND";
  const isPossible = lease.kind !== "lease" || leases.get(lease.id)?.isTtlLease === false;
  return isPossible ? null : "LEASE_NOT_FOUND";
}

/** Writes a key at `revision`, which is the current or the next one. `time` is cluster time. */
export function putKey(
  keys: KeysAndLeases,
  { key, value, lease }: KeyWrite,
  { revision, time, origin }: Omit<PutOptions, "lease"> & { readonly time: number },
): Version {
  const { keyspace, leases } = keys;
  const live = keyspace.get(key);
  const before = live?.lease;
  const kept = lease.kind === "keep" || lease.kind === "mustKeep" ? before : undefined;
  const stored =
    value === "keep" ? must(live, "cannot keep the value of a missing key").stored : value;
  if (before !== undefined && kept === undefined) leases.detach(before, key);
  const attachedTo = kept ?? newLease(leases, lease, time);
  const version = keyspace.put(key, stored, { revision, lease: attachedTo, origin });
  // A string that was in a Set or Map, as the keys of a transaction are, stays in a V8 table for
  // life. The garbage collector scans that table during a pause, so the lease keeps a copy.
  if (attachedTo !== undefined && kept === undefined) {
    leases.attach(attachedTo, copyOfString(key) as Key);
  }
  return version;
}

function newLease(leases: Leases, lease: LeaseChoice, time: number): LeaseId | undefined {
  if (lease.kind === "lease") return lease.id;
  if (lease.kind !== "ttl" && lease.kind !== "oldTtl") return undefined;
  const id = lease.kind === "ttl" ? leases.freeTtlLeaseId() : 0;
  return leases.grant({ id, ttlMs: lease.ttlMs, isTtlLease: true }, time).id;
}

/** Deletes an existing key. `expired` marks a deletion by lease expiry. */
export function removeKey(
  { keyspace, leases }: KeysAndLeases,
  live: LiveVersion,
  { revision, expired = false }: { readonly revision: number; readonly expired?: boolean },
): void {
  if (live.lease !== undefined) leases.detach(live.lease, live.key);
  keyspace.delete(live, { revision, expired });
}

/** Deletes all keys in a range, and returns their number. `isBulk` records them as one change. */
export function removeRange(
  keys: KeysAndLeases,
  range: KeyRange,
  { revision, isBulk }: { readonly revision: number; readonly isBulk: boolean },
): number {
  const { keyspace, leases } = keys;
  const { key, end } = range;
  if (!isBulk || end === undefined) {
    const found = keyspace.liveIn(range);
    for (const live of found) removeKey(keys, live, { revision });
    return found.length;
  }
  const { count } = keyspace.sumsOf(range);
  if (count === 0) return 0;
  const deleted = keyspace.deleteRange(
    { start: key, end, lease: null },
    { revision, expired: false },
  );
  leases.detachLater(deleted.leased());
  return count;
}

/** Removes a lease and deletes its keys, in key order. Returns the number of keys. */
export function endLease(
  keys: KeysAndLeases,
  id: LeaseId,
  about: { readonly revision: number; readonly expired: boolean },
): number {
  const { keyspace, leases } = keys;
  const { isTtlLease } = leases.of(id);
  const span = isTtlLease ? null : leases.spanOf(id);
  if (span !== null && span.count > keyspace.bulkDeleteThreshold) {
    const range = { start: span.first, end: keyAfter(span.last) };
    // Usually all keys in the span have this lease, so they need not be filtered.
    const isAlone = keyspace.sumsOf({ key: range.start, end: range.end }).count === span.count;
    const deleted = keyspace.deleteRange({ ...range, lease: isAlone ? null : id }, about);
    leases.detachLater(deleted.leased());
    leases.remove(id);
    return span.count;
  }
  const names = leases.keysOf(id);
  for (const key of names) {
    const live = keyspace.get(key);
    if (live !== null) removeKey(keys, live, about);
  }
  // A TTL lease is removed with its key.
  if (!isTtlLease) leases.remove(id);
  return names.length;
}
