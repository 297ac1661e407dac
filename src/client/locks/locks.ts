/**
 * Locks that are renewed in the background.
 *
 * If a lock cannot be renewed, its signal aborts before another client gets the lock. Requests that
 * the holder has sent may still arrive later: only writes that compare the token are safe.
 *
 * The client also tries to release a lost lock, because the cluster may still regard the lock as
 * held. During an outage, that attempt can delay the `LOCK_LOST` error of `withLock` by up to
 * `timeoutMs` after the callback has ended.
 */
import { optional, validateOptions, validateTimeout } from "../arguments.ts";
import { type InternalCallOptions, inLane, type OwnConnection } from "../transport/call.ts";
import type { Caller, CallOptions } from "../transport/caller.ts";
import { evenIfClosed } from "./cleanup.ts";
import { now, sleepUntil } from "../clock.ts";
import { QuorateError } from "../error.ts";
import { OPTIONS } from "../known-fields.ts";
import { LinkedController } from "../linked-controller.ts";
import { listPaginated } from "../lists.ts";
import { newKeyHeader } from "../transport/idempotency-key.ts";
import { keepRenewed, type Lifetime, guaranteedValidUntil } from "./renewal.ts";
import { keyPath, buildQueryString } from "../values.ts";

export interface LockOptions {
  /** A label of up to 200 characters that others see. Equal labels do not make a lock reentrant. */
  readonly owner?: string | undefined;
  /** The time in milliseconds after which a dead holder's lock expires. Default: 10 seconds. */
  readonly ttlMs?: number | undefined;
  /**
   * How long to wait for the lock, in milliseconds or `Infinity`. Default: 0, which does not wait.
   */
  readonly waitMs?: number | undefined;
  /** Aborts the wait, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** A transaction comparison that succeeds only while the lock is held. */
export interface Guard {
  readonly key: string;
  readonly createRevision: number;
}

export interface LockJson {
  readonly token: number;
  readonly owner: string;
  readonly key: string;
}

/** A lock that has a holder or a waiter. */
export interface LockState {
  readonly name: string;
  /** The holder, or null if no waiter has acquired the lock yet. */
  readonly holder: {
    readonly owner: string;
    readonly token: number;
    /** When the lock was acquired, in RFC 3339. Omitted if that revision is compacted. */
    readonly since?: string;
  } | null;
  /** The number of waiting clients. */
  readonly waiting: number;
}

/** Iterates over all locks that have a holder or a waiter. Pages are fetched on demand. */
export function listLocks(
  caller: Caller,
  options: CallOptions,
): AsyncGenerator<LockState, void, void> {
  const read = ({ name, holder, waiting }: LockState) => {
    if (holder === null) return { name, holder, waiting };
    const { owner, token, since } = holder;
    return { name, holder: { owner, token, ...(since !== undefined && { since }) }, waiting };
  };
  return listPaginated(caller, { path: "/v1/locks", read }, options);
}

interface HeldLock {
  readonly name: string;
  readonly held: LockJson;
  readonly lifetime: Lifetime;
  /** The connection that has acquired the lock. The lock releases it. */
  readonly ownConnection: OwnConnection | undefined;
}

/** A lock that is held, and renewed until it is released. */
export class Lock {
  readonly name: string;
  /** The fencing token, which is greater than that of any earlier holder. */
  readonly token: number;
  /** Add this comparison to every transaction that the lock protects. */
  readonly guard: Guard;
  /** Aborted when the lock may be lost, with a QuorateError LOCK_LOST as its reason. */
  readonly signal: AbortSignal;
  readonly #caller: Caller;
  readonly #ownConnection: OwnConnection | undefined;
  readonly #lost = new AbortController();
  /** Aborted when the lock is released or lost. */
  readonly #ended = new LinkedController(this.#lost.signal);
  /** Stops the warning for a client that is closed while it holds the lock. */
  readonly #cancelWarning: () => void;
  /** The time until which the lock is guaranteed to be held, by `now()`. */
  #validUntil: number;
  #isReleased = false;

  constructor(caller: Caller, { name, held, lifetime, ownConnection }: HeldLock) {
    this.name = name;
    this.token = held.token;
    this.guard = { key: held.key, createRevision: held.token };
    this.#caller = caller;
    this.#ownConnection = ownConnection;
    this.signal = this.#lost.signal;
    this.#validUntil = guaranteedValidUntil(lifetime);
    this.#cancelWarning = warnOnClose(caller, name);
    void this.#keepRenewing(lifetime);
  }

  /**
   * The time in milliseconds until the lock can expire, unless it is renewed. It does not reflect a
   * release, or the deletion of the lock's key.
   */
  get remainingMs(): number {
    return Math.max(0, this.#validUntil - now());
  }

  /**
   * Throws LOCK_LOST if the lock may be lost by now. `signal` comes late if the event loop is
   * blocked or the process was stopped: call this before and after each important step.
   */
  throwIfLost(): void {
    if (now() >= this.#validUntil) this.#markLost(undefined);
    this.signal.throwIfAborted();
  }

  /**
   * Releases the lock, also if the client is closed, and retries until the timeout. If this rejects
   * with QuorateError, the lock expires by its TTL. After `signal` has reported the loss of the
   * lock, such a failure is ignored.
   */
  async release(options: CallOptions = {}): Promise<void> {
    const { signal } = validateOptions(options, OPTIONS.call);
    const inItsLane = inLane("releases", { signal, ownConnection: this.#ownConnection });
    const timeoutMs = optional(validateTimeout, "timeoutMs", options.timeoutMs);
    if (this.#isReleased) return;
    this.#ended.abort();
    const path = `${keyPath("locks", this.name)}${buildQueryString({ token: this.token })}`;
    const call = { kind: "release", method: "DELETE", path } as const;
    try {
      // A lost lock is released too: no time passes for the cluster while it is down.
      await evenIfClosed(this.#caller, timeoutMs ?? this.#caller.timeoutMs, (caller, leftMs) =>
        caller.call(call, { ...inItsLane, timeoutMs: leftMs }),
      );
      this.#isReleased = true;
    } catch (error) {
      if (!(error instanceof QuorateError) || !this.signal.aborted) throw error;
    } finally {
      this.#cancelWarning();
    }
  }

  /** Like `release`, but a QuorateError causes only a process warning. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.release();
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const text = `the lock "${this.name}" could not be released, so others wait until it expires`;
      warn(`${text}: ${error.message}`);
    }
  }

  /** Renews the lock until it is released, and aborts `signal` if it may have been lost. */
  async #keepRenewing(lifetime: Lifetime): Promise<void> {
    const { name, token } = this;
    const { ttlMs } = lifetime;
    const ownConnection = this.#ownConnection;
    try {
      await keepRenewed(lifetime, {
        renew: (options) =>
          renewLock(this.#caller, { name, token, ttlMs }, { ...options, ownConnection }),
        onRenewed: (startedAt) => {
          this.#validUntil = guaranteedValidUntil({ ttlMs, startedAt });
        },
        signal: this.#ended.signal,
        closed: this.#caller.closed,
      });
    } catch (error) {
      if (this.#caller.closed.aborted) {
        // The lock is valid for the rest of its TTL, so the work under it may still finish.
        await sleepUntil(this.#validUntil, this.#ended.signal, { ref: false });
      }
      this.#markLost(error);
    } finally {
      ownConnection?.release();
    }
  }

  /** Aborts `signal`, unless the lock was already released. */
  #markLost(cause: unknown): void {
    if (this.#ended.signal.aborted) return;
    this.#cancelWarning();
    this.#lost.abort(lockLost(this.name, cause));
  }
}

/** Closing cannot release the lock, because its work may still run. Returns a cancel function. */
function warnOnClose(caller: Caller, name: string): () => void {
  const closing = new LinkedController(caller.closed);
  closing.signal.addEventListener("abort", () => {
    const text = `the client was closed while it held the lock "${name}"`;
    warn(`${text}: others wait until it is released or expires`);
  });
  return () => closing.unlink();
}

function warn(text: string): void {
  process.emitWarning(text, "QuorateWarning");
}

/** Holds the lock while `work` runs, and rejects if it may have been lost meanwhile. */
export async function withLock<T>(lock: Lock, work: (lock: Lock) => Promise<T> | T): Promise<T> {
  try {
    const result = await work(lock);
    lock.throwIfLost();
    return result;
  } finally {
    await lock[Symbol.asyncDispose]();
  }
}

/** The prefix of the keys of all clients that hold the lock or wait for it. */
export function lockQueuePrefix(name: string): string {
  return `locks/${encodeURIComponent(name)}/`;
}

/** Strips the UUID suffix that makes each owner unique. */
export function stripOwnerSuffix(unique: string): string {
  return unique.replace(/ [\da-f-]{36}$/, "");
}

export function renewLock(
  caller: Caller,
  { name, token, ttlMs }: { readonly name: string; readonly token: number; readonly ttlMs: number },
  options: InternalCallOptions,
): Promise<unknown> {
  const json = { token, ttl: ttlMs / 1_000 };
  const path = keyPath("locks", name);
  const call = { kind: "idempotent", method: "PUT", path, json, headers: newKeyHeader() } as const;
  return caller.call(call, inLane("renewals", options));
}

export function lockLost(name: string, cause: unknown): QuorateError {
  const facts = { code: "LOCK_LOST", outcome: "unknown", retryable: false } as const;
  return new QuorateError(`the lock "${name}" may be lost: it was not renewed`, {
    ...facts,
    cause,
  });
}
