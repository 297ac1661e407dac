/**
 * Leases: keys are deleted when their lease is no longer renewed. Deadlines are in cluster time,
 * which stands still without a leader: so no lease ends early.
 */
import { assert, must } from "../lib/assert.ts";
import { compareUint64 } from "../lib/bytes.ts";
import { FIRST_KEY, type Key } from "./mvcc/key.ts";
import { FIXED } from "./rules.ts";
import { BTree, compareKeys } from "./mvcc/tree.ts";
import type { LeaseId, Version } from "./mvcc/version.ts";

/** Immutable: a renewal makes another object. */
export interface Lease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** In cluster time: from then on it may be ended. */
  readonly deadline: number;
  /** Made by a put with a ttl, for its key alone. It ends with the value. */
  readonly isTtlLease: boolean;
}

/**
 * The first id of leases that belong to one key, which are exact as numbers and positive as int64.
 * Where a client has chosen one of these, the next is taken.
 */
export const TTL_LEASE_ID_MIN = FIXED.ttlLeaseIdMin;

/** By id, and as they were when it was made. */
export type LeaseTree = BTree<LeaseId, Lease>;

/** A lease of one key from an old log, whose id a client might have chosen. */
function isHidden({ id, isTtlLease }: Lease): boolean {
  return isTtlLease && id < TTL_LEASE_ID_MIN;
}

/** At most the largest exact number, which cluster time never reaches. */
function deadlineAfter(time: number, ttlMs: number): number {
  return Math.min(time + ttlMs, Number.MAX_SAFE_INTEGER);
}

/** All leases, and the keys that are attached to them. Deterministic. */
export class Leases {
  private readonly tree: LeaseTree;
  private readonly keys: LeasedKeys;
  /** Deadline and id of each, the next to end first. */
  private readonly queue = new BTree<readonly [number, LeaseId], true>(undefined, (a, b) =>
    a[0] === b[0] ? compareUint64(a[1], b[1]) : a[0] - b[0],
  );
  private readonly gone: Iterator<Pick<Version, "key" | "lease">>[] = [];
  /** The id of the next lease without one; for a lease of one key, TTL_LEASE_ID_MIN is added. */
  nextId: number;

  /** `keys`: those of leases that are yet to be loaded. */
  constructor(nextId = 1, keys = new LeasedKeys()) {
    this.nextId = nextId;
    this.keys = keys;
    this.tree = new BTree<LeaseId, Lease>(undefined, compareUint64);
  }

  get size(): number {
    return this.tree.size;
  }

  /** A lease that clients may name. */
  get(id: LeaseId): Lease | null {
    const lease = this.tree.get(id);
    return lease === undefined || isHidden(lease) ? null : lease;
  }

  /** The leases that clients may name, in order, from `id` on; at most `limit`. */
  from(id: LeaseId, limit: number): Lease[] {
    const found: Lease[] = [];
    for (const lease of this.tree.values(id)) {
      if (found.length === limit) break;
      if (!isHidden(lease)) found.push(lease);
    }
    return found;
  }

  freeTtlLeaseId(): number {
    // It may be taken by a key that is gone.
    if (this.tree.has(TTL_LEASE_ID_MIN + this.nextId)) this.settle();
    while (this.tree.has(TTL_LEASE_ID_MIN + this.nextId)) this.nextId += 1;
    return TTL_LEASE_ID_MIN + this.nextId++;
  }

  /** Any lease, even a hidden one; null: it is not there any more. */
  any(id: LeaseId): Lease | null {
    return this.tree.get(id) ?? null;
  }

  /** Any lease that a key has. */
  of(id: LeaseId): Lease {
    return must(this.tree.get(id), "a key's lease is there");
  }

  has(id: LeaseId): boolean {
    return this.tree.has(id);
  }

  /** The first and the last key of a lease, and how many it has; null: none. */
  spanOf(id: LeaseId): { readonly first: Key; readonly last: Key; readonly count: number } | null {
    const first = this.keys.from(id, FIRST_KEY).next();
    const last = this.keys.last(id);
    if (first.done === true || last === null) return null;
    return { first: first.value, last, count: this.keys.count(id) };
  }

  /** Returns the first key of the lease that is not before `start`, or null if there is none. */
  keyFrom(id: LeaseId, start: Key): Key | null {
    const [key = null] = this.keys.from(id, start);
    return key;
  }

  keysOf(id: LeaseId): readonly Key[] {
    return [...this.keys.from(id, FIRST_KEY)];
  }

  keysIn(id: LeaseId, limits: KeyPageLimits): KeyPage {
    return this.keys.page(id, limits);
  }

  /** `id` 0: the next free one. The id must be free. */
  grant(lease: { id: LeaseId; ttlMs: number; isTtlLease: boolean }, time: number): Lease {
    const { ttlMs, isTtlLease } = lease;
    let { id } = lease;
    if (id === 0) {
      while (this.tree.has(this.nextId)) this.nextId += 1;
      id = this.nextId++;
    }
    const made = { id, ttlMs, deadline: deadlineAfter(time, ttlMs), isTtlLease };
    this.load(made);
    return made;
  }

  renew(lease: Lease, time: number): Lease {
    // A clock that was set anew never makes one end earlier.
    return this.setDeadline(lease, Math.max(lease.deadline, deadlineAfter(time, lease.ttlMs)));
  }

  setDeadline(lease: Lease, deadline: number): Lease {
    const renewed = { ...lease, deadline };
    this.queue.delete([lease.deadline, lease.id]);
    this.queue.set([deadline, lease.id], true);
    this.tree.set(lease.id, renewed);
    return renewed;
  }

  /** The lease must be there. */
  attach(id: LeaseId, key: Key): void {
    assert(this.tree.has(id), "a key's lease is there");
    this.keys.add(id, key);
  }

  /** Removes a TTL lease, as its only key is gone. */
  detach(id: LeaseId, key: Key): void {
    this.keys.delete(id, key);
    if (this.tree.get(id)?.isTtlLease === true) this.remove(id);
  }

  /** The keys are gone, and may be very many: `settle` detaches them, before the next command. */
  detachLater(gone: Iterator<Pick<Version, "key" | "lease">>): void {
    this.gone.push(gone);
  }

  /** Whether no key is left to detach. */
  get isSettled(): boolean {
    return this.gone.length === 0;
  }

  /** Detaches up to `count` keys that are left. Returns whether that were all. */
  settle(count = Number.POSITIVE_INFINITY): boolean {
    for (let detached = 0; detached < count; detached++) {
      const [first] = this.gone;
      if (first === undefined) return true;
      const next = first.next();
      if (next.done === true) this.gone.shift();
      else this.detach(next.value.lease ?? 0, next.value.key);
    }
    return this.isSettled;
  }

  /** Its keys must be gone, or be detached later. */
  remove(id: LeaseId): void {
    const lease = this.of(id);
    assert(this.gone.length > 0 || this.keys.count(id) === 0, "the lease still has keys");
    this.tree.delete(id);
    this.queue.delete([lease.deadline, id]);
  }

  /**
   * Those whose deadline has come, the oldest first: as many as have no more than so many keys
   * together, where one without any counts as one; or a single one, however many keys it has.
   */
  due(time: number, keysMax: number): LeaseId[] {
    const ids: LeaseId[] = [];
    let count = 0;
    for (const [deadline, id] of this.queue.keys()) {
      count += Math.max(1, this.keys.count(id));
      if (deadline > time || (count > keysMax && ids.length > 0)) break;
      ids.push(id);
    }
    return ids;
  }

  /** A copy that later changes do not touch. Takes no time. */
  freeze(): LeaseTree {
    return this.tree.clone();
  }

  /** Adds one that was granted before. */
  load(lease: Lease): void {
    assert(!this.tree.has(lease.id), "a lease is granted once");
    this.tree.set(lease.id, lease);
    this.queue.set([lease.deadline, lease.id], true);
  }
}

interface LeasedKey {
  readonly lease: LeaseId;
  readonly key: Key;
}

/** After all keys, whose characters are bytes. */
const BEHIND_ALL = "\u0100" as Key;

export interface KeyPageLimits {
  /** Only those behind this one; null: from the first on. */
  readonly after: Key | null;
  readonly entries: number;
  /** The size of all keys. The first key may be larger. */
  readonly bytes: number;
}

export interface KeyPage {
  readonly keys: readonly Key[];
  /** The lease has further keys. */
  readonly more: boolean;
}

/** The keys of all leases in one tree, so that a part of them is found at once, and in order. */
export class LeasedKeys {
  private readonly tree = new BTree<LeasedKey, true>(undefined, compare);
  private readonly counts = new Map<LeaseId, number>();

  count(lease: LeaseId): number {
    return this.counts.get(lease) ?? 0;
  }

  /** The last key of a lease; null: it has none. */
  last(lease: LeaseId): Key | null {
    const found = this.tree.nextLowerKey({ lease, key: BEHIND_ALL });
    return found?.lease === lease ? found.key : null;
  }

  add(lease: LeaseId, key: Key): void {
    if (this.tree.set({ lease, key }, true)) this.counts.set(lease, this.count(lease) + 1);
  }

  /** Does nothing if the key is not attached to the lease. */
  delete(lease: LeaseId, key: Key): void {
    if (!this.tree.delete({ lease, key })) return;
    const count = this.count(lease) - 1;
    if (count > 0) this.counts.set(lease, count);
    else this.counts.delete(lease);
  }

  /** The keys of a lease from `start` on, in order; valid until the next change. */
  *from(lease: LeaseId, start: Key): Generator<Key> {
    for (const each of this.tree.keys({ lease, key: start })) {
      if (each.lease !== lease) return;
      yield each.key;
    }
  }

  page(lease: LeaseId, { after, entries, bytes }: KeyPageLimits): KeyPage {
    const keys: Key[] = [];
    let size = 0;
    for (const key of this.from(lease, after ?? FIRST_KEY)) {
      if (key === after) continue;
      size += key.length;
      if (keys.length === entries || (keys.length > 0 && size > bytes)) return { keys, more: true };
      keys.push(key);
    }
    return { keys, more: false };
  }
}

function compare(a: LeasedKey, b: LeasedKey): number {
  return a.lease === b.lease ? compareKeys(a.key, b.key) : compareUint64(a.lease, b.lease);
}
