/**
 * Leases, whose keys are deleted when they expire. Deadlines are in cluster time, which stops while
 * there is no leader, so no lease expires early.
 */
import { assert, must } from "../../lib/assert.ts";
import { compareUint64 } from "../../lib/bytes.ts";
import { EndedTtls } from "./ended-ttls.ts";
import { FIRST_KEY, type Key } from "./mvcc/key.ts";
import { FIXED_RULES } from "./rules.ts";
import { BTree, compareKeys } from "./mvcc/tree.ts";
import type { LeaseId, Version } from "./mvcc/version.ts";

/** Immutable: a renewal creates a new object. */
export interface Lease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** The cluster time from which the lease may expire. */
  readonly deadline: number;
  /**
   * Whether a put with a TTL created the lease for one key. It is removed when that key changes.
   */
  readonly isTtlLease: boolean;
}

/**
 * The first id for TTL leases. These ids are safe integers and positive as int64. An id that a
 * client has already chosen is skipped.
 */
export const TTL_LEASE_ID_MIN = FIXED_RULES.ttlLeaseIdMin;

/** Leases by id. */
export type LeaseTree = BTree<LeaseId, Lease>;

/** TTL leases from old logs have ids in the clients' range, so they are hidden from clients. */
function isHidden({ id, isTtlLease }: Lease): boolean {
  return isTtlLease && id < TTL_LEASE_ID_MIN;
}

/** Returns `time + ttlMs`, capped at MAX_SAFE_INTEGER, which cluster time never reaches. */
function deadlineAfter(time: number, ttlMs: number): number {
  return Math.min(time + ttlMs, Number.MAX_SAFE_INTEGER);
}

/** All leases, and the keys that are attached to them. Deterministic. */
export class Leases {
  readonly ended = new EndedTtls();
  private readonly tree: LeaseTree;
  private readonly keys: LeasedKeys;
  /** The deadline and id of each lease, earliest deadline first. */
  private readonly queue = new BTree<readonly [number, LeaseId], true>(undefined, (a, b) =>
    a[0] === b[0] ? compareUint64(a[1], b[1]) : a[0] - b[0],
  );
  private readonly gone: Iterator<Pick<Version, "key" | "lease">>[] = [];
  /** The next automatic lease id. TTL leases add TTL_LEASE_ID_MIN to it. */
  nextId: number;

  /** During a restore, `keys` holds the keys of leases that are loaded later. */
  constructor(nextId = 1, keys = new LeasedKeys()) {
    this.nextId = nextId;
    this.keys = keys;
    this.tree = new BTree<LeaseId, Lease>(undefined, compareUint64);
  }

  get size(): number {
    return this.tree.size;
  }

  /** Looks up a lease that is visible to clients. */
  get(id: LeaseId): Lease | null {
    const lease = this.tree.get(id);
    return lease === undefined || isHidden(lease) ? null : lease;
  }

  /** Lists up to `limit` visible leases in order, starting at `id`. */
  from(id: LeaseId, limit: number): Lease[] {
    const found: Lease[] = [];
    for (const lease of this.tree.values(id)) {
      if (found.length === limit) break;
      if (!isHidden(lease)) found.push(lease);
    }
    return found;
  }

  freeTtlLeaseId(): number {
    // The id may still be in use by the lease of a deleted key that is not detached yet.
    if (this.tree.has(TTL_LEASE_ID_MIN + this.nextId)) this.detachPending();
    while (this.tree.has(TTL_LEASE_ID_MIN + this.nextId)) this.nextId += 1;
    return TTL_LEASE_ID_MIN + this.nextId++;
  }

  /** Looks up a lease, even a hidden one. */
  findIncludingHidden(id: LeaseId): Lease | null {
    return this.tree.get(id) ?? null;
  }

  /** Returns a lease that must exist, even a hidden one. */
  of(id: LeaseId): Lease {
    return must(this.tree.get(id), "the key's lease does not exist");
  }

  has(id: LeaseId): boolean {
    return this.tree.has(id);
  }

  /** The first and last key of a lease and its key count, or null if it has no keys. */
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

  /** Creates a lease. Its id must be unused, and an id of 0 selects the next free one. */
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
    // A renewal never moves the deadline earlier, even if the clock was reset.
    return this.setDeadline(lease, Math.max(lease.deadline, deadlineAfter(time, lease.ttlMs)));
  }

  setDeadline(lease: Lease, deadline: number): Lease {
    const renewed = { ...lease, deadline };
    this.queue.delete([lease.deadline, lease.id]);
    this.queue.set([deadline, lease.id], true);
    this.tree.set(lease.id, renewed);
    return renewed;
  }

  /** Attaches a key to a lease, which must exist. */
  attach(id: LeaseId, key: Key): void {
    assert(this.tree.has(id), "the key's lease does not exist");
    this.keys.add(id, key);
  }

  /** Detaches a key. A TTL lease is removed with its only key. */
  detach(id: LeaseId, key: Key): void {
    this.keys.delete(id, key);
    const lease = this.tree.get(id);
    if (lease?.isTtlLease !== true) return;
    this.remove(id);
    this.ended.record(lease);
  }

  /** Queues deleted keys for `detachPending`, because there may be very many. */
  detachLater(gone: Iterator<Pick<Version, "key" | "lease">>): void {
    this.gone.push(gone);
  }

  /** Whether no keys are waiting to be detached. */
  get isFullyDetached(): boolean {
    return this.gone.length === 0;
  }

  /** Detaches up to `count` queued keys. Returns true if none remain. */
  detachPending(count = Number.POSITIVE_INFINITY): boolean {
    for (let detached = 0; detached < count; detached++) {
      const [first] = this.gone;
      if (first === undefined) return true;
      const next = first.next();
      if (next.done === true) this.gone.shift();
      else this.detach(next.value.lease ?? 0, next.value.key);
    }
    return this.isFullyDetached;
  }

  /** Removes a lease. Its keys must be detached already, or queued by `detachLater`. */
  remove(id: LeaseId): void {
    const lease = this.of(id);
    assert(this.gone.length > 0 || this.keys.count(id) === 0, "the lease still has keys");
    this.tree.delete(id);
    this.queue.delete([lease.deadline, id]);
  }

  /**
   * Returns the expired leases, oldest first, up to a total of `keysMax` keys. An empty lease
   * counts as one key. The first expired lease is returned regardless of its size.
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

  /** Returns an immutable copy, in constant time. */
  freeze(): LeaseTree {
    return this.tree.clone();
  }

  /** Inserts a lease with its existing deadline. */
  load(lease: Lease): void {
    assert(!this.tree.has(lease.id), "the lease already exists");
    this.tree.set(lease.id, lease);
    this.queue.set([lease.deadline, lease.id], true);
  }
}

interface LeasedKey {
  readonly lease: LeaseId;
  readonly key: Key;
}

/** Sorts after every key, because key characters are at most 0xff. */
const AFTER_ALL_KEYS = "\u0100" as Key;

export interface KeyPageLimits {
  /** List the keys after this one, or from the start if null. */
  readonly after: Key | null;
  readonly entries: number;
  /** The limit on the total size of the keys. The first key is returned even if it is larger. */
  readonly bytes: number;
}

export interface KeyPage {
  readonly keys: readonly Key[];
  /** The lease has further keys. */
  readonly more: boolean;
}

/** The keys of all leases, in one tree ordered by lease and key, so that paging is fast. */
export class LeasedKeys {
  private readonly tree = new BTree<LeasedKey, true>(undefined, compare);
  /** A Map would throw once more than 2^23 leases come and go. */
  private readonly counts = new BTree<LeaseId, number>(undefined, compareUint64);

  count(lease: LeaseId): number {
    return this.counts.get(lease) ?? 0;
  }

  /** The last key of a lease, or null if it has none. */
  last(lease: LeaseId): Key | null {
    const found = this.tree.nextLowerKey({ lease, key: AFTER_ALL_KEYS });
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
