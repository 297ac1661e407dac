/** Finds the changes that turn the keys of the cluster into those of a snapshot of etcd. */
import { hash } from "node:crypto";
import type { EtcdDatabase } from "../../etcd-data/database.ts";
import type { KeyRecord } from "../../etcd-data/records.ts";
import type { Key } from "../../kv/mvcc/key.ts";
import type { Origin } from "../../kv/mvcc/version.ts";
import type { Target } from "./target.ts";

interface Present {
  readonly createRevision: number;
  readonly fingerprint: string;
}

export interface Plan {
  /** The revision of the cluster before the changes. */
  readonly revision: number;
  /** Keys of the cluster that etcd does not have, and that no import seems to have written. */
  readonly foreign: readonly Key[];
  /** In the order in which they must be applied. They delete the foreign keys too. */
  changes(): Iterable<KeyRecord>;
}

/**
 * All of etcd's history after the revision of the cluster is repeated, with the same revisions. Of
 * earlier changes, only those are repeated that the cluster lacks and that are still current.
 */
export async function planOf(
  database: EtcdDatabase,
  target: Target,
  prefix: string,
): Promise<Plan> {
  const { keys } = database;
  const revision = await target.revision();
  const present = new Map<Key, Present>();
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
  // etcd has no trace of a key that it deleted before its compaction. If the cluster is a copy of
  // etcd, as one equal key shows, such a key came from there.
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

/** The revision of the last put is left out, as an import may have had to raise it. */
function fingerprintOf(each: Origin & { readonly value: Uint8Array | null }): string {
  return `${each.version} ${each.createRevision} ${hash("sha256", each.value ?? "", "base64")}`;
}
