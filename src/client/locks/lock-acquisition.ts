/**
 * Acquires a lock. A long wait is split into short requests that keep their position in the queue.
 * If the client's machine fails, its requests stop, and its queue entry soon expires.
 */
import { randomUUID } from "node:crypto";
import {
  durationToSeconds,
  optional,
  ttlToSeconds,
  validateKey,
  validateOptions,
  validateString,
} from "../arguments.ts";
import { inLane, type OwnConnection } from "../transport/call.ts";
import type { Caller, CallOptions } from "../transport/caller.ts";
import { evenIfClosed } from "./cleanup.ts";
import { now } from "../clock.ts";
import { isTransient, QuorateError } from "../error.ts";
import { OPTIONS } from "../known-fields.ts";
import { Lock, type LockJson, type LockOptions, lockQueuePrefix, renewLock } from "./locks.ts";
import { nextRenewalTime } from "./renewal.ts";
import { backoffMs, pauseWhileOpen } from "../transport/retries.ts";
import { runTxn } from "../txn.ts";
import { keyPath } from "../values.ts";

const TTL_DEFAULT_MS = 10_000;
/** The wait of one request as a fraction of the TTL, clamped to the bounds below. */
const ROUND_SHARE = 1 / 2;
const ROUND_MIN_MS = 500;
const ROUND_MAX_MS = 10_000;
/** The timeout for leaving the queue. It is short, as that request also continues after `close`. */
const LEAVE_TIMEOUT_MS = 2_000;
const KEEP_PLACE = { "quorate-keep-place": "true" };

/** Rejects with LOCK_HELD if the lock is still held after `waitMs`. */
export async function acquireLock(
  caller: Caller,
  name: string,
  options: LockOptions,
): Promise<Lock> {
  validateOptions(options, OPTIONS.lock);
  const { owner, ttlMs = TTL_DEFAULT_MS, waitMs = 0, signal } = options;
  validateKey("the name of a lock", name);
  ttlToSeconds("ttlMs", ttlMs);
  if (waitMs !== Number.POSITIVE_INFINITY) durationToSeconds("waitMs", waitMs);
  optional(validateString, "owner", owner);
  return new Acquisition(caller, { name, owner, ttlMs, waitMs, signal }).run();
}

interface LockRequest extends LockOptions {
  readonly name: string;
  readonly ttlMs: number;
  readonly waitMs: number;
}

class Acquisition {
  readonly #caller: Caller;
  readonly #options: LockRequest;
  readonly #startedAt = now();
  readonly #roundMs: number;
  readonly #ownConnection: OwnConnection | undefined;
  /** The unique owner of the next request. */
  #owner: string;
  /** Whether the lock queue may contain a key for `#owner`. */
  #mayHaveKey = false;
  /** The error of a request that may still be in flight. Its owner ID must not be reused. */
  #inDoubtError: QuorateError | null = null;

  constructor(caller: Caller, options: LockRequest) {
    this.#caller = caller;
    this.#options = options;
    this.#roundMs = Math.min(Math.max(options.ttlMs * ROUND_SHARE, ROUND_MIN_MS), ROUND_MAX_MS);
    this.#owner = uniqueOwner(options.owner);
    this.#ownConnection = caller.reserveConnection();
  }

  async run(): Promise<Lock> {
    try {
      return await this.#untilAcquired();
    } catch (error) {
      this.#ownConnection?.release();
      if (!this.#mayHaveKey) throw error;
      // A leftover key would block other clients. If the delete fails, the key expires by its TTL.
      const deleted = evenIfClosed(this.#caller, LEAVE_TIMEOUT_MS, (caller, timeoutMs) =>
        this.#deleteKey(caller, { timeoutMs }),
      ).catch(asQuorateError);
      if (error instanceof QuorateError && error.code === "LOCK_HELD") await deleted;
      throw error;
    }
  }

  async #untilAcquired(): Promise<Lock> {
    const { waitMs, signal } = this.#options;
    const waitUntil = this.#startedAt + waitMs;
    for (let failures = 0; ; ) {
      try {
        if (this.#inDoubtError !== null) await this.#replaceOwner(this.#inDoubtError);
        const leftMs = Math.max(0, waitUntil - now());
        return await this.#request(Math.min(waitMs, leftMs, this.#roundMs));
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        if (error.code === "LOCK_HELD" && this.#keepsPlace && now() < waitUntil) {
          failures = 0;
          continue;
        }
        const until = this.#caller.hasReachedNode ? waitUntil : this.#startedAt;
        if (!isTransient(error) || now() >= until + this.#caller.timeoutMs) throw error;
        if (error.code !== "UNREACHABLE") this.#inDoubtError = error;
      }
      await pauseWhileOpen(backoffMs(++failures), this.#caller.closed, signal);
    }
  }

  get #keepsPlace(): boolean {
    return this.#options.waitMs > this.#roundMs;
  }

  async #request(waitMs: number): Promise<Lock> {
    const { name, ttlMs, signal } = this.#options;
    const json = { owner: this.#owner, ttl: ttlMs / 1_000, wait: waitMs / 1_000 };
    const headers = this.#keepsPlace ? KEEP_PLACE : {};
    const path = keyPath("locks", name);
    const call = { kind: "once", method: "POST", path, headers, json, waitMs } as const;
    const ownConnection = this.#ownConnection;
    const lane = this.#options.waitMs > 0 ? "unlimited" : "locking";
    const options = inLane(lane, { signal, ownConnection });
    let startedAt = now();
    const held = await this.#caller.call<LockJson>(call, options).catch((error: unknown) => {
      const code = error instanceof QuorateError ? error.code : null;
      this.#mayHaveKey ||= code === "LOCK_HELD" ? this.#keepsPlace : code !== "UNREACHABLE";
      throw error;
    });
    this.#mayHaveKey = true;
    if (now() >= nextRenewalTime({ ttlMs, startedAt })) {
      // After a wait, the client cannot know when the TTL started, so it renews the lock.
      startedAt = now();
      await renewLock(this.#caller, { name, token: held.token, ttlMs }, options);
    }
    return new Lock(this.#caller, { name, held, lifetime: { ttlMs, startedAt }, ownConnection });
  }

  /**
   * Switches to a new owner ID, because an in-flight request may still release the old owner's
   * lock. Deletes the old key first, so that the client does not queue behind its own key. Throws
   * `cause` if the delete fails.
   */
  async #replaceOwner(cause: QuorateError): Promise<void> {
    const { signal } = this.#options;
    const failure = await this.#deleteKey(this.#caller, { signal }).catch(asQuorateError);
    if (failure?.code === "CLOSED") throw failure;
    if (failure !== undefined && isTransient(failure)) throw cause;
    this.#owner = uniqueOwner(this.#options.owner);
    this.#mayHaveKey = false;
    this.#inDoubtError = null;
  }

  /** Deletes the queue key. Uses a txn, as the key may not fit in a URL. */
  async #deleteKey(caller: Caller, options: CallOptions): Promise<undefined> {
    const key = `${lockQueuePrefix(this.#options.name)}${encodeURIComponent(this.#owner)}`;
    await runTxn(caller, { success: [{ delete: { key } }] }, inLane("releases", options));
  }
}

/** Returns a QuorateError, and rethrows any other error. */
function asQuorateError(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  throw error;
}

function uniqueOwner(owner: string | undefined): string {
  return owner === undefined ? randomUUID() : `${owner} ${randomUUID()}`;
}
