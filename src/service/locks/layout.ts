/** The keys of Quorate's own locks, and the commands that change them. */
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import { must } from "../../lib/assert.ts";
import { isKeySize, type Key, keyFromBytes, prefixEnd } from "../../core/kv/mvcc/key.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import type { Compare } from "../../core/kv/commands/compare.ts";
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import type { LeaseChoice, Operation } from "../../core/kv/commands/operation.ts";
import type { SuccessResult } from "../../core/kv/commands/result.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { LOCKS_PREFIX as PREFIX, OWNER_BYTES_MAX } from "../leader/renewal-commands.ts";
import { findHeldSince, findHolder, type HolderStore } from "./holder.ts";
import { QUEUE_KEYS_MAX, readQueue } from "./queues.ts";

const ALL = keyFromBytes(Buffer.from(PREFIX));
export const ALL_LOCKS = prefixRange(ALL);
/**
 * The limit on holders and waiters per lock. Concurrent requests to several nodes may exceed it.
 */
export const QUEUE_MAX = 1_000;

/** The prefix of all keys in the queue of this lock. A slash in the name is escaped. */
export function lockPrefix(name: string): Key {
  return keyFromBytes(Buffer.from(`${PREFIX}${encodeURIComponent(name)}/`, "utf8"));
}

/** The key of this owner in the lock's queue. Throws KEY_TOO_LONG. */
export function lockKey(name: string, owner: string): Key {
  const key =
    `${lockPrefix(name)}${keyFromBytes(Buffer.from(encodeURIComponent(owner), "utf8"))}` as Key;
  if (isKeySize(key.length)) return key;
  throw new ServiceError("KEY_TOO_LONG", "the names of the lock and its owner are too long");
}

export interface ListedQueue {
  readonly name: string;
  readonly holder: KeyValue | null;
  /** The revision at which the holder got the lock, or null if unknown. See `findHeldSince`. */
  readonly heldSince: number | null;
  /** The number of keys. */
  readonly count: number;
}

/** One page of held locks, in key order. */
export interface LockPage {
  readonly queues: readonly ListedQueue[];
  /** The first key of the next page, or null if this page is the last. */
  readonly next: Key | null;
}

/** Lists locks, starting at a key. Throws OVERLOADED if a queue is too long. */
export function listLocksFrom(
  store: Pick<KvStore, "firstFrom" | "read"> & HolderStore,
  start: Key | null,
  limit: number,
): LockPage {
  const end = must(prefixEnd(ALL), "the lock prefix has no range end");
  const queues: ListedQueue[] = [];
  let keysRead = 0;
  for (let next = start ?? ALL; ; ) {
    const first = store.firstFrom(next);
    if (first === null || first >= end) return { queues, next: null };
    // A page reads no more keys than one queue may have, so that it does not block the event loop.
    if (queues.length === limit || keysRead >= QUEUE_KEYS_MAX) return { queues, next };
    const prefix = queueOf(first);
    const name = prefix === null ? null : nameOf(prefix);
    if (prefix !== null && name !== null) {
      const queue = readQueue(store, prefix);
      if (queue === null) throw tooManyKeys(name);
      const { holder, keysRead: pastKeysRead } = findHolder(store, prefix, queue.oldest);
      const since = holder && findHeldSince(store, prefix, holder);
      queues.push({ name, holder, heldSince: since?.revision ?? null, count: queue.count });
      keysRead += queue.count + pastKeysRead + (since?.keysRead ?? 0);
    }
    keysRead += 1;
    next = must(prefixEnd(prefix ?? first), "the lock prefix has no range end");
  }
}

export function tooManyKeys(name: string): ServiceError {
  const text = `the lock "${name}" has more than ${QUEUE_KEYS_MAX} keys below ${PREFIX}`;
  return new ServiceError("OVERLOADED", `${text}: delete the keys that are not lock requests`);
}

export function tooManyWaiters(name: string): ServiceError {
  return new ServiceError(
    "OVERLOADED",
    `the queue of the lock "${name}" is full, with ${QUEUE_MAX} requests`,
  );
}

/** The owner of a key in a queue: its value, cut so that a list of locks fits into a response. */
export function lockOwnerOf({ value }: KeyValue): string {
  return Buffer.from(value.subarray(0, OWNER_BYTES_MAX)).toString("utf8");
}

/** The name of the lock whose queue has this prefix, or null if it is not a lock prefix. */
function nameOf(prefix: Key): string | null {
  const part = byteStringToText(prefix).slice(PREFIX.length, -1);
  try {
    const name = decodeURIComponent(part);
    return lockPrefix(name) === prefix ? name : null;
  } catch {
    return null; // Clients can put arbitrary keys here, including invalid escapes.
  }
}

/** The prefix of the queue that contains this key, or null if there is none. */
function queueOf(key: Key): Key | null {
  if (!key.startsWith(PREFIX)) return null;
  const end = key.indexOf("/", PREFIX.length);
  return end < 0 ? null : (key.slice(0, end + 1) as Key);
}

/** A client's request for a lock. */
export interface LockRequest {
  readonly name: string;
  /** A second request of the same owner gets the same lock, or the same place in the queue. */
  readonly owner: string;
  /** The lock is released after this time, unless it is renewed. */
  readonly ttlMs: number;
  /** How long to wait for the lock. With 0, the request does not wait. */
  readonly waitMs: number;
  /** The key stays in the queue when the wait times out, for the owner's next request. */
  readonly keepsPlace?: boolean;
  /** Authenticates the request's credentials again, so that it need not leave the queue. */
  readonly signIn?: () => Promise<AuthInfo | null>;
}

/**
 * The command that adds a request's key to the queue. If the owner's key exists already, it keeps
 * its position and lease, and only gets a new mod revision.
 */
export function enqueueCommand(key: Key, owner: string, ttlMs: number): PlainCommand {
  const success = [putLockKey(key, owner, { kind: "ttl", ttlMs })];
  const failure = [putLockKey(key, owner, { kind: "keep" })];
  return { type: "txn", compares: [absent(key)], success, failure };
}

/**
 * A read-only transaction that checks whether the lock is held with this token. It omits the owner,
 * which is unknown when a client retries after the lock was released.
 */
export function checkHeld(name: string, token: number): PlainCommand {
  const queue = lockPrefix(name);
  const end = must(prefixEnd(queue), "the lock prefix has no range end");
  const compare = (relation: "!=" | ">", number: number): Compare => {
    return { key: queue, end, target: "createRevision", relation, number };
  };
  // Token 0 never matches a key. The clamp avoids a negative revision, which cannot be encoded.
  const before = Math.max(0, token - 1);
  const isFirst = { compares: [compare(">", before)], success: [], failure: [] };
  const failure = [{ type: "txn", ...isFirst } as const];
  return { type: "txn", compares: [compare("!=", token)], success: [], failure };
}

/** The result of `checkHeld`: a key has the token, and no key in the queue is older. */
export function wasLockHeld({ txn }: SuccessResult): boolean {
  const [isFirst] = txn?.results ?? [];
  return isFirst?.type === "txn" && isFirst.succeeded;
}

export function putLockKey(key: Key, owner: string | Uint8Array, lease: LeaseChoice): Operation {
  return { type: "put", key, value: Buffer.from(owner), lease, returnPrevious: false };
}

export function deleteLockKey(key: Key) {
  return { type: "delete", key, returnPrevious: false } as const;
}

/** A comparison that succeeds if the key still exists and was not recreated. */
export function compareSameCreateRevision({ key, createRevision }: KeyValue): Compare {
  return keyCompare(key, "createRevision", createRevision);
}

export function keyCompare(
  key: Key,
  target: "createRevision" | "modRevision",
  number: number,
): Compare {
  return { key, target, relation: "=", number };
}

function absent(key: Key): Compare {
  return keyCompare(key, "createRevision", 0);
}
