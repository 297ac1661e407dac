/**
 * Finds the keys of locks. That takes the id of each key's lease, which lists lack once the lease
 * has ended. Only the etcd gateway always has it.
 */
import { type LockReason, lockReasonOf } from "../../client/undo/undo.ts";
import { endOfPrefix } from "../../lib/bytes.ts";
import type { EtcdGateway, KeysPage } from "../gateway/etcd-gateway.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Session } from "../session.ts";

/** A key whose name could be that of a lock. */
export interface Candidate {
  readonly modRevision: number;
  readonly hasValue: boolean;
}

/** The keys are byte strings. */
export type Candidates = ReadonlyMap<string, Candidate>;

const PAGE_KEYS = 1_000;

export class LockKeys {
  readonly #access: Session["access"];
  readonly #prefix: string;
  #gateway: EtcdGateway | null = null;

  constructor(access: Session["access"], prefix: string) {
    this.#access = access;
    this.#prefix = prefix;
  }

  /** Returns the candidates that may belong to locks at a revision. Rejects with CommandError. */
  async among(
    candidates: Candidates,
    revision: number,
    signal?: AbortSignal,
  ): Promise<Map<string, LockReason>> {
    if (candidates.size === 0) return new Map();
    try {
      return await this.#read(candidates, revision, signal);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // The revision may be compacted. The current one serves if the keys have not changed.
      return await this.#read(candidates, 0, signal);
    }
  }

  async #read(
    candidates: Candidates,
    revision: number,
    signal?: AbortSignal,
  ): Promise<Map<string, LockReason>> {
    // Imported here, as most prefixes have no candidates.
    const { createGatewayClient } = await import("../gateway/etcd-gateway.ts");
    this.#gateway ??= createGatewayClient(this.#access);
    const locks = new Map<string, LockReason>();
    const left = [...candidates.keys()].sort().reverse();
    const range = { range_end: btoa(endOfPrefix(this.#prefix) ?? "\0"), revision, keys_only: true };
    // Each page starts at a candidate, so that one changed key costs one key's read.
    for (let first = left.at(-1); first !== undefined; first = left.at(-1)) {
      const request = { ...range, key: btoa(first), limit: Math.min(left.length, PAGE_KEYS) };
      const { kvs = [] } = await this.#gateway.call<KeysPage>("kv/range", request, { signal });
      for (const { key: encoded, lease, mod_revision: modRevision } of kvs) {
        const key = atob(encoded);
        const candidate = candidates.get(key);
        if (key !== left.at(-1) || candidate?.modRevision !== Number(modRevision)) continue;
        left.pop();
        if (lease === undefined) continue;
        // Lease ids are signed in the etcd API.
        const reason = lockReasonOf(key, BigInt.asUintN(64, BigInt(lease)), candidate);
        if (reason !== null) locks.set(key, reason);
      }
      if (left.at(-1) === first) {
        throw new CommandError("the keys have changed while they were read", EXIT.failed);
      }
    }
    return locks;
  }
}
