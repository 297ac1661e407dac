/** The client of a cluster, with all its methods in one place. */
import { Caller, type CallOptions } from "./caller.ts";
import type { Identity } from "./endpoint.ts";
import { Cluster } from "./cluster.ts";
import { Election } from "./election.ts";
import { badAnswer } from "./error.ts";
import { type Entries, type Followed, followKey, followPrefix } from "./follow.ts";
import { Leases } from "./leases.ts";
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
import { acquireLock } from "./lock-acquisition.ts";
import { listLocks, type Lock, type LockOptions, type LockState, withLock } from "./locks.ts";
import {
  deleteKey,
  deleteMany,
  type DeleteOptions,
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
  camelCased,
  statusOf,
  statusOfAll,
} from "./status.ts";
import type { TlsOptions } from "./tls-options.ts";
import { runTxn, type Txn, type TxnResult } from "./txn.ts";
import { Users } from "./users.ts";
import { type Entry, type Value, wholeNumber } from "./values.ts";
import { watch, type WatchOptions } from "./watch.ts";
import type { WatchEvent } from "./watch-stream.ts";

export interface ClientOptions extends TlsOptions, Identity {
  /**
   * The client URLs of the nodes. The client does not look for others. Behind a proxy, they may
   * have a path, a name and a password.
   */
  readonly endpoints: readonly string[];
  /** Sent to each endpoint with each request, such as for a proxy. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** For each request with all its retries: 5 seconds by default, five minutes at most. */
  readonly timeoutMs?: number | undefined;
}

/** A copy of the whole state at one revision. */
export interface Backup {
  readonly revision: number;
  /** The name of the node that sends it. */
  readonly node: string;
  /**
   * The copy, which can be read once. It ends with a checksum, which `quorate restore` checks, or
   * with an error if the connection breaks.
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
 * A client of one cluster. One is enough for a whole program: it keeps connections, which do not
 * keep the process alive. After wrong use, a method throws or rejects with TypeError. Any other
 * error is a QuorateError, which says whether anything was changed. Each write is applied once,
 * however often the client has to send it.
 */
export class QuorateClient {
  /** Leases, to which keys can be attached. */
  readonly leases: Leases;
  /** Members and leadership. */
  readonly cluster: Cluster;
  /** Who may do what. */
  readonly users: Users;
  readonly #caller: Caller;

  /** Does not connect yet. Throws TypeError if an endpoint is no URL, or a certificate no PEM. */
  constructor({ timeoutMs = TIMEOUT_DEFAULT_MS, ...options }: ClientOptions) {
    this.#caller = new Caller({ ...options, timeoutMs });
    this.leases = new Leases(this.#caller);
    this.cluster = new Cluster(this.#caller);
    this.users = new Users(this.#caller);
  }

  /** The URLs of the endpoints, without passwords. */
  get endpoints(): readonly string[] {
    return this.#caller.endpoints;
  }

  /** Reads a key; null: there is no such key. */
  async get(key: string, options: ReadOptions = {}): Promise<Entry | null> {
    return getKey(this.#caller, key, options);
  }

  /** Reads up to 1000 keys at one revision, in the order of `keys`; null: there is no such key. */
  async getMany(keys: readonly string[], options: ReadOptions = {}): Promise<(Entry | null)[]> {
    return getMany(this.#caller, keys, options);
  }

  /** Writes a key. */
  async put(key: string, value: Value, options: PutOptions = {}): Promise<PutResult> {
    return putKey(this.#caller, { key, value }, options);
  }

  /** Reads a value that is JSON; null: there is no such key. NOT_JSON if it is something else. */
  async getJson<T = unknown>(key: string, options: ReadOptions = {}): Promise<T | null> {
    return (await getJson(this.#caller, key, options)) as T | null;
  }

  /** Writes a value as JSON. */
  async putJson(key: string, value: unknown, options: PutOptions = {}): Promise<PutResult> {
    return putJson(this.#caller, { key, value }, options);
  }

  /** Deletes a key, if it exists. */
  async delete(key: string, options: DeleteOptions = {}): Promise<DeleteResult> {
    return deleteKey(this.#caller, key, options);
  }

  /** Deletes all keys that begin with a prefix, under one revision. It must not be empty. */
  async deletePrefix(prefix: string, options: CallOptions = {}): Promise<DeleteResult> {
    return deleteMany(this.#caller, prefix, options);
  }

  /** Deletes all keys, under one revision. */
  async deleteAll(options: CallOptions = {}): Promise<DeleteResult> {
    return deleteMany(this.#caller, null, options);
  }

  /** Adds to a key whose value is a whole number, as text. Else NOT_A_NUMBER. */
  async increment(key: string, by = 1, options: IncrementOptions = {}): Promise<IncrementResult> {
    return incrementKey(this.#caller, key, { ...options, by });
  }

  /** A page of keys in the order of their bytes. */
  async list(options: ListOptions = {}): Promise<Page> {
    return listPage(this.#caller, options);
  }

  /** The number of keys. */
  async count(options: CountOptions = {}): Promise<number> {
    return countKeys(this.#caller, options);
  }

  /** All keys at one revision. Each page is read when it is needed. */
  listAll(options: ListAllOptions = {}): AsyncIterableIterator<Entry> {
    return listAll(this.#caller, options);
  }

  /** Does several operations under one revision, all or none, if all compares hold. */
  async txn(txn: Txn, options: CallOptions = {}): Promise<TxnResult> {
    return runTxn(this.#caller, txn, options);
  }

  /**
   * Every change of one key, or of the keys with a prefix, in order and once, even if nodes fail.
   * The client does not read ahead, so a slow reader needs no memory.
   */
  watch(options: WatchOptions): AsyncIterableIterator<WatchEvent> {
    return watch(this.#caller, options);
  }

  /** Keeps the text of a key at hand, and up to date; null: there is no such key. */
  async follow(key: string): Promise<Followed<string | null>> {
    return followKey(this.#caller, key);
  }

  /** Keeps all keys with a prefix at hand, and up to date. */
  async followPrefix(prefix: string): Promise<Followed<Entries>> {
    return followPrefix(this.#caller, prefix);
  }

  /** An election in which one of several processes leads. */
  election(name: string): Election {
    return new Election(this.#caller, name);
  }

  /** Takes a lock, which must be released. Rejects with LOCK_HELD when the wait is over. */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return acquireLock(this.#caller, name, options);
  }

  /** All locks that are held or waited for. */
  locks(options: CallOptions = {}): AsyncIterableIterator<LockState> {
    return listLocks(this.#caller, options);
  }

  /**
   * Runs `work` while it holds a lock, and then releases the lock. Rejects with LOCK_LOST if the
   * lock may have been lost before the work was done.
   */
  async withLock<T>(
    name: string,
    options: LockOptions,
    work: (lock: Lock) => Promise<T> | T,
  ): Promise<T> {
    return withLock(await acquireLock(this.#caller, name, options), work);
  }

  /**
   * A copy of the whole state, from the first node that sends one. `timeoutMs` is the time until it
   * starts. Read the bytes to their end, or end them by `return` or the signal.
   */
  async backup(options: CallOptions = {}): Promise<Backup> {
    const request = { method: "GET", path: "/v1/admin/backup" } as const;
    const { headers, chunks } = await this.#caller.open(request, options);
    const revision = Number(headers["quorate-revision"]);
    if (Number.isSafeInteger(revision)) {
      return { revision, node: String(headers["quorate-node"]), bytes: chunks };
    }
    await chunks.next(); // A generator that has not started would not close the connection.
    await chunks.return();
    throw badAnswer(200);
  }

  /** Discards the history before a revision. Rejects with REVISION_COMPACTED if that is gone. */
  async compact(revision: number, options: CallOptions = {}): Promise<CompactResult> {
    const json = { revision: wholeNumber("revision", revision, 1) };
    const call = { kind: "write", method: "POST", path: "/v1/admin/compact", json } as const;
    return camelCased(await this.#caller.call<object>(call, options)) as CompactResult;
  }

  /** The status of each endpoint, or the reason why it has not answered. */
  async status(options: CallOptions = {}): Promise<EndpointStatus[]> {
    return statusOfAll(this.#caller, options);
  }

  /** The status of one node. */
  async statusOf(endpoint: string, options: CallOptions = {}): Promise<NodeStatus> {
    return statusOf(this.#caller, endpoint, options);
  }

  /** Ends all requests, which reject with CLOSED. Does not release locks. */
  async close(): Promise<void> {
    await this.#caller.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
