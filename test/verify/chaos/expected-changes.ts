/** Extracts from a store the changes that watches should report. */
import { expandChanges } from "../../../src/core/kv/mvcc/deleted-range.ts";
import type { KvStore } from "../../../src/core/kv/store.ts";
import { expectedChange } from "../../core/watch/expected-change.ts";
import type { Change } from "../../core/watch/validate.ts";

/** The history recovered from a node's disk. */
export interface OnDisk {
  /** The compaction revision. */
  readonly since: number;
  readonly changes: readonly Change[];
}

/** Reads the store's uncompacted history. Keys and values must be ASCII. */
export function changesOf(store: KvStore): OnDisk {
  const since = store.compactRevision;
  const changes = [...expandChanges(store.changesFrom(since))].map(expectedChange);
  return { since, changes: changes.filter(({ revision }) => revision > since) };
}
