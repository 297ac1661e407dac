/**
 * Locks that are renewed in the background.
 *
 * If a lock cannot be renewed, its signal aborts before another client gets the lock. Requests that
 * the holder has sent may still arrive later: only writes that compare the token are safe.
 */
import type { Caller, CallOptions } from "./caller.ts";
import { QuorateError } from "./error.ts";
import { listed } from "./lists.ts";
import { keepRenewed, type Lifetime, safeUntil } from "./renewal.ts";
import { TIMER_MAX_MS } from "./retries.ts";
import { pathOf, queryOf } from "./values.ts";

export interface LockOptions {
  /** Shown to others as the holder: 200 characters. Two locks with the same owner stay two. */
  readonly owner?: string | undefined;
  /** How long the lock outlives its holder, in milliseconds: 10 seconds by default. */
  readonly ttlMs?: number | undefined;
  /** How long to wait for it, in milliseconds, or `Infinity`. 0, the default: LOCK_HELD. */
  readonly waitMs?: number | undefined;
  /** Ends the waiting, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** A compare for transactions: it holds only while the lock is held. */
export interface Guard {
  readonly key: string;
  readonly createRevision: number;
}

/** How long a release may take when the lock is no longer needed; then its time to live ends it. */
export const RELEASE_MS = 2_000;

export interface LockJson {
  readonly token: number;
  readonly owner: string;
  readonly key: string;
}

/** A lock that is held or waited for. */
export interface LockState {
  readonly name: string;
  /** Null: no waiter has acquired it yet. */
  readonly holder: { readonly owner: string; readonly token: number } | null;
  /** How many clients wait for it. */
  readonly waiting: number;
}

/** All locks that are held or waited for. Each page is read when it is needed. */
export function listLocks(
  caller: Caller,
  options: CallOptions,
): AsyncGenerator<LockState, void, void> {
  const read = ({ name, holder, waiting }: LockState) => {
    const known = holder === null ? null : { owner: holder.owner, token: holder.token };
    return { name, holder: known, waiting };
  };
  return listed(caller, { path: "/v1/locks", read }, options);
}

interface HeldLock {
  readonly name: string;
  readonly held: LockJson;
  readonly lifetime: Lifetime;
}

/** A lock that is held, and renewed until it is released. */
export class Lock {
  readonly name: string;
  /** Greater than that of any earlier holder. */
  readonly token: number;
  /** Compare this in every transaction that the lock protects. */
  readonly guard: Guard;
  /** Aborted when the lock may be lost, with a QuorateError LOCK_LOST as its reason. */
  readonly signal: AbortSignal;
  readonly #caller: Caller;
  readonly #released = new AbortController();
  readonly #lost = new AbortController();
  /** Until when it is certainly held, by `performance.now()`. */
  #until: number;

  constructor(caller: Caller, { name, held, lifetime }: HeldLock) {
    this.name = name;
    this.token = held.token;
    this.guard = { key: held.key, createRevision: held.token };
    this.#caller = caller;
    this.signal = this.#lost.signal;
    this.#until = safeUntil(lifetime);
    void this.#keep(lifetime);
  }

  /**
   * Throws LOCK_LOST if the lock may be lost by now. `signal` comes late if the event loop is
   * blocked or the process was stopped: call this before and after each important step.
   */
  throwIfLost(): void {
    if (performance.now() >= this.#until) this.#lose(undefined);
    this.signal.throwIfAborted();
  }

  /** Releases the lock. If this rejects with QuorateError, its time to live ends it. */
  async release(options: CallOptions = {}): Promise<void> {
    this.#released.abort();
    const path = `${pathOf("locks", this.name)}${queryOf({ token: this.token })}`;
    await this.#caller.call({ kind: "idempotent", method: "DELETE", path }, options);
  }

  /** As `release`, but without an error: if no node answers, the time to live ends the lock. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.release({ timeoutMs: RELEASE_MS });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
  }

  /** Renews it until it is released, and aborts `signal` when it may be lost. */
  async #keep(lifetime: Lifetime): Promise<void> {
    const { name, token } = this;
    const { ttlMs } = lifetime;
    // A timer of its own: a renewal that hangs must not delay the signal.
    const watch = () => {
      const leftMs = this.#until - performance.now();
      if (leftMs <= 0) this.#lose(undefined);
      else timer = setTimeout(watch, Math.min(leftMs, TIMER_MAX_MS));
    };
    let timer: NodeJS.Timeout | undefined;
    watch();
    try {
      await keepRenewed(lifetime, {
        renew: (options) => renewLock(this.#caller, { name, token, ttlMs }, options),
        onRenewed: (startedAt) => {
          this.#until = safeUntil({ ttlMs, startedAt });
        },
        signal: AbortSignal.any([this.#released.signal, this.signal]),
      });
    } catch (error) {
      this.#lose(error);
    } finally {
      clearTimeout(timer);
    }
  }

  /** A lock that was released cannot be lost. */
  #lose(cause: unknown): void {
    if (!this.#released.signal.aborted) this.#lost.abort(lockLost(this.name, cause));
  }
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

/** Returns the token of the lock's holder, or null if it has none. */
export async function holderToken(
  caller: Caller,
  name: string,
  options: CallOptions,
): Promise<number | null> {
  const call = { kind: "read", method: "GET", path: pathOf("locks", name) } as const;
  const { holder } = await caller.call<LockState>(call, options);
  return holder?.token ?? null;
}

/** The prefix of the keys of all clients that hold the lock or wait for it. */
export function queueOf(name: string): string {
  return `locks/${encodeURIComponent(name)}/`;
}

/** The owner that a client was given, without what makes each request unique. */
export function ownerOf(unique: string): string {
  return unique.replace(/ [\da-f-]{36}$/, "");
}

export function renewLock(
  caller: Caller,
  { name, token, ttlMs }: { readonly name: string; readonly token: number; readonly ttlMs: number },
  options: CallOptions,
): Promise<unknown> {
  const json = { token, ttl: ttlMs / 1_000 };
  const path = pathOf("locks", name);
  return caller.call({ kind: "idempotent", method: "PUT", path, json }, options);
}

function lockLost(name: string, cause: unknown): QuorateError {
  const facts = { code: "LOCK_LOST", outcome: "unknown", retryable: false } as const;
  return new QuorateError(`the lock "${name}" may be lost: it was not renewed`, {
    ...facts,
    cause,
  });
}
