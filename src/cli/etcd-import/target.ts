/** The cluster that an import writes to. */
import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Call, Caller, type CallerOptions } from "../../client/transport/caller.ts";
import type { Identity } from "../../client/transport/endpoint.ts";
import { isTransient, QuorateError } from "../../client/error.ts";
import { Leases } from "../../client/locks/leases.ts";
import { listAll, listPage } from "../../client/lists.ts";
import { type Sizes, usageOf } from "../../client/usage.ts";
import { Users } from "../../client/users.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { KeyValue, LeaseId } from "../../core/kv/mvcc/version.ts";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { createGatewayClient } from "../gateway/etcd-gateway.ts";
import { AccessError } from "./access-error.ts";

/** A key that is not UTF-8 is an object, with the key in base64. */
type LeaseKey = string | { readonly key: string };

interface LeasePage {
  readonly keys: readonly LeaseKey[];
  readonly cursor: string | null;
}

/** A large batch on a busy cluster takes longer than a usual write. */
const WRITE_TIMEOUT_MIN_MS = 30_000;
const RETRY_DELAY_MS = 500;

export class ImportTarget {
  /** How long a write is retried after transient errors. */
  retryTimeoutMs = 0;
  #access: CallerOptions;
  #caller: Caller;
  readonly #retired: Caller[] = [];
  readonly #closing = new AbortController();

  constructor(access: CallerOptions) {
    this.#access = access;
    this.#caller = new Caller(access);
  }

  get users(): Users {
    return new Users(this.#caller);
  }

  get leases(): Leases {
    return new Leases(this.#caller);
  }

  signInAs(identity: Identity): void {
    this.#retired.push(this.#caller);
    this.#access = { ...this.#access, token: undefined, ...identity };
    this.#caller = new Caller(this.#access);
  }

  /** Aborts all requests. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#caller, ...this.#retired].map((caller) => caller.close()));
  }

  /** Rejects unless the cluster accepts imports from this client. */
  async check(): Promise<void> {
    try {
      await this.import({});
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "PERMISSION_DENIED") throw error;
      throw new AccessError("PERMISSION_DENIED: the user of this cluster needs the role root");
    }
  }

  async revision(): Promise<number> {
    return (await listPage(this.#caller, { limit: 1, keysOnly: true })).revision;
  }

  /** Yields the keys with a prefix in order, at one revision, without their leases. */
  async *keys(prefix: string): AsyncGenerator<KeyValue, void> {
    for await (const entry of listAll(this.#caller, prefix === "" ? {} : { prefix })) {
      const { bytes: value, version, createRevision, modRevision } = entry;
      const key = Buffer.from(entry.key, entry.keyEncoding).toString("latin1") as Key;
      yield { key, value, version, createRevision, modRevision };
    }
  }

  /** Counts the keys from `key` up to, but not including, `end`. */
  async count(key: Key, end: Key): Promise<number> {
    const range = { key: btoa(key), range_end: btoa(end), count_only: true };
    const gateway = createGatewayClient({ ...this.#access, timeoutMs: this.#timeoutMs });
    const { count } = await gateway.call<{ count?: string }>("kv/range", range, {
      signal: this.#closing.signal,
    });
    return Number(count ?? 0);
  }

  /** Returns the keys of a lease as byte strings. There are none if the lease does not exist. */
  async keysOfLease(id: LeaseId): Promise<string[]> {
    const keys: string[] = [];
    try {
      for (let next = ""; ; ) {
        const path = `/v1/leases/${id}?keys=true${next}`;
        const page = await this.#call<LeasePage>({ kind: "read", method: "GET", path });
        keys.push(...page.keys.map(byteStringOf));
        if (page.cursor === null) return keys;
        next = `&cursor=${page.cursor}`;
      }
    } catch (error) {
      if (error instanceof QuorateError && error.code === "LEASE_NOT_FOUND") return [];
      throw error;
    }
  }

  /** Whether the cluster has keys outside the prefix, or the history of deleted ones. */
  async hasDataOutside(prefix: string): Promise<boolean> {
    if (prefix === "") return false;
    const options = { limit: 1, timeoutMs: this.#timeoutMs };
    // A change between the two reads counts as data outside, which is the safe result.
    const inside = await usageOf(this.#caller, { ...options, prefix });
    return storedBytes(await usageOf(this.#caller, options)) !== storedBytes(inside);
  }

  /** Sends `json` as the body of POST /v1/admin/import. */
  async import(json: object): Promise<void> {
    await this.#write("/v1/admin/import", json);
  }

  /** Sets the import lock, and returns whether it is held. */
  async setLock(locked: boolean): Promise<boolean> {
    return (await this.#write<{ locked: boolean }>("/v1/admin/import/lock", { locked })).locked;
  }

  /** Imports a user or role. Returns whether anything changed. */
  async importUsers(json: object): Promise<boolean> {
    return (await this.#write<{ changed: boolean }>("/v1/admin/import/users", json)).changed;
  }

  async compact(revision: number): Promise<void> {
    try {
      await this.#write("/v1/admin/compact", { revision });
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "REVISION_COMPACTED") throw error;
    }
  }

  get #timeoutMs(): number {
    const isFirst = this.retryTimeoutMs === 0;
    return Math.max(this.#access.timeoutMs, isFirst ? 0 : WRITE_TIMEOUT_MIN_MS);
  }

  /** All attempts of a write have the same idempotency key. */
  #write<Body>(path: string, json: object): Promise<Body> {
    const headers = { "idempotency-key": randomUUID() };
    return this.#call({ kind: "idempotent", method: "POST", path, json, headers });
  }

  /** Retries transient errors for `retryTimeoutMs`. */
  async #call<Body>(call: Call): Promise<Body> {
    const timeoutMs = this.#timeoutMs;
    for (const startedAt = performance.now(); ; await sleep(RETRY_DELAY_MS)) {
      try {
        return await this.#caller.call<Body>(call, { timeoutMs });
      } catch (error) {
        const isRetryable = error instanceof QuorateError && isTransient(error);
        const isLate = performance.now() - startedAt >= this.retryTimeoutMs;
        if (!isRetryable || isLate) throw error;
      }
    }
  }
}

function byteStringOf(key: LeaseKey): string {
  return typeof key === "string" ? textToByteString(key) : atob(key.key);
}

function storedBytes({ bytes, historyBytes }: Sizes): number {
  return bytes + historyBytes;
}
