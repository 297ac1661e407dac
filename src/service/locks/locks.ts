/**
 * Locks, built on ordinary keys. Each client puts a key with a TTL into the lock's queue, and holds
 * the lock while that key is the oldest. So waiting is fair, and a crashed holder loses the lock
 * when its key expires. The key's create revision is a fencing token, which increases with every
 * holder.
 */
import type { Actor } from "../auth/permissions.ts";
import type { ReadBarrier } from "../leader/read-barrier.ts";
import { AGAIN, ENDED, type LockRenewal } from "../renewals/local-renewals.ts";
import type { Renewer } from "../renewals/renewer.ts";
import type { TermLimit } from "../writes.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { RenewalReply } from "../../net/peer/wire/renewal-schemas.ts";
import type { Call } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { workingMemoryBytes } from "../../net/request/limits.ts";
import { waitForFirstSlice } from "../../net/request/slices.ts";
import { Acquisition, type AcquisitionDeps } from "./acquisition.ts";
import { findHeldSince } from "./holder.ts";
import {
  ALL_LOCKS,
  checkHeld,
  keyCompare,
  lockKey,
  type ListedQueue,
  type LockRequest,
  listLocksFrom,
  lockOwnerOf,
  lockPrefix,
  putLockKey,
  QUEUE_MAX,
  deleteLockKey,
  compareSameCreateRevision,
  tooManyKeys,
  tooManyWaiters,
  wasLockHeld,
} from "./layout.ts";
import { LockWriter, type LockWriterDeps, readRequirement } from "./lock-writer.ts";
import { type LockQueue, LockQueues, type LockQueuesDeps } from "./queues.ts";
import { WaiterLeases, type WaiterLeasesDeps } from "./waiter-leases.ts";

export interface LocksDeps extends LockWriterDeps, WaiterLeasesDeps {
  readonly store: KvStore;
  readonly node: LockQueuesDeps["node"];
  readonly lag: AcquisitionDeps["lag"];
  readonly scheduler: Scheduler;
  readonly readBarrier: ReadBarrier;
  readonly renewer: Pick<Renewer, "renew" | "renewLease">;
}

/** A lock that is held. */
export interface HeldLock {
  /** The holder's key. Transactions that need the lock compare its create revision. */
  readonly key: Key;
  /** The create revision of the key, greater than that of any earlier holder. */
  readonly token: number;
  readonly owner: string;
  /**
   * When the holder got the lock, in Unix milliseconds. It is set only within a LockState, and only
   * if the time is known.
   */
  readonly since?: number;
}

/** `isReplay`: this is the result of an earlier request with the same idempotency key. */
export interface AcquiredLock extends HeldLock {
  readonly isReplay: boolean;
}

export interface ReleasedLock {
  /** False if the lock was not held with this token. */
  readonly released: boolean;
  /** Whether this is the result of an earlier request with the same idempotency key. */
  readonly isReplay: boolean;
}

export interface LockState {
  readonly holder: HeldLock | null;
  /** The number of clients that wait for the lock. */
  readonly waiting: number;
}

export interface LockList {
  readonly locks: readonly (LockState & { readonly name: string })[];
  /** The first key of the next page, or null if this page is the last. */
  readonly next: Key | null;
}

/** Identifies a held lock by its name and fencing token. */
export interface LockToken {
  readonly name: string;
  readonly token: number;
}

/** The estimated size of one lock in a list, assuming long names. */
const LISTED_LOCK_BYTES = 2 * 1024;
/** The memory that a waiting request uses, excluding its body. */
const WAITER_BYTES = 2 * 1024;

/** Promises reject with a ServiceError. */
export class Locks {
  /** Shared with the locks and elections of etcd. */
  readonly queues: LockQueues;
  readonly #deps: LocksDeps;
  readonly #waiterLeases: WaiterLeases;
  #isClosed = false;

  constructor(deps: LocksDeps) {
    this.#deps = deps;
    this.queues = new LockQueues(deps);
    this.#waiterLeases = new WaiterLeases(deps);
  }

  /**
   * Acquires the lock, waiting if necessary. Rejects with OVERLOADED if the queue is full, and with
   * LOCK_HELD if the wait times out or the client disconnects. The request's key is then deleted,
   * unless another request with the same owner uses it.
   */
  async acquire(request: LockRequest, call: Call): Promise<AcquiredLock> {
    await this.#deps.readBarrier.checkForwarding(call);
    const writer = new LockWriter(this.#deps, call);
    writer.authorizeRead(request.name);
    this.#checkQueue(request);
    if (request.waitMs > 0) keepWaiter(call);
    const { store, clock, lag } = this.#deps;
    const { queues } = this;
    const isClosed = () => this.#isClosed;
    const deps = { store, clock, lag, queues, leases: this.#waiterLeases, writer, isClosed };
    const { held, isReplay } = await new Acquisition(deps, request, call).run();
    return { ...lockOf(held), isReplay };
  }

  /** Ends all waits on shutdown, because abandoned keys would block other waiters. */
  close(): void {
    this.#isClosed = true;
    this.queues.wakeAll();
  }

  /** Renews the lock. Rejects with LOCK_HELD if it is not held with this token. */
  async renew({ name, token }: LockToken, ttlMs: number, call: Call): Promise<HeldLock> {
    const renewed = await this.#deps.renewer.renew({ type: "lock", name, token, ttlMs }, call);
    if (renewed === null) throw notHeld(name);
    return { key: renewed.key as Key, token, owner: renewed.owner };
  }

  /** Whether this node's state, which may be stale, allows the renewal. */
  isRenewable({ name, token }: LockToken, actor: Actor): boolean {
    if (this.#deps.permissions.refusalOf(actor, readRequirement(name)) !== null) return false;
    return this.queues.at(lockPrefix(name))?.oldest?.createRevision === token;
  }

  /**
   * Writes a renewal. A refusal is valid only if this node has caught up. The put needs an
   * unchanged key, so it cannot replace the TTL of a renewal that is ahead of it in the log.
   */
  async renewHere(renewal: LockRenewal, call: Call & TermLimit): Promise<RenewalReply> {
    const { ttlMs, changesTtlAt } = renewal;
    const writer = new LockWriter(this.#deps, call);
    const held = this.#find(renewal, writer);
    if (held === null) return ENDED;
    const { modRevision } = held;
    const mayChangeTtl = changesTtlAt === modRevision || changesTtlAt === "any";
    if (!mayChangeTtl && this.#waiterLeases.of(held)?.ttlMs !== ttlMs)
      return { type: "otherTtl", modRevision };
    const isUnchanged = keyCompare(held.key, "modRevision", modRevision);
    const put = putLockKey(held.key, held.value, { kind: "ttl", ttlMs });
    const revision = await writer.guarded(isUnchanged, put);
    return revision === null ? AGAIN : { type: "lock", ...lockOf(held) };
  }

  /**
   * Releases the lock. With an idempotency key, the stored result says whether the lock was held,
   * and a retry completes a release that the first attempt did not finish.
   */
  async release(holding: LockToken, call: Call): Promise<ReleasedLock> {
    await this.#deps.readBarrier.checkForwarding(call);
    const { idempotencyKey } = call;
    const writer = new LockWriter(this.#deps, call);
    if (idempotencyKey === null) {
      return { released: await this.#release(holding, writer), isReplay: false };
    }
    const command = checkHeld(holding.name, holding.token);
    const checked = await writer.once(idempotencyKey, command);
    const released = wasLockHeld(checked);
    if (released) await this.#release(holding, writer);
    return { released, isReplay: checked.isReplay === true };
  }

  async #release(holding: LockToken, writer: LockWriter): Promise<boolean> {
    await this.#deps.readBarrier.waitForReadIndex(writer.deadline());
    const held = this.#find(holding, writer);
    if (held === null) return false;
    return (
      (await writer.guarded(compareSameCreateRevision(held), deleteLockKey(held.key))) !== null
    );
  }

  async state(name: string, call: Call): Promise<LockState> {
    await this.#deps.readBarrier.waitLinearizable(call);
    await waitForFirstSlice(this.#deps.scheduler, call);
    new LockWriter(this.#deps, call).authorizeRead(name);
    const { count } = this.#queue(name);
    const prefix = lockPrefix(name);
    const holder = this.queues.holderAt(prefix);
    const heldSince = holder && findHeldSince(this.#deps.store, prefix, holder).revision;
    return this.#stateOf({ holder, heldSince, count });
  }

  /** Lists held locks, starting at the key `from`, or at the first lock if it is null. */
  async list(from: Key | null, limit: number, call: Call): Promise<LockList> {
    await this.#deps.readBarrier.waitLinearizable(call);
    await waitForFirstSlice(
      this.#deps.scheduler,
      call,
      workingMemoryBytes(limit * LISTED_LOCK_BYTES),
    );
    // Authorize from the cursor: a forged cursor before the lock prefix would reveal other keys.
    const key = from ?? ALL_LOCKS.key;
    this.#deps.permissions.authorize(call, { ...ALL_LOCKS, key, right: "read" });
    const { queues, next } = listLocksFrom(this.#deps.store, from, limit);
    const locks = queues.map((queue) => ({ name: queue.name, ...this.#stateOf(queue) }));
    return { locks, next };
  }

  #stateOf({ holder, heldSince, count }: Omit<ListedQueue, "name">): LockState {
    if (holder === null) return { holder, waiting: count };
    const since = heldSince === null ? null : this.#deps.store.times.timeOf(heldSince);
    return { holder: { ...lockOf(holder), ...(since !== null && { since }) }, waiting: count - 1 };
  }

  /** A result of null is valid only if this node has caught up. */
  #find({ name, token }: LockToken, writer: LockWriter): KeyValue | null {
    writer.authorizeRead(name);
    const { oldest } = this.#queue(name);
    return oldest?.createRevision === token ? oldest : null;
  }

  /** Throws OVERLOADED if the queue is full, unless this owner is in it. */
  #checkQueue({ name, owner }: LockRequest): void {
    const isQueued = this.queues.has(lockKey(name, owner));
    if (this.#queue(name).count >= QUEUE_MAX && !isQueued) throw tooManyWaiters(name);
  }

  /** Throws OVERLOADED if the queue is too long to be read. */
  #queue(name: string): LockQueue {
    const queue = this.queues.at(lockPrefix(name));
    if (queue === null) throw tooManyKeys(name);
    return queue;
  }
}

/** Moves a long wait to the long-lived memory budget, so that it does not block other requests. */
function keepWaiter({ scope }: Call): void {
  if (scope?.keep(WAITER_BYTES + scope.reservedBytes) === null) {
    throw new ServiceError("OVERLOADED", "this node has too many waiting requests");
  }
  scope?.release();
}

function lockOf(entry: KeyValue): HeldLock {
  return { key: entry.key, token: entry.createRevision, owner: lockOwnerOf(entry) };
}

/** Tokens are not reused, so a lost lock is never held with the same token again. */
function notHeld(name: string): ServiceError {
  const text = `the lock "${name}" is not held with this token`;
  return new ServiceError("LOCK_HELD", text, { retryable: false });
}
