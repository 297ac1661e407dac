/** Reads of this node's state. Each read sees the state at one revision. */
import { uint64Of } from "../lib/bytes.ts";
import type { Selection } from "../core/kv/mvcc/selection.ts";
import { FIRST_KEY, type Key } from "../core/kv/mvcc/key.ts";
import { rangeRequirement, leaseKeyRequirements } from "../core/kv/auth/authorize.ts";
import type { AccessRequirement } from "../core/kv/auth/users.ts";
import type { KeyPage, KeyPageLimits, Lease } from "../core/kv/leases.ts";
import { type Txn, flattenTxns } from "../core/kv/commands/operation.ts";
import { type PageQuery, prefixRange, type Query } from "../core/kv/mvcc/query.ts";
import type { IncrementalRead, Page } from "../core/kv/mvcc/range.ts";
import { type SuccessResult, resultBytes, type TxnResult } from "../core/kv/commands/result.ts";
import type { KvStore } from "../core/kv/store.ts";
import {
  type KeyValue,
  type LeaseId,
  type Metadata,
  VERSION_COPY_BYTES,
} from "../core/kv/mvcc/version.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { Permissions } from "./auth/permissions.ts";
import { type Call, type ReadCall, userOf } from "../net/request/call.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { ReadBarrier, ReadGuarantee } from "./leader/read-barrier.ts";
import type { Traffic } from "./statistics/traffic.ts";
import type { UsageQuery, UsageReport } from "../core/kv/mvcc/usage.ts";
import { ContentHash } from "./content-hash.nodejs.ts";
import { checkRevisionReadable } from "../net/request/revisions.ts";
import { refusalError } from "./refusals.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import { listMemoryBytes, WINDOW_BYTES, workingMemoryBytes } from "../net/request/limits.ts";
import {
  reserveBeyondEstimate,
  inSlices,
  resultBytesMax,
  waitForFirstSlice,
} from "../net/request/slices.ts";
import { rangeBytes, returnedBytes } from "./estimates.ts";

export interface KeysAtRevision {
  readonly keys: readonly Key[];
  /** Null means the current revision. */
  readonly revision: number | null;
  /** The request fails if the total size of keys and values exceeds this. */
  readonly bytesMax: number;
}

/** The result of a read. */
export interface ReadResult<Found> extends ReadGuarantee {
  readonly found: Found;
  /** The revision of the store when the read began. */
  readonly storeRevision: number;
}

/** The result of a read of many keys, all at one revision. */
export interface RangeResult<Found> extends ReadResult<Found> {
  readonly revision: number;
}

/** The lease and the remaining time of a key that expires. */
export interface Expiry {
  /** Null if the key was put with a TTL, whose lease is hidden from clients. */
  readonly lease: LeaseId | null;
  readonly ttlMs: number;
}

/**
 * A key with its `expiry`. If a change of the key has ended its TTL, that is the time that it would
 * have left. Without one, it does not expire, or its lease has ended.
 */
export type WithExpiry<Found> = Found & { readonly expiry?: Expiry; readonly hasLeaseEnded?: true };

export interface PageWithExpiry extends Page {
  readonly items: readonly WithExpiry<KeyValue>[];
}

/** A lease, and some of the keys that are attached to it. */
export interface LeaseWithKeys extends KeyPage {
  readonly lease: Lease;
}

export interface ReadsDeps {
  readonly node: Pick<RaftNode<unknown>, "clusterTime">;
  readonly store: KvStore;
  readonly readBarrier: ReadBarrier;
  readonly permissions: Permissions;
  readonly scheduler: Scheduler;
  readonly traffic: Pick<Traffic, "onRead">;
}

/** Authorizing this many leases takes at most a millisecond. */
const LEASES_PER_SLICE = 256;
/**
 * The memory reserved for each hash request. Reserving it limits concurrent hashes, so that those
 * running finish in time.
 */
const HASH_BYTES = 8 * 1024 * 1024;
/** The estimated memory of one child in a usage report. */
const CHILD_BYTES = 256;

/** Promises reject with a ServiceError. Long reads reserve their memory, and run in slices. */
export class Reads {
  readonly #deps: ReadsDeps;

  constructor(deps: ReadsDeps) {
    this.#deps = deps;
  }

  /** Waits at the read barrier, and then checks the permissions. */
  async waitAndAuthorize(
    call: ReadCall,
    ...needs: readonly AccessRequirement[]
  ): Promise<ReadResult<null>> {
    const { readBarrier, store, permissions } = this.#deps;
    const how = await readBarrier.wait(call);
    permissions.authorize(call, "user", ...needs);
    return { found: null, storeRevision: store.revision, ...how };
  }

  /** Reads a key at a revision, or at the current revision if that is null. */
  async get(
    key: Key,
    revision: number | null,
    call: ReadCall,
  ): Promise<ReadResult<WithExpiry<KeyValue> | null>> {
    const { consistency, lastContactMs } = await this.#deps.readBarrier.wait(call);
    this.#deps.permissions.authorize(call, rangeRequirement({ key }, "read"));
    const { store } = this.#deps;
    if (revision !== null) checkRevisionReadable(store, revision);
    const found = revision === null ? store.get(key) : store.getAt(key, revision);
    this.#deps.traffic.onRead(call, key, found === null ? 0 : key.length + found.value.length);
    return {
      found: found && this.withExpiry(found),
      storeRevision: store.revision,
      consistency,
      lastContactMs,
    };
  }

  /** Reads the first page of a query: at most `bytesMax` bytes, unless one entry is larger. */
  async list(
    query: PageQuery,
    bytesMax: number,
    call: ReadCall,
  ): Promise<RangeResult<PageWithExpiry>> {
    const { store } = this.#deps;
    const { revision = null } = query;
    const memory = () => workingMemoryBytes(Math.min(rangeBytes(store, query), bytesMax));
    const { found: page, ...listing } = await this.#read(
      { call, revision, needs: [rangeRequirement(query, "read")], memory },
      (at) => store.readPage(query, at, bytesMax),
    );
    const bytes = bytesOf(page.items) + page.prefixes.reduce((sum, { length }) => sum + length, 0);
    this.#deps.traffic.onRead(call, query.key, bytes);
    reserveBeyondEstimate(call, bytes);
    const items = page.items.map((item) => this.withExpiry(item));
    return { ...listing, found: { ...page, items } };
  }

  /** Counts the entries on all pages of a query. */
  count(query: PageQuery, call: ReadCall): Promise<RangeResult<number>> {
    const { revision = null } = query;
    this.#deps.traffic.onRead(call, query.key, 0);
    return this.#read({ call, revision, needs: [rangeRequirement(query, "read")] }, (at) =>
      this.#deps.store.countRange(query, at),
    );
  }

  /** Runs a query. Fails if the total size of keys and values exceeds `bytesMax`. */
  async query(query: Query, bytesMax: number, call: ReadCall): Promise<RangeResult<Selection>> {
    const { store } = this.#deps;
    const { revision: at = null, limit, countOnly } = query;
    if (query.end === undefined && at === null) {
      // Fast path: the current version of one key needs no slices, and is never too large.
      const { consistency, lastContactMs } = await this.#deps.readBarrier.wait(call);
      this.#deps.permissions.authorize(call, "user", rangeRequirement(query, "read"));
      const { revision } = store;
      const found = store.selectOne(query);
      this.#deps.traffic.onRead(call, query.key, found.bytes);
      return { found, revision, storeRevision: revision, consistency, lastContactMs };
    }
    const most = countOnly ? 0 : limit || Number.POSITIVE_INFINITY;
    // At an old revision, the range may have had many more keys than it has now.
    const mustCount = at !== null && query.end !== undefined && listMemoryBytes(most) > 0;
    const past = mustCount ? await this.query({ ...query, countOnly: true }, 0, call) : null;
    const memory = () =>
      listMemoryBytes(
        Math.min(most, (past?.found ?? store.sumsOf(query)).count),
        VERSION_COPY_BYTES,
      );
    const { found, ...listing } = await this.#read(
      { call, revision: at, needs: [rangeRequirement(query, "read")], memory, isUnpaged: true },
      (revision) => store.readQuery(query, revision, bytesMax),
    );
    this.#deps.traffic.onRead(call, query.key, found?.bytes ?? 0);
    if (found === null) throw tooLarge(bytesMax);
    reserveBeyondEstimate(call, listMemoryBytes(found.versions.length, VERSION_COPY_BYTES));
    if (found.bytes > WINDOW_BYTES) {
      // Once the revision is compacted, this result may be all that keeps replaced versions in
      // memory, so charge them to the request.
      const before = at === null ? store.replacedBytes : store.replacedBytes - store.historyBytes;
      const replaced = () => Math.min(found.bytes, Math.abs(store.replacedBytes - before));
      call.scope?.retain(() => (store.compactRevision > listing.revision ? replaced() : 0));
    }
    return { ...listing, found };
  }

  /** Returns one result per key, in order, with null for a missing key. */
  async getMany(
    wanted: KeysAtRevision,
    call: ReadCall,
  ): Promise<RangeResult<readonly (WithExpiry<KeyValue> | null)[]>> {
    const needs = wanted.keys.map((key) => rangeRequirement({ key }, "read"));
    const { store } = this.#deps;
    const { keys, revision } = wanted;
    const memory = () => {
      const bytes = keys.reduce((sum, key) => sum + rangeBytes(store, { key, revision }), 0);
      return workingMemoryBytes(Math.min(bytes, wanted.bytesMax));
    };
    const { found, ...listing } = await this.#read({ call, revision, needs, memory }, (at) =>
      store.readKeys({ ...wanted, revision: at }),
    );
    this.#deps.traffic.onRead(call, keys[0] ?? null, bytesOf(found ?? []));
    if (found === null) throw tooLarge(wanted.bytesMax);
    reserveBeyondEstimate(call, bytesOf(found));
    return { ...listing, found: found.map((each) => each && this.withExpiry(each)) };
  }

  /** Measures the children of a prefix. */
  async usage(query: UsageQuery, call: ReadCall): Promise<RangeResult<UsageReport>> {
    const needs = [rangeRequirement(prefixRange(query.prefix), "read")];
    const memory = () => workingMemoryBytes(query.limit * CHILD_BYTES);
    const read = () => this.#deps.store.readUsage(query);
    const reading = await this.#read({ call, revision: null, needs, memory }, read);
    const nameBytes = reading.found.children.reduce((sum, { prefix }) => sum + prefix.length, 0);
    reserveBeyondEstimate(call, nameBytes);
    return reading;
  }

  /** A hash of all keys with values and metadata, which is the same on every node. */
  async hash(revision: number | null, call: ReadCall): Promise<RangeResult<string>> {
    if (call.consistency === "stale") await this.#deps.readBarrier.refreshPermissions(call);
    const hash = new ContentHash();
    const memory = () => HASH_BYTES;
    const listing = await this.#read({ call, revision, needs: ["operator"], memory }, (at) => {
      return this.#deps.store.readAll(at, (page) => hash.add(page));
    });
    return { ...listing, found: hash.finish() };
  }

  /** Runs a transaction that has no writes in either branch. */
  async txn(txn: Txn, call: Call): Promise<SuccessResult> {
    const { readBarrier, store, permissions, scheduler } = this.#deps;
    await readBarrier.waitLinearizable(call);
    const command = { type: "txn", ...txn } as const;
    const bytesMax = resultBytesMax(call);
    const bytes = returnedBytes(store, command, bytesMax);
    await waitForFirstSlice(scheduler, call, workingMemoryBytes(bytes));
    permissions.authorize(call, "user");
    const slices = store.readTxn(txn, userOf(call), bytesMax);
    const result = await inSlices(scheduler, { ...call, resultBytes: bytes }, slices);
    await permissions.recordResult(call, command, result);
    if (!result.ok) throw refusalError(result);
    this.#deps.traffic.onRead(call, firstKeyOf(txn), readBytesOf(result.txn));
    reserveBeyondEstimate(call, resultBytes(result));
    return result;
  }

  /** Reads a lease and, unless `keys` is null, a page of its keys. Null if it does not exist. */
  async lease(id: LeaseId, keys: KeyPageLimits | null, call: Call): Promise<LeaseWithKeys | null> {
    await this.#deps.readBarrier.waitLinearizable(call);
    const { store, permissions, scheduler } = this.#deps;
    if (keys !== null) await waitForFirstSlice(scheduler, call);
    permissions.authorize(call, "user");
    const lease = store.leases.get(id);
    if (lease === null) return null;
    if (keys === null) return { lease, keys: [], more: false };
    permissions.authorize(call, ...leaseKeyRequirements(store, id, "read"));
    return { lease, ...store.leases.keysIn(id, keys) };
  }

  /** Lists leases in id order, starting at `from`. */
  async leases(from: LeaseId, limit: number, call: Call): Promise<readonly Lease[]> {
    await this.#deps.readBarrier.waitLinearizable(call);
    const { store, permissions, scheduler } = this.#deps;
    await waitForFirstSlice(scheduler, call, listMemoryBytes(Math.min(limit, store.leases.size)));
    permissions.authorize(call, "user");
    return inSlices(scheduler, call, this.#leasesFrom(from, limit, call));
  }

  *#leasesFrom(from: LeaseId, limit: number, call: Call): IncrementalRead<readonly Lease[]> {
    const { store, permissions } = this.#deps;
    const all = rangeRequirement({ key: FIRST_KEY, end: null }, "read");
    const found: Lease[] = [];
    for (let next = from; ; ) {
      const slice = store.leases.from(next, Math.min(LEASES_PER_SLICE, limit - found.length));
      // A user who may read all keys may see all leases.
      const unchecked = permissions.refusalOf(call, all) === null ? [] : slice;
      for (const { id } of unchecked)
        permissions.authorize(call, ...leaseKeyRequirements(store, id, "read"));
      for (const lease of slice) found.push(lease);
      const last = slice.at(-1);
      if (last === undefined || found.length >= limit) return found;
      next = uint64Of(BigInt(last.id) + 1n);
      yield;
    }
  }

  /** Adds the `expiry` of a key that expires. */
  withExpiry<Found extends Metadata>(found: Found): WithExpiry<Found> {
    if (found.lease === undefined) return found;
    const expiry = this.#expiryOf(found.lease);
    if (expiry !== null) return { ...found, expiry };
    const ttlMs = this.#endedTtlMs(found.lease);
    return { ...found, hasLeaseEnded: true, ...(ttlMs > 0 && { expiry: { lease: null, ttlMs } }) };
  }

  /** The expiry that a write gave its key. By the time of a replay, the lease may have ended. */
  expiryOfWritten(id: LeaseId): Expiry {
    return this.#expiryOf(id) ?? { lease: id, ttlMs: this.#endedTtlMs(id) };
  }

  /** The time that a TTL would have left if a change of its key had not ended it, or else 0. */
  #endedTtlMs(id: LeaseId): number {
    const { store, node } = this.#deps;
    return Math.max(0, (store.leases.ended.deadlineOf(id) ?? 0) - node.clusterTime());
  }

  /** The expiry of keys that are attached to this lease, or null if the lease has ended. */
  #expiryOf(id: LeaseId): Expiry | null {
    const { store, node } = this.#deps;
    const lease = store.leases.findIncludingHidden(id);
    if (lease === null) return null;
    const ttlMs = Math.max(0, lease.deadline - node.clusterTime());
    return { lease: store.leases.get(id) === null ? null : id, ttlMs };
  }

  async #read<Found>(
    { call, revision, needs, memory, isUnpaged = false }: ReadOptions,
    read: (revision: number) => IncrementalRead<Found>,
  ): Promise<RangeResult<Found>> {
    const how = await this.waitAndAuthorize(call);
    const { store, permissions, scheduler } = this.#deps;
    await waitForFirstSlice(scheduler, call, memory?.());
    // While the read was queued, the permission may have been revoked or the revision compacted.
    permissions.authorize(call, ...needs);
    const storeRevision = store.revision;
    const at = revision ?? storeRevision;
    checkRevisionReadable(store, at);
    const bytes = isUnpaged ? (call.scope?.reservedBytes ?? 0) : 0;
    return {
      ...how,
      found: await inSlices(scheduler, { ...call, resultBytes: bytes }, read(at)),
      revision: at,
      storeRevision,
    };
  }
}

interface ReadOptions {
  readonly call: ReadCall;
  /** Null means the current revision. */
  readonly revision: number | null;
  readonly needs: readonly AccessRequirement[];
  /** Estimates the memory for the result and its response. Omitted for small results. */
  readonly memory?: () => number;
  /** Whether the result can be so large that it needs the free memory of the process. */
  readonly isUnpaged?: boolean;
}

function bytesOf(items: readonly (KeyValue | null)[]): number {
  return items.reduce((sum, item) => sum + (item?.key.length ?? 0) + (item?.value.length ?? 0), 0);
}

function firstKeyOf(txn: Txn): Key | null {
  const parts = flattenTxns(txn).flatMap((each) => [
    ...each.compares,
    ...each.success,
    ...each.failure,
  ]);
  return parts.find((part) => "key" in part)?.key ?? null;
}

function readBytesOf(txn: TxnResult | undefined): number {
  return (txn?.results ?? []).reduce((sum, result) => {
    if (result.type === "txn") return sum + readBytesOf(result);
    return sum + (result.type === "get" ? bytesOf(result.items) : 0);
  }, 0);
}

function tooLarge(bytesMax: number): ServiceError {
  const text = `these keys have more than ${bytesMax} bytes together: ask for fewer at once`;
  return new ServiceError("VALUE_TOO_LARGE", text);
}
