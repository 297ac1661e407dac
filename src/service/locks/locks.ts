/**
 * Locks, which are made of keys only. Each client that wants a lock puts a key into the lock's
 * queue, with a time to live, and holds the lock while that key is the oldest one. So waiting is
 * fair, and a holder that has crashed loses the lock when its key expires. The create revision of
 * the key is a fencing token: each holder has a greater one than the holders before.
 */
import type { Once, PlainCommand } from "../../kv/commands/command.ts";
import type { Key } from "../../kv/mvcc/key.ts";
import type { Compare } from "../../kv/commands/compare.ts";
import type { LeaseChoice, Operation } from "../../kv/commands/operation.ts";
import { prefixRange } from "../../kv/mvcc/query.ts";
import type { Done, KvResult } from "../../kv/commands/result.ts";
import type { KvStore } from "../../kv/store.ts";
import type { KeyValue } from "../../kv/mvcc/version.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Actor, Permissions } from "../auth/permissions.ts";
import type { Call } from "../../request/call.ts";
import { ServiceError } from "../../request/errors.ts";
import type { Freshness } from "../../cluster/read-barrier.ts";
import {
  ALL_LOCKS,
  compareOf,
  entering,
  keyFor,
  type LockRequest,
  locksFrom,
  ownerIn,
  prefixOf,
  putOf,
  checkHeld,
  removalOf,
  QUEUE_MAX,
  sameEntry,
  wasHeld,
  tooManyKeys,
  tooManyWait,
} from "./layout.ts";
import { refusalError } from "../refusals.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import { workBytes } from "../../request/limits.ts";
import { takeTurn } from "../../request/slices.ts";
import type { Writer } from "../writes.ts";
import { type LockQueue, LockQueues, type LockQueuesDeps } from "./queues.ts";

export interface LocksDeps {
  readonly store: KvStore;
  readonly permissions: Permissions;
  readonly node: LockQueuesDeps["node"];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly writer: Pick<Writer, "propose">;
  readonly freshness: Freshness;
}

/** A lock that is held. */
export interface HeldLock {
  /** The holder's key. Transactions that need the lock compare its create revision. */
  readonly key: Key;
  /** The create revision of the key, greater than that of any earlier holder. */
  readonly token: number;
  readonly owner: string;
}

/** `isReplay`: this is the result of an earlier request with the same idempotency key. */
export interface TakenLock extends HeldLock {
  readonly isReplay: boolean;
}

export interface ReleasedLock {
  /** False: the lock was not held with this token. */
  readonly released: boolean;
  /** As in TakenLock. */
  readonly isReplay: boolean;
}

export interface LockState {
  readonly holder: HeldLock | null;
  /** The number of clients that wait for the lock. */
  readonly waiting: number;
}

export interface LockList {
  readonly locks: readonly (LockState & { readonly name: string })[];
  /** The first key of the next page; null: this page is the last. */
  readonly next: Key | null;
}

/** A lock as its holder names it. */
export interface LockToken {
  readonly name: string;
  readonly token: number;
}

/** By whose rights, and for how long, a request writes. */
interface Terms extends Actor {
  /** For each single write or read. The wait for the lock does not count. */
  readonly timeoutMs: number;
}

type Acquisition = LockRequest & Terms;

/** The key of a request in the lock's queue. */
interface Entry {
  readonly key: Key;
  /** This request has created the key, so it may delete it. */
  readonly isOwn: boolean;
  /** No earlier request has got the lock with this key. */
  readonly isUnused: boolean;
  /** The mod revision of the key, until another request of the same owner puts it. */
  readonly revision: number;
}

/** The size of a lock in a list, if it has long names. */
const LISTED_LOCK_BYTES = 2 * 1024;
/** The memory of a request that waits, besides a large body. */
const WAITER_BYTES = 2 * 1024;

/** Promises reject with a ServiceError. */
export class Locks {
  /** Shared with the locks and elections of etcd. */
  readonly queues: LockQueues;
  readonly #deps: LocksDeps;
  #isClosed = false;

  constructor(deps: LocksDeps) {
    this.#deps = deps;
    this.queues = new LockQueues(deps);
  }

  /**
   * Takes the lock, or waits for it. Rejects with OVERLOADED if too many clients wait, and with
   * LOCK_HELD when the wait is over or the client has disconnected. Then the key of this request is
   * deleted, unless another request of the same owner uses it.
   */
  async acquire(request: LockRequest, call: Call): Promise<TakenLock> {
    await this.#deps.freshness.admit(call);
    this.#mustRead(request.name, call);
    const key = keyFor(request.name, request.owner);
    this.#checkQueue(key, request);
    if (request.waitMs > 0) keepWaiter(call);
    const wanted = { ...request, ...this.#termsOf(call) };
    const { entry, isRepeated } = await this.#enterFirst(key, wanted, call.idempotencyKey);
    try {
      const held = await this.#waitInQueue(entry, wanted, call);
      return { ...held, isReplay: isRepeated && held.token < entry.revision };
    } catch (error) {
      throw afterEntering(error);
    }
  }

  /** Ends all waits, as the node stops: keys that nobody waits for would hold up the others. */
  close(): void {
    this.#isClosed = true;
    this.queues.wakeAll();
  }

  async #waitInQueue(first: Entry, wanted: Acquisition, call: Call): Promise<HeldLock> {
    const { clock } = this.#deps;
    const { key } = first;
    const until = (clock.now() + wanted.waitMs) as Millis;
    let entry = first;
    for (;;) {
      const queue = this.#queueNow(wanted.name);
      const own = this.#deps.store.get(key);
      if (call.scope?.isClosed === true || queue === null) return this.#giveUp(entry, wanted);
      if (own !== null && queue.oldest?.key === key) {
        const held = await this.#hold(own, entry, wanted);
        if (held !== null) return held;
        continue;
      }
      if (this.#isClosed) return this.#giveUp(entry, wanted);
      // The key has never been the oldest, so no request has got the lock with it.
      if (own?.modRevision === entry.revision) entry = { ...entry, isUnused: true };
      // The key has expired during the wait, so the request goes to the end of the queue.
      if (own === null) entry = await this.#enter(key, wanted);
      else if (!entry.isOwn && this.#leftMs(own) < until - clock.now()) {
        const ttlMs = Math.ceil(until - clock.now()) + wanted.ttlMs;
        await this.#putSince(own, { kind: "ttl", ttlMs }, wanted);
      } else if (!(await this.#hasTurn({ name: wanted.name, key }, until, call)))
        return this.#giveUp(entry, wanted);
    }
  }

  /** Renews the lock. Rejects with LOCK_HELD if it is not held with this token. */
  async renew(holding: LockToken, ttlMs: number, call: Call): Promise<HeldLock> {
    await this.#deps.freshness.admit(call);
    const terms = this.#termsOf(call);
    const held = await this.#find(holding, terms);
    if (held === null) throw notHeld(holding.name);
    const put = putOf(held.key, held.value, { kind: "ttl", ttlMs });
    if (await this.#guarded(sameEntry(held), put, terms)) return lockOf(held);
    throw notHeld(holding.name);
  }

  /**
   * Releases the lock. With an idempotency key, the stored result says whether the lock was held,
   * and a repeated request releases it if the first one did not get so far.
   */
  async release(holding: LockToken, call: Call): Promise<ReleasedLock> {
    await this.#deps.freshness.admit(call);
    const { idempotencyKey } = call;
    const terms = this.#termsOf(call);
    if (idempotencyKey === null) {
      return { released: await this.#release(holding, terms), isReplay: false };
    }
    const command = checkHeld(holding.name, holding.token);
    const checked = await this.#once(idempotencyKey, command, terms);
    const released = wasHeld(checked);
    if (released) await this.#release(holding, terms);
    return { released, isReplay: checked.isReplay === true };
  }

  async #release(holding: LockToken, terms: Terms): Promise<boolean> {
    const held = await this.#find(holding, terms);
    if (held === null) return false;
    return this.#guarded(sameEntry(held), removalOf(held.key), terms);
  }

  async state(name: string, call: Call): Promise<LockState> {
    await this.#deps.freshness.catchUp(call);
    await takeTurn(this.#deps.scheduler, call);
    this.#mustRead(name, call);
    return stateOf(this.#queue(name));
  }

  /** Lists locks that are held, from a key on; null: from the first. */
  async list(from: Key | null, limit: number, call: Call): Promise<LockList> {
    await this.#deps.freshness.catchUp(call);
    await takeTurn(this.#deps.scheduler, call, workBytes(limit * LISTED_LOCK_BYTES));
    // A client can make up a place before all locks, and would learn which keys are there.
    const key = from ?? ALL_LOCKS.key;
    this.#deps.permissions.authorize(call, { ...ALL_LOCKS, key, right: "read" });
    const { queues, next } = locksFrom(this.#deps.store, from, limit);
    return { locks: queues.map(({ name, ...queue }) => ({ name, ...stateOf(queue) })), next };
  }

  /**
   * Enters the queue, with the request's idempotency key if it has one. A repeated request enters
   * again, as a further request of the same owner, because the first key may be gone.
   */
  async #enterFirst(
    key: Key,
    wanted: Acquisition,
    idempotencyKey: string | null,
  ): Promise<{ entry: Entry; isRepeated: boolean }> {
    const enter = () => this.#enter(key, wanted);
    if (idempotencyKey === null) return { entry: await enter(), isRepeated: false };
    const result = await this.#once(idempotencyKey, entering(key, wanted), wanted);
    if (result.isReplay === true) return { entry: await enter(), isRepeated: true };
    return { entry: entryIn(key, result), isRepeated: false };
  }

  async #enter(key: Key, wanted: Acquisition): Promise<Entry> {
    return entryIn(key, await this.#write(entering(key, wanted), wanted));
  }

  /**
   * Takes the lock, as the key is the oldest. The key now gets the time to live that the request
   * wants, but never a shorter one than another request was promised. Null: another request has put
   * the key in between, so try again.
   */
  async #hold(own: KeyValue, entry: Entry, wanted: Acquisition): Promise<HeldLock | null> {
    const isLast = own.modRevision === entry.revision;
    const mayShorten = isLast && entry.isUnused;
    const isLonger = !mayShorten && this.#leftMs(own) >= wanted.ttlMs;
    // After a wait this node's state may be old: only a write proves that the key still exists.
    if (wanted.waitMs === 0 && isLast && (mayShorten || isLonger)) return lockOf(own);
    const lease: LeaseChoice = isLonger ? { kind: "keep" } : { kind: "ttl", ttlMs: wanted.ttlMs };
    return (await this.#putSince(own, lease, wanted)) ? lockOf(own) : null;
  }

  /** Puts the key again, unless another request has put it since it was read. */
  #putSince(own: KeyValue, lease: LeaseChoice, wanted: Acquisition): Promise<boolean> {
    const put = putOf(own.key, wanted.owner, lease);
    const isSame = compareOf(own.key, "modRevision", own.modRevision);
    return this.#guarded(isSame, put, wanted);
  }

  /** The key's remaining time to live, at most: cluster time may be ahead of the last entry. */
  #leftMs({ lease }: KeyValue): number {
    const { store } = this.#deps;
    const found = lease === undefined ? null : store.leases.any(lease);
    return found === null ? Number.POSITIVE_INFINITY : found.deadline - store.clusterTime;
  }

  /** Deletes the key, unless an earlier request of this owner may hold the lock with it. */
  async #giveUp(entry: Entry, wanted: Acquisition): Promise<never> {
    const { name } = wanted;
    if (entry.isOwn) {
      const isSame = compareOf(entry.key, "modRevision", entry.revision);
      await this.#guarded(isSame, removalOf(entry.key), wanted);
    }
    if (this.#isClosed) throw new ServiceError("SHUTTING_DOWN", "this node is shutting down");
    // The right may have been taken during the wait.
    this.#mustRead(name, wanted);
    const holder = this.#queueNow(name)?.oldest ?? null;
    const details = holder === null ? {} : { owner: ownerIn(holder), token: holder.createRevision };
    throw new ServiceError("LOCK_HELD", `the lock "${name}" is held by another owner`, { details });
  }

  /**
   * Resolves to true when the key may be the oldest; false: the time is over or the client gone.
   */
  #hasTurn(
    { name, key }: { readonly name: string; readonly key: Key },
    until: Millis,
    { scope }: Call,
  ): Promise<boolean> {
    const { clock } = this.#deps;
    const leftMs = until - clock.now();
    if (leftMs <= 0) return Promise.resolve(false);
    return new Promise((resolve) => {
      const finish = (hasTurn: boolean) => {
        stopTimer();
        stopWaiting();
        stopListening?.();
        resolve(hasTurn);
      };
      const stopTimer = clock.after(leftMs, () => finish(false));
      const stopWaiting = this.queues.whenTurn(prefixOf(name), key, () => finish(true));
      const stopListening = scope?.onClose(() => finish(false));
    });
  }

  async #find({ name, token }: LockToken, terms: Terms): Promise<KeyValue | null> {
    await this.#deps.freshness.caughtUp(this.#deadline(terms));
    this.#mustRead(name, terms);
    const { oldest } = this.#queue(name);
    return oldest?.createRevision === token ? oldest : null;
  }

  /** Does the operation if the comparison holds. Resolves to whether it did. */
  async #guarded(compare: Compare, operation: Operation, terms: Terms): Promise<boolean> {
    const txn = { type: "txn", compares: [compare], success: [operation], failure: [] } as const;
    const result = await this.#write(txn, terms);
    return result.ok && result.txn?.succeeded === true;
  }

  /** Applies the command, unless one with this idempotency key was applied before. */
  async #once(key: string, command: PlainCommand, terms: Terms): Promise<Done> {
    const result = await this.#write({ type: "once", key, command }, terms);
    if (result.ok) return result;
    if (result.code !== "TXN_TOO_LARGE") throw refusalError(result);
    throw new ServiceError("OVERLOADED", "this lock has too many waiters to read");
  }

  #write(command: PlainCommand | Once, terms: Terms): Promise<KvResult> {
    return this.#deps.writer.propose(command, terms, this.#deadline(terms));
  }

  /** Who wants a lock learns who holds it. */
  #mustRead(name: string, actor: Actor): void {
    this.#deps.permissions.authorize(actor, { ...prefixRange(prefixOf(name)), right: "read" });
  }

  /** With the time that the call has left. */
  #termsOf({ author, client, deadline }: Call): Terms {
    return { author, client, timeoutMs: deadline - this.#deps.clock.now() };
  }

  #deadline({ timeoutMs }: Terms): Millis {
    return (this.#deps.clock.now() + timeoutMs) as Millis;
  }

  /** Throws OVERLOADED if the queue is full, unless this owner is in it. */
  #checkQueue(key: Key, { name }: LockRequest): void {
    if (this.#queue(name).count >= QUEUE_MAX && this.#deps.store.get(key) === null) {
      throw tooManyWait(name);
    }
  }

  /** Throws OVERLOADED if the queue is too long to be read. */
  #queue(name: string): LockQueue {
    const queue = this.#queueNow(name);
    if (queue === null) throw tooManyKeys(name);
    return queue;
  }

  #queueNow(name: string): LockQueue | null {
    return this.queues.at(prefixOf(name));
  }
}

/** A request that waits for long must not hold memory that others wait for. */
function keepWaiter({ scope }: Call): void {
  if (scope?.keep(WAITER_BYTES + scope.reservedBytes) === null) {
    throw new ServiceError("OVERLOADED", "this node has too many waiting requests");
  }
  scope?.settle();
}

function entryIn(key: Key, result: KvResult): Entry {
  const isOwn = result.ok && result.txn?.succeeded === true;
  return { key, isOwn, isUnused: isOwn, revision: result.revision };
}

function stateOf({ oldest, count }: LockQueue): LockState {
  return { holder: oldest === null ? null : lockOf(oldest), waiting: Math.max(0, count - 1) };
}

function lockOf(entry: KeyValue): HeldLock {
  return { key: entry.key, token: entry.createRevision, owner: ownerIn(entry) };
}

/** The key stays in the queue until it expires, and may get the lock before that. */
function afterEntering(error: unknown): unknown {
  if (!(error instanceof ServiceError)) return error;
  const isOver = error.code === "LOCK_HELD" || error.code === "SHUTTING_DOWN";
  if (isOver || error.outcome === "unknown") return error;
  const text = `the request for the lock stays in its queue: ${error.message}`;
  return new ServiceError("COMMIT_TIMEOUT", text, { cause: error });
}

function notHeld(name: string): ServiceError {
  return new ServiceError("LOCK_HELD", `the lock "${name}" is not held with this token`);
}
