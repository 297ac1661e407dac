/** Computes the changes that make the target cluster match an etcd snapshot. */
import { hash } from "node:crypto";
import type { EtcdDatabase } from "../../etcd/files/database.ts";
import type { KeyRecord } from "../../etcd/files/records.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { CreationMetadata } from "../../core/kv/mvcc/version.ts";
import type { ImportTarget } from "./target.ts";

interface ExistingKey {
  readonly createRevision: number;
  readonly fingerprint: string;
}

export interface ImportPlan {
  /** The revision of the cluster before the changes. */
  readonly revision: number;
  /** Keys of the target that etcd does not have, and that do not come from an earlier import. */
  readonly foreign: readonly Key[];
  /** The changes in the order to apply them, including deletions of the foreign keys. */
  changes(): Iterable<KeyRecord>;
}

/**
 * The plan replays all etcd history after the target's revision, with the same revision numbers.
 * From earlier history, it includes only current key versions that the target lacks.
 */
export async function planImport(
  database: EtcdDatabase,
  target: ImportTarget,
  prefix: string,
): Promise<ImportPlan> {
  const { keys } = database;
  const revision = await target.revision();
  const present = new Map<Key, ExistingKey>();
  for await (const each of target.keys(prefix)) {
    present.set(each.key, {
      createRevision: each.createRevision,
      fingerprint: fingerprintOf(each),
    });
  }
  const isPresent = (record: KeyRecord) =>
    present.get(record.key)?.fingerprint === fingerprintOf(record);
  const extra = [...present.keys()].filter((key) => {
    const last = keys.lastOf(key);
    return last === null || (!last.isLive && last.revision <= revision);
  });
  const hasEqualKey = () => {
    for (const record of keys.records())
      if (record.value !== null && isPresent(record)) return true;
    return false;
  };
  let foreign = extra.filter((key) => keys.lastOf(key) === null);
  // Compaction removes all records of deleted keys from etcd. One matching key shows that the
  // target is a copy of etcd, so its keys from before the compaction count as imported.
  if (foreign.length > 0 && hasEqualKey()) {
    foreign = foreign.filter(
      (key) => (present.get(key)?.createRevision ?? 0) >= keys.compactRevision,
    );
  }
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
  return { revision, foreign, changes };
}

/** Excludes the modification revision, because an earlier import may have had to raise it. */
function fingerprintOf(each: CreationMetadata & { readonly value: Uint8Array | null }): string {
  return `${each.version} ${each.createRevision} ${hash("sha256", each.value ?? "", "base64")}`;
}
