/**
 * Keeps the imported leases from expiring. Their owners renew them in etcd, so only etcd may decide
 * when their keys are deleted.
 */
import { createClient } from "@connectrpc/connect";
import type { LeaseRecord } from "../../etcd/files/records.ts";
import { Lease } from "../../etcd/proto/etcd_pb.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { uint64Of } from "../../lib/bytes.ts";
import { refuseForeignLease } from "./foreign-data.ts";
import type { ImportSource } from "./source.ts";
import type { ImportTarget } from "./target.ts";

/** How long imported leases stay alive if the import process is killed. */
const HOLD_MS = 60_000;
export const RENEW_MS = HOLD_MS / 4;
/** The TTL for a lease that has already expired in etcd. The watch will delete its keys. */
const EXPIRED_TTL_MS = 2_000;
const LEASES_PER_REQUEST = 1_000;
const CONCURRENT_CHECKS = 50;

/** Encodes a lease ID for JSON. IDs that are too large for a number become strings. */
export function leaseIdToJson(id: LeaseId): number | string {
  return typeof id === "number" ? id : String(id);
}

export class ImportedLeases {
  readonly #source: ImportSource;
  readonly #target: ImportTarget;
  readonly #prefix: string;
  /** The TTL of each held lease, in milliseconds. */
  readonly #held = new Map<LeaseId, number>();
  /** For each lease that ended in etcd, a revision at which its keys were already deleted. */
  readonly #endedAtRevision = new Map<LeaseId, number>();
  /** The held leases whose IDs may belong to other keys of the target. */
  readonly #unchecked = new Set<LeaseId>();

  constructor(source: ImportSource, target: ImportTarget, prefix: string) {
    this.#source = source;
    this.#target = target;
    this.#prefix = prefix;
  }

  /**
   * Starts keeping a lease alive. `known` has the leases of a snapshot, whose IDs the caller has
   * checked. Without it, the TTL comes from etcd, and the ID is checked before it is first sent.
   */
  async hold(id: LeaseId, known?: ReadonlyMap<LeaseId, LeaseRecord>): Promise<void> {
    if (id === 0 || this.#held.has(id)) return;
    const ttlMs = known === undefined ? await this.#ttlMsOf(id) : known.get(id)?.ttlMs;
    this.#held.set(id, ttlMs || EXPIRED_TTL_MS);
    if (known === undefined) this.#unchecked.add(id);
  }

  /**
   * Returns the leases in the format of an import request. Rejects with CommandError if an ID
   * belongs to other keys of the target.
   */
  async describe(ids: readonly LeaseId[], holdMs = HOLD_MS): Promise<object[]> {
    const sides = { source: this.#source, target: this.#target };
    const unchecked = ids.filter((id) => this.#unchecked.has(id));
    // One round trip for each lease would not keep up with etcd on a slow link.
    for (let at = 0; at < unchecked.length; at += CONCURRENT_CHECKS) {
      const some = unchecked.slice(at, at + CONCURRENT_CHECKS);
      await Promise.all(some.map((id) => refuseForeignLease(sides, this.#prefix, id)));
      for (const id of some) this.#unchecked.delete(id);
    }
    return ids.map((id) => {
      const ttlMs = this.#held.get(id) ?? EXPIRED_TTL_MS;
      return { id: leaseIdToJson(id), ttl_ms: ttlMs, left_ms: Math.max(ttlMs, holdMs) };
    });
  }

  renew(): Promise<void> {
    return this.#send(HOLD_MS);
  }

  /** From now on each lease expires after its TTL, unless its owner renews it in Quorate. */
  release(): Promise<void> {
    return this.#send(0);
  }

  /**
   * Stops holding leases that have ended in etcd. `imported` is the last copied revision. With
   * `takesAll`, also holds leases without keys, which their owners may be about to use.
   */
  async update({ imported, takesAll }: { imported: number; takesAll: boolean }): Promise<void> {
    const held = [...this.#held.keys()];
    const { header, leases } = await this.#source.call((transport, options) => {
      return createClient(Lease, transport).leaseLeases({}, options);
    });
    const revision = Number(header?.revision ?? 0);
    // The lease list comes from a single member, which may be stale.
    if (revision < imported) return;
    const present = new Set(leases.map(({ ID }) => uint64Of(BigInt.asUintN(64, ID))));
    for (const id of held) {
      const goneAt = this.#endedAtRevision.get(id) ?? revision;
      this.#endedAtRevision.delete(id);
      if (present.has(id)) continue;
      if (goneAt <= imported) this.#held.delete(id);
      else this.#endedAtRevision.set(id, goneAt);
    }
    if (takesAll) for (const id of present) await this.hold(id);
  }

  async #ttlMsOf(id: LeaseId): Promise<number> {
    const { grantedTTL } = await this.#source.call((transport, options) => {
      return createClient(Lease, transport).leaseTimeToLive(
        { ID: BigInt.asIntN(64, BigInt(id)) },
        options,
      );
    });
    return Math.max(0, Number(grantedTTL)) * 1_000;
  }

  async #send(holdMs: number): Promise<void> {
    const ids = [...this.#held.keys()];
    for (let at = 0; at < ids.length; at += LEASES_PER_REQUEST) {
      const some = ids.slice(at, at + LEASES_PER_REQUEST);
      await this.#target.import({ leases: await this.describe(some, holdMs) });
    }
  }
}
