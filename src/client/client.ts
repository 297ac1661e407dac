/** `QuorateClient`, the entry point of the client library. */
import { validateInteger, validateObject, validateOptions, wrongType } from "./arguments.ts";
import type { NoOptions } from "./transport/call.ts";
import { Caller, type CallOptions } from "./transport/caller.ts";
import { type Credentials, validateIdentity } from "./transport/endpoint.ts";
import { Cluster } from "./cluster.ts";
import { Election } from "./locks/election.ts";
import { badResponseError } from "./error.ts";
import { type Entries, type Followed, followKey, followPrefix } from "./watch/follow.ts";
import { OPTIONS } from "./known-fields.ts";
import { Leases } from "./locks/leases.ts";
import {
  type CountOptions,
  countKeys,
  getMany,
  listAll,
  type ListAllOptions,
  type ListOptions,
  listPage,
  type Page,
} from "./lists.ts";
import { acquireLock } from "./locks/lock-acquisition.ts";
import { listLocks, type Lock, type LockOptions, type LockState, withLock } from "./locks/locks.ts";
import {
  deleteAll,
  deleteKey,
  type DeleteOptions,
  deletePrefix,
  type DeleteResult,
  getJson,
  getKey,
  incrementKey,
  type IncrementOptions,
  type IncrementResult,
  putJson,
  putKey,
  type PutOptions,
  type PutResult,
  type ReadOptions,
} from "./single-keys.ts";
import {
  type EndpointStatus,
  type NodeStatus,
  toCamelCaseKeys,
  statusOf,
  statusOfAll,
} from "./status.ts";
import type { TlsOptions } from "./transport/tls-options.ts";
import { runTxn, type Txn, type TxnResult } from "./txn.ts";
import {
  type Change,
  jsonCodec,
  TEXT_CODEC,
  type UpdateDeps,
  updateKey,
  type UpdateOptions,
  type UpdateResult,
} from "./update.ts";
import { UpdateTurns } from "./update-turns.ts";
import { Quotas, type Top, topOf, type Usage, usageOf, type UsageOptions } from "./usage.ts";
import { Users } from "./users.ts";
import type { Entry, Value } from "./values.ts";
import { watch, type WatchOptions } from "./watch/watch.ts";
import type { WatchEvent } from "./watch/watch-stream.ts";

export interface ClientOptions extends TlsOptions, Credentials {
  /**
   * The client URLs of the nodes. The client does not discover other nodes. A URL may include a
   * path prefix and credentials, for use behind a proxy. `host:port` means HTTP, or HTTPS if `ca`
   * or `cert` is set.
   */
  readonly endpoints: readonly string[];
  /** Extra headers for every request, such as those that a proxy requires. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The timeout of each request, including retries. Default: 5 seconds. Maximum: 5 minutes. */
  readonly timeoutMs?: number | undefined;
  /**
   * How many connections to each node the calls share. Further calls wait. Default: 100. Locks,
   * renewals and watches have their own connections.
   */
  readonly maxConnections?: number | undefined;
}

/** A copy of the whole state at one revision. */
export interface Backup {
  readonly revision: number;
  /** The name of the node that sent the backup. */
  readonly node: string;
  /**
   * The content, which can be read once. It ends with a checksum that `quorate restore` verifies.
   * Iteration throws if the connection breaks.
   */
  readonly bytes: AsyncIterableIterator<Uint8Array>;
}

export interface CompactResult {
  /** The oldest revision that can still be read. */
  readonly compactRevision: number;
  /** The current revision of the store. */
  readonly revision: number;
}

const TIMEOUT_DEFAULT_MS = 5_000;

/**
 * A client for one cluster. Share one instance in a program: it pools connections, and idle ones do
 * not keep the process alive. Invalid arguments cause a TypeError. Any other error is a
 * QuorateError, whose `outcome` says whether the request may have been applied. A write is applied
 * at most once, even if it is retried.
 */
export class QuorateClient {
  /** Leases, to which keys can be attached. */
  readonly leases: Leases;
  /** Members and leadership. */
  readonly cluster: Cluster;
  /** Users, roles and tokens. */
  readonly users: Users;
  /** Limits on the keys and bytes under a prefix. */
  readonly quotas: Quotas;
  readonly #caller: Caller;
  readonly #updates: UpdateDeps;

  /** Connects lazily. Throws TypeError if an endpoint is not a URL, or a certificate is not PEM. */
  constructor(options: ClientOptions) {
    const { timeoutMs = TIMEOUT_DEFAULT_MS } = validateObject("options", options, OPTIONS.client);
    const { token, user, password, ...others } = options;
    const identity = validateIdentity({ token, user, password });
    this.#caller = new Caller({ ...others, ...identity, timeoutMs });
    this.#updates = { caller: this.#caller, turns: new UpdateTurns(this.#caller.closed) };
    this.leases = new Leases(this.#caller);
    this.cluster = new Cluster(this.#caller);
    this.users = new Users(this.#caller);
    this.quotas = new Quotas(this.#caller);
  }

  /** The URLs of the endpoints, without passwords. */
  get endpoints(): readonly string[] {
    return this.#caller.endpoints;
  }

  /** Reads a key. Returns null if it does not exist. */
  async get(key: string, options: ReadOptions = {}): Promise<Entry | null> {
    return getKey(this.#caller, key, options);
  }

  /** Reads up to 1000 keys at one revision, in the order given. Missing keys are null. */
  async getMany(keys: readonly string[], options: ReadOptions = {}): Promise<(Entry | null)[]> {
    return getMany(this.#caller, keys, options);
  }

  /** Writes a key. */
  async put(key: string, value: Value, options: PutOptions = {}): Promise<PutResult> {
    return putKey(this.#caller, { key, value }, options);
  }

  /**
   * Reads a JSON value, or null if the key does not exist. Rejects with NOT_JSON if it is invalid.
   */
  async getJson<T = unknown>(key: string, options: ReadOptions = {}): Promise<T | null> {
    return (await getJson(this.#caller, key, options)) as T | null;
  }

  /** Writes a value as JSON. */
  async putJson(key: string, value: unknown, options: PutOptions = {}): Promise<PutResult> {
    return putJson(this.#caller, { key, value }, options);
  }

  /**
   * Reads a key, and writes the result of `change` unless the key has changed meanwhile. After a
   * conflict, it calls `change` again with the new value, until the timeout.
   */
  async update(
    key: string,
    change: Change<string>,
    options: UpdateOptions = {},
  ): Promise<UpdateResult<string>> {
    return updateKey(this.#updates, { key, change, codec: TEXT_CODEC }, options);
  }

  /** Like `update`, for a JSON value. Rejects with NOT_JSON if the current value is invalid. */
  async updateJson<T = unknown>(
    key: string,
    change: Change<T>,
    options: UpdateOptions = {},
  ): Promise<UpdateResult<T>> {
    return updateKey(this.#updates, { key, change, codec: jsonCodec<T>() }, options);
  }

  /** Deletes a key, if it exists. */
  async delete(key: string, options: DeleteOptions = {}): Promise<DeleteResult> {
    return deleteKey(this.#caller, key, options);
  }

  /** Atomically deletes all keys with a prefix. The prefix must not be empty. */
  async deletePrefix(prefix: string, options: CallOptions = {}): Promise<DeleteResult> {
    return deletePrefix(this.#caller, prefix, options);
  }

  /** Atomically deletes all keys. */
  async deleteAll(options: CallOptions = {}): Promise<DeleteResult> {
    return deleteAll(this.#caller, options);
  }

  /** Adds `by` to a decimal integer value. Rejects with NOT_A_NUMBER for any other value. */
  async increment(key: string, by = 1, options: IncrementOptions = {}): Promise<IncrementResult> {
    return incrementKey(this.#caller, { key, by }, options);
  }

  /** Returns one page of keys in byte order. */
  async list(options: ListOptions = {}): Promise<Page> {
    return listPage(this.#caller, validateOptions(options, OPTIONS.list));
  }

  /** Counts the keys in a range, or all keys. */
  async count(options: CountOptions = {}): Promise<number> {
    return countKeys(this.#caller, options);
  }

  /** Iterates over the keys in a range at one revision. Pages are fetched on demand. */
  listAll(options: ListAllOptions = {}): AsyncIterableIterator<Entry> {
    return listAll(this.#caller, validateOptions(options, OPTIONS.listAll));
  }

  /**
   * Atomically runs the `success` operations if all comparisons hold, or else the `failure` ones.
   */
  async txn(txn: Txn, options: CallOptions = {}): Promise<TxnResult> {
    return runTxn(this.#caller, txn, validateOptions(options, OPTIONS.txn));
  }

  /**
   * Watches a key or a prefix. Each change is delivered once and in order, even if nodes fail. The
   * client does not read ahead, so a slow consumer does not increase memory use.
   */
  watch(options: WatchOptions): AsyncIterableIterator<WatchEvent> {
    return watch(this.#caller, validateOptions(options, OPTIONS.watch));
  }

  /** Keeps an up-to-date local copy of a key's value, which is null if the key does not exist. */
  async follow(key: string, options: NoOptions = {}): Promise<Followed<string | null>> {
    validateOptions(options, OPTIONS.none);
    return followKey(this.#caller, key);
  }

  /** Keeps an up-to-date local copy of all keys with a prefix. */
  async followPrefix(prefix: string, options: NoOptions = {}): Promise<Followed<Entries>> {
    validateOptions(options, OPTIONS.none);
    return followPrefix(this.#caller, prefix);
  }

  /** Returns the leader election with this name. */
  election(name: string, options: NoOptions = {}): Election {
    validateOptions(options, OPTIONS.none);
    return new Election(this.#caller, name);
  }

  /** Acquires a lock, which the caller must release. Rejects with LOCK_HELD after `waitMs`. */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return acquireLock(this.#caller, name, options);
  }

  /** Lists all locks that have a holder or a waiter. */
  locks(options: CallOptions = {}): AsyncIterableIterator<LockState> {
    return listLocks(this.#caller, options);
  }

  /**
   * Runs `work` while it holds a lock, and then releases the lock. Rejects with LOCK_LOST if the
   * lock may have been lost before the work was done. A failed release causes a process warning.
   */
  async withLock<T>(
    name: string,
    options: LockOptions | undefined,
    work: (lock: Lock) => Promise<T> | T,
  ): Promise<T> {
    if (typeof work !== "function")
      throw wrongType("the argument after the options", "a function", work);
    return withLock(await this.lock(name, options), work);
  }

  /**
   * Streams a backup from the first node that responds. `timeoutMs` limits only the wait for the
   * response to start. Read the bytes to the end, or cancel with `return` or the signal.
   */
  async backup(options: CallOptions = {}): Promise<Backup> {
    validateOptions(options, OPTIONS.call);
    const request = { method: "GET", path: "/v1/admin/backup" } as const;
    const { headers, chunks } = await this.#caller.open(request, options);
    const revision = Number(headers["quorate-revision"]);
    if (Number.isSafeInteger(revision)) {
      return { revision, node: String(headers["quorate-node"]), bytes: chunks };
    }
    await chunks.return();
    throw badResponseError(200);
  }

  /**
   * Discards the history before a revision. Rejects with REVISION_COMPACTED if already discarded.
   */
  async compact(revision: number, options: CallOptions = {}): Promise<CompactResult> {
    validateOptions(options, OPTIONS.call);
    const json = { revision: validateInteger("revision", revision, 1) };
    const call = { kind: "write", method: "POST", path: "/v1/admin/compact", json } as const;
    return toCamelCaseKeys(await this.#caller.call<object>(call, options)) as CompactResult;
  }

  /** Measures the children of a prefix, or of all keys. */
  async usage(options: UsageOptions = {}): Promise<Usage> {
    return usageOf(this.#caller, options);
  }

  /** Returns the busiest prefixes or clients of the last minute. */
  async top(by: "prefix" | "client", options: CallOptions = {}): Promise<Top> {
    return topOf(this.#caller, by, validateOptions(options, OPTIONS.call));
  }

  /** Returns the status or the error of each endpoint. */
  async status(options: CallOptions = {}): Promise<EndpointStatus[]> {
    return statusOfAll(this.#caller, validateOptions(options, OPTIONS.call));
  }

  /** The status of one node. */
  async statusOf(endpoint: string, options: CallOptions = {}): Promise<NodeStatus> {
    return statusOf(this.#caller, endpoint, validateOptions(options, OPTIONS.call));
  }

  /**
   * Aborts all requests, which reject with CLOSED. A lock that is still held causes a process
   * warning. It is no longer renewed, but can be released, and its signal still reports its loss.
   * A release, and a call that leaves the queue of a lock, continue afterwards.
   */
  async close(): Promise<void> {
    await this.#caller.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
