/** Leases. Keys that are attached to a lease are deleted when it expires. */
import { scheduler } from "node:timers/promises";
import { ttlToSeconds, validateOptions, validateSignal } from "../arguments.ts";
import { inLane, type InternalCallOptions } from "../transport/call.ts";
import type { Caller, CallOptions } from "../transport/caller.ts";
import { now } from "../clock.ts";
import { QuorateError } from "../error.ts";
import { OPTIONS } from "../known-fields.ts";
import { listPaginated } from "../lists.ts";
import { newKeyHeader } from "../transport/idempotency-key.ts";
import { keepRenewed, guaranteedValidUntil } from "./renewal.ts";
import { validateLeaseId } from "../values.ts";

/** The state of a lease, as reported by the cluster. */
export interface LeaseState {
  readonly id: number;
  readonly ttlMs: number;
  /** The approximate time until the lease expires, unless it is renewed. */
  readonly leftMs: number;
}

/** A lease with the keys that are attached to it. */
export interface LeaseKeys extends LeaseState {
  /** The attached keys. A key that is not UTF-8 is in base64. */
  readonly keys: readonly string[];
}

interface LeaseJson {
  readonly id: number;
  readonly ttl_ms: number;
  readonly deadline_ms: number;
  readonly keys?: readonly (string | { readonly key: string })[];
  /** The cursor for the next page of keys, or null on the last page. */
  readonly cursor?: string | null;
}

/** A handle to a granted lease. */
export class Lease {
  readonly id: number;
  readonly ttlMs: number;
  readonly #caller: Caller;
  /** When the last successful grant or renewal was sent, by `now()`, or null if none. */
  #startedAt: number | null;

  constructor(
    caller: Caller,
    { id, ttlMs, startedAt }: { id: number; ttlMs: number; startedAt: number | null },
  ) {
    this.#caller = caller;
    this.id = id;
    this.ttlMs = ttlMs;
    this.#startedAt = startedAt;
  }

  /** Restarts the TTL. Rejects with LEASE_NOT_FOUND if the lease has ended. */
  async renew(options: CallOptions = {}): Promise<LeaseState> {
    return this.#renew(validateOptions(options, OPTIONS.call));
  }

  async #renew(options: InternalCallOptions): Promise<LeaseState> {
    const startedAt = now();
    const path = pathOf(this.id);
    const call = { kind: "idempotent", method: "PUT", path, headers: newKeyHeader() } as const;
    const json = await this.#caller.call<LeaseJson>(call, inLane("renewals", options));
    this.#startedAt = Math.max(this.#startedAt ?? startedAt, startedAt);
    return stateOf(json);
  }

  /**
   * Renews the lease until the signal aborts, and then resolves. Rejects with LEASE_NOT_FOUND if
   * the lease has ended. If renewals keep failing, rejects with LEASE_LOST before the cluster
   * expires the lease. Rejects with CLOSED when the client is closed. A lease from `find` is
   * renewed immediately, as its last renewal time is unknown.
   */
  async keepAlive(signal: AbortSignal): Promise<void> {
    if (validateSignal("the signal", signal).aborted) return;
    const lifetime = { startedAt: this.#startedAt ?? now(), ttlMs: this.ttlMs };
    let until = guaranteedValidUntil(lifetime);
    const ownConnection = this.#caller.reserveConnection();
    try {
      await keepRenewed(lifetime, {
        renew: (options) => this.#renew({ ...options, ownConnection }),
        onRenewed: (startedAt) => (until = guaranteedValidUntil({ ...lifetime, startedAt })),
        isDue: this.#startedAt === null,
        signal,
        closed: this.#caller.closed,
      });
    } catch (error) {
      if (this.#caller.closed.aborted) {
        // A program may abort the signal, or exit, as soon as its own call of `close` resolves.
        await this.#caller.close();
        await scheduler.yield();
        if (signal.aborted) return;
      }
      const hasEnded = error instanceof QuorateError && error.code === "LEASE_NOT_FOUND";
      if (hasEnded || now() < until) throw error;
      const facts = { code: "LEASE_LOST", outcome: "unknown", retryable: false } as const;
      const text = `lease ${this.id} could not be renewed in time`;
      throw new QuorateError(text, { ...facts, cause: error });
    } finally {
      ownConnection?.release();
    }
  }

  /** Revokes the lease and deletes its keys. Rejects with LEASE_NOT_FOUND if it has ended. */
  async revoke(options: CallOptions = {}): Promise<{ deleted: number; revision: number }> {
    validateOptions(options, OPTIONS.call);
    const call = { kind: "write", method: "DELETE", path: pathOf(this.id) } as const;
    type Revoked = { readonly deleted: number; readonly revision: number };
    const { deleted, revision } = await this.#caller.call<Revoked>(
      call,
      inLane("releases", options),
    );
    return { deleted, revision };
  }

  /** Returns the lease's state and keys. Rejects with LEASE_NOT_FOUND if it has ended. */
  async get(options: CallOptions = {}): Promise<LeaseKeys> {
    validateOptions(options, OPTIONS.call);
    const keys: string[] = [];
    for (let next = ""; ; ) {
      const path = `${pathOf(this.id)}?keys=true${next}`;
      const call = { kind: "read", method: "GET", path } as const;
      const json = await this.#caller.call<LeaseJson>(call, options);
      for (const key of json.keys ?? []) keys.push(typeof key === "string" ? key : key.key);
      if (typeof json.cursor !== "string") return { ...stateOf(json), keys };
      next = `&cursor=${json.cursor}`;
    }
  }
}

/** The leases of a cluster. */
export class Leases {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Grants a new lease, which expires after `ttlMs` unless it is renewed. */
  async grant(ttlMs: number, options: CallOptions = {}): Promise<Lease> {
    validateOptions(options, OPTIONS.call);
    const startedAt = now();
    const json = { ttl: ttlToSeconds("ttlMs", ttlMs) };
    const call = { kind: "write", method: "POST", path: "/v1/leases", json } as const;
    // `keepAlive` gets the connection that was released last, so it finds an open one.
    const ownConnection = this.#caller.reserveConnection();
    const granted = await this.#caller
      .call<LeaseJson>(call, inLane("ordinary", { ...options, ownConnection }))
      .finally(() => ownConnection?.release());
    return new Lease(this.#caller, { id: granted.id, ttlMs: granted.ttl_ms, startedAt });
  }

  /** Iterates over all leases in ID order. Pages are fetched on demand. */
  list(options: CallOptions = {}): AsyncGenerator<LeaseState, void, void> {
    return listPaginated(this.#caller, { path: "/v1/leases", read: stateOf }, options);
  }

  /** Looks up an existing lease by ID. Rejects with LEASE_NOT_FOUND if it has ended. */
  async find(id: number | string, options: CallOptions = {}): Promise<Lease> {
    validateOptions(options, OPTIONS.call);
    const call = { kind: "read", method: "GET", path: pathOf(validateLeaseId("id", id)) } as const;
    const found = await this.#caller.call<LeaseJson>(call, options);
    return new Lease(this.#caller, { id: found.id, ttlMs: found.ttl_ms, startedAt: null });
  }
}

function stateOf({ id, ttl_ms: ttlMs, deadline_ms: leftMs }: LeaseJson): LeaseState {
  return { id, ttlMs, leftMs };
}

function pathOf(id: number | string): string {
  return `/v1/leases/${id}`;
}
