/** Computes the changes that make the target cluster match an etcd snapshot. */
import { hash } from "node:crypto";
import type { EtcdDatabase } from "../../etcd/files/database.ts";
import type { KeyRecord } from "../../etcd/files/records.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { CreationMetadata } from "../../core/kv/mvcc/version.ts";
import type { ImportTarget } from "./target.ts";

export interface ImportPlan {
  /** The revision of the cluster before the changes. */
  readonly revision: number;
  /** Keys of the target that etcd does not have, and that may not have come from it. */
  readonly foreign: readonly Key[];
  /** The changes in the order to apply them. */
  changes(): Iterable<KeyRecord>;
}

export interface PlanOptions {
  readonly prefix: string;
  /** The keys that came from etcd, even if its history no longer has their versions. */
  readonly copiedKeys: ReadonlySet<Key>;
  /** Whether the changes delete the foreign keys. */
  readonly deletesExtra: boolean;
}

/**
 * The plan replays all etcd history after the target's revision, with the same revision numbers.
 * From earlier history, it includes only current key versions that the target lacks.
 */
export async function planImport(
  database: EtcdDatabase,
  target: ImportTarget,
  { prefix, copiedKeys, deletesExtra }: PlanOptions,
): Promise<ImportPlan> {
  const { keys } = database;
  const revision = await target.revision();
  const present = new Map<Key, string>();
  for await (const each of target.keys(prefix)) present.set(each.key, fingerprintOf(each));
  const isPresent = (record: KeyRecord) => present.get(record.key) === fingerprintOf(record);
  const missing = [...present.keys()].filter((key) => keys.lastOf(key)?.isLive !== true);
  // A target key that etcd no longer has counts as imported only if it matches etcd's history.
  // Compaction removes deleted keys from that history, so they count as foreign.
  const foreign = new Set(missing.filter((key) => !copiedKeys.has(key)));
  for (const record of foreign.size > 0 ? keys.records() : []) {
    if (record.value !== null && foreign.has(record.key) && isPresent(record)) {
      foreign.delete(record.key);
    }
  }
  // The replay of etcd's history deletes the keys that etcd has deleted after `revision`.
  const extra = missing.filter(
    (key) => (deletesExtra || !foreign.has(key)) && (keys.lastOf(key)?.revision ?? 0) <= revision,
  );
  function* changes(): Generator<KeyRecord, void> {
    const withLease = (record: KeyRecord) => ({ ...record, lease: database.leaseOf(record) });
    for (const record of keys.records()) {
      if (record.modRevision > revision) break;
      const isCurrent =
        record.value !== null && keys.lastOf(record.key)?.offset === record.stored.offset;
      if (isCurrent && !isPresent(record)) yield withLease(record);
    }
    for (const key of extra) {
      yield {
        key,
        value: null,
        version: 0,
        createRevision: 0,
        modRevision: revision + 1,
        lease: 0,
      };
    }
    for (const record of keys.records(revision + 1)) yield withLease(record);
  }
  return { revision, foreign: [...foreign], changes };
}

/** Excludes the modification revision, because an earlier import may have had to raise it. */
function fingerprintOf(each: CreationMetadata & { readonly value: Uint8Array | null }): string {
  return `${each.version} ${each.createRevision} ${hash("sha256", each.value ?? "", "base64")}`;
}
