/**
 * One request for a lock: it enters the queue, waits, and then claims the lock or leaves.
 *
 * Requests with the same owner share one key, even across nodes. Each request puts the key when it
 * enters, so the mod revision shows whether a later request has arrived.
 */
import type { LeaseChoice } from "../../core/kv/commands/operation.ts";
import type { KvResult } from "../../core/kv/commands/result.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Call } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { LagMonitor } from "../lag/lag-monitor.ts";
import { behindError, needsSignIn } from "../refusals.ts";
import {
  keyCompare,
  enqueueCommand,
  lockKey,
  type LockRequest,
  lockOwnerOf,
  lockPrefix,
  putLockKey,
  deleteLockKey,
} from "./layout.ts";
import type { LockWriter } from "./lock-writer.ts";
import type { LockQueues } from "./queues.ts";
import type { WaiterLeases } from "./waiter-leases.ts";

export interface AcquisitionDeps {
  readonly store: Pick<KvStore, "get" | "clusterTime">;
  readonly clock: Clock;
  readonly lag: Pick<LagMonitor, "whenReached">;
  readonly queues: LockQueues;
  readonly leases: WaiterLeases;
  readonly writer: LockWriter;
  /** Whether this node is stopping. */
  readonly isClosed: () => boolean;
}

export interface Acquired {
  readonly held: KeyValue;
  /** Whether this is the result of an earlier request with the same idempotency key. */
  readonly isReplay: boolean;
}

export class Acquisition {
  readonly #deps: AcquisitionDeps;
  readonly #request: LockRequest;
  readonly #call: Call;
  readonly #key: Key;
  readonly #prefix: Key;
  /** Whether this request created or took over the queue key, and so may delete it. */
  #ownsKey = false;
  /** Whether it is certain that no earlier request has acquired the lock with this key. */
  #isUnused = false;
  /**
   * The mod revision from this request's put. If the key's differs, another request of the same
   * owner has put it since.
   */
  #revision = 0;
  /** When the key's lease is due for renewal, or null if the lease is new. */
  #renewAt: Millis | null = null;

  constructor(deps: AcquisitionDeps, wanted: LockRequest, call: Call) {
    this.#deps = deps;
    this.#request = wanted;
    this.#call = call;
    this.#key = lockKey(wanted.name, wanted.owner);
    this.#prefix = lockPrefix(wanted.name);
  }

  async run(): Promise<Acquired> {
    const isRepeated = await this.#enterFirst();
    const enteredAt = this.#revision;
    try {
      const held = await this.#waitInQueue();
      return { held, isReplay: isRepeated && held.createRevision < enteredAt };
    } catch (error) {
      throw withUnknownOutcome(error);
    }
  }

  /**
   * Enters the queue, and returns whether the idempotency key was used before. A retry enqueues
   * again as a new request of the same owner, because the original key may have been deleted.
   */
  async #enterFirst(): Promise<boolean> {
    const { idempotencyKey } = this.#call;
    if (idempotencyKey === null) {
      await this.#enter();
      return false;
    }
    // A retry must produce the same command on every node and release. This TTL is shortened later.
    const { owner, ttlMs, waitMs } = this.#request;
    const command = enqueueCommand(this.#key, owner, ttlMs + waitMs);
    const result = await this.#deps.writer.once(idempotencyKey, command);
    if (result.isReplay === true) await this.#enter();
    else this.#onEntered(result);
    return result.isReplay === true;
  }

  async #enter(): Promise<void> {
    const { writer, leases } = this.#deps;
    const { owner, ttlMs, waitMs } = this.#request;
    const keyTtlMs = waitMs === 0 ? ttlMs : leases.ttlMs(ttlMs);
    this.#onEntered(await writer.write(enqueueCommand(this.#key, owner, keyTtlMs)));
  }

  #onEntered(result: KvResult): void {
    const isNew = result.ok && result.txn?.succeeded === true;
    this.#ownsKey = isNew;
    this.#isUnused = isNew;
    this.#revision = result.revision;
    // The lease of an existing key may be about to expire.
    this.#renewAt = isNew ? null : this.#deps.clock.now();
  }

  async #waitInQueue(): Promise<KeyValue> {
    const { clock, store, queues, isClosed } = this.#deps;
    const { waitMs, keepsPlace = false } = this.#request;
    const until = (clock.now() + waitMs) as Millis;
    for (;;) {
      const refusal = this.#deps.writer.waitRefusal(this.#request.name);
      if (refusal !== null) await this.#signInAgain(refusal);
      const queue = queues.at(this.#prefix);
      const own = store.get(this.#key);
      if (this.#call.scope?.isClosed === true || queue === null) return this.#giveUp();
      if (own !== null && queue.oldest?.key === own.key) {
        if (await this.#claim(own)) return own;
        continue;
      }
      if (own?.modRevision === this.#revision) {
        // The key has never been the oldest, so no request has acquired the lock with it.
        this.#isUnused = true;
        this.#ownsKey ||= keepsPlace;
      }
      // With `keepsPlace`, a client cancels by deleting its key, so the key must not be recreated.
      if (isClosed() || (own === null && keepsPlace)) return this.#giveUp();
      if (clock.now() >= until) return keepsPlace ? this.#refuse() : this.#giveUp();
      // The key has expired during the wait, so the request goes to the end of the queue.
      if (own === null) await this.#enter();
      else await this.#keepWaiting(own, until);
    }
  }

  /** Rejects unless the request's credentials let it continue. */
  async #signInAgain(refusal: ServiceError): Promise<void> {
    const { signIn, name } = this.#request;
    if (signIn === undefined || !needsSignIn(refusal.code)) throw refusal;
    this.#deps.writer.actAs(await signIn());
    this.#deps.writer.authorizeRead(name);
  }

  /** Keeps the key alive until the request has to check the queue again. */
  async #keepWaiting(own: KeyValue, until: Millis): Promise<void> {
    const { clock, leases } = this.#deps;
    const lease = leases.of(own);
    if (lease === null) return this.#waitForWakeup(until);
    const ttlMs = leases.ttlMs(this.#request.ttlMs);
    if (lease.ttlMs > ttlMs && this.#mayShorten(own)) return this.#replaceLease(own, ttlMs);
    this.#renewAt ??= (clock.now() + leases.intervalMs(lease)) as Millis;
    const stop = leases.keepAlive(lease, this.#renewAt);
    await this.#waitForWakeup(until).finally(() => (this.#renewAt = stop()));
  }

  async #replaceLease(own: KeyValue, ttlMs: number): Promise<void> {
    const revision = await this.#putIfUnchanged(own, { kind: "ttl", ttlMs });
    if (revision === null) return;
    this.#renewAt = null;
    if (own.modRevision === this.#revision) this.#revision = revision;
  }

  /**
   * Resolves when the key may be the oldest or deleted, at `until`, or if the client is gone.
   * Rejects if this node is behind. It would not see the key deleted, so it lets the key expire.
   */
  #waitForWakeup(until: Millis): Promise<void> {
    const { clock, queues, lag } = this.#deps;
    return new Promise((resolve, reject) => {
      const finish = () => {
        stopTimer();
        stopWaiting();
        stopMonitoring();
        stopListening?.();
        resolve();
      };
      const stopTimer = clock.after(Math.ceil(until - clock.now()), finish);
      const stopWaiting = queues.whenFirstInQueue(this.#prefix, this.#key, finish);
      const stopMonitoring = lag.whenReached("behind", () => {
        reject(behindError());
        finish();
      });
      const stopListening = this.#call.scope?.onClose(finish);
    });
  }

  /**
   * Claims the lock, now that the key is the oldest. The key gets the requested TTL, but never a
   * shorter one than another request was granted. Returns false if another request has put the key
   * in the meantime.
   */
  async #claim(own: KeyValue): Promise<boolean> {
    const { ttlMs, waitMs } = this.#request;
    const mayShorten = this.#mayShorten(own);
    const isLonger = !mayShorten && this.#leftMs(own) >= ttlMs;
    // After a wait, local state may be stale, so a write must confirm that the key still exists.
    const isFresh = waitMs === 0 && own.modRevision === this.#revision;
    const hasTtl = mayShorten || isLonger;
    if (isFresh && hasTtl && this.#deps.queues.holderAt(this.#prefix) !== null) return true;
    const lease: LeaseChoice = isLonger ? { kind: "keep" } : { kind: "ttl", ttlMs };
    return (await this.#putIfUnchanged(own, lease)) !== null;
  }

  /** Whether no other request relies on the key's TTL. */
  #mayShorten(own: KeyValue): boolean {
    return own.modRevision === this.#revision && this.#isUnused;
  }

  /** An upper bound on the key's remaining TTL. It is close, because a claim follows an entry. */
  #leftMs(own: KeyValue): number {
    const { leases, store } = this.#deps;
    const lease = leases.of(own);
    return lease === null ? Number.POSITIVE_INFINITY : lease.deadline - store.clusterTime;
  }

  /** Puts the key and returns the revision, or null if it was put since `own` was read. */
  #putIfUnchanged(own: KeyValue, lease: LeaseChoice): Promise<number | null> {
    const isSame = keyCompare(own.key, "modRevision", own.modRevision);
    return this.#deps.writer.guarded(isSame, putLockKey(own.key, this.#request.owner, lease));
  }

  /** Deletes the key, unless another request of this owner may hold the lock or wait with it. */
  async #giveUp(): Promise<never> {
    const { writer, isClosed } = this.#deps;
    if (this.#ownsKey) {
      const isSame = keyCompare(this.#key, "modRevision", this.#revision);
      await writer.guarded(isSame, deleteLockKey(this.#key));
    }
    if (isClosed()) throw new ServiceError("SHUTTING_DOWN", "this node is shutting down");
    this.#refuse();
  }

  #refuse(): never {
    const { writer, queues } = this.#deps;
    const { name } = this.#request;
    // The permission may have been revoked during the wait.
    writer.authorizeRead(name);
    const holder = queues.holderAt(this.#prefix);
    const details =
      holder === null ? {} : { owner: lockOwnerOf(holder), token: holder.createRevision };
    throw new ServiceError("LOCK_HELD", `the lock "${name}" is held by another owner`, { details });
  }
}

/** Marks an error's outcome as unknown, because the key stays queued and may still get the lock. */
function withUnknownOutcome(error: unknown): unknown {
  if (!(error instanceof ServiceError)) return error;
  if (error.code === "LOCK_HELD" || error.code === "SHUTTING_DOWN") return error;
  const isUnknown = error.outcome === "unknown";
  // Unlike other writes, a request for a lock is safe to repeat.
  const retryable = isUnknown || error.retryable || error.code === "MEMBER_REMOVED";
  const code = isUnknown ? error.code : "COMMIT_TIMEOUT";
  const text = `the request for the lock stays in its queue: ${error.message}`;
  return new ServiceError(code, text, { cause: error, retryable });
}
