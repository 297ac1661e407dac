/** Bulk deletions take little work, and are indistinguishable from individual deletions. */
import { expect, test, vi } from "vitest";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import type { Command, Put } from "../../../../src/core/kv/commands/command.ts";
import { DeletedRange, expandChanges } from "../../../../src/core/kv/mvcc/deleted-range.ts";
import { Rows } from "../../../../src/core/kv/mvcc/rows.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import type { LiveVersion } from "../../../../src/core/kv/mvcc/version.ts";
import { VersionTree } from "../../../../src/core/kv/mvcc/version-tree.ts";
import {
  allAt,
  apply,
  chunksOf,
  compact,
  key,
  pageQuery,
  put,
  restore,
  restored,
  sums,
} from "../fixtures.ts";

const KEYS = 10_000;

function nameOf(at: number): string {
  return `m/${String(at).padStart(6, "0")}`;
}

function deleteOf(prefix: string): Command {
  const operation = { key: key(prefix), end: key(`${prefix}~`), returnPrevious: false };
  return { type: "txn", compares: [], success: [{ type: "delete", ...operation }], failure: [] };
}

function changesOf(store: KvStore, from: number): unknown[] {
  return Array.from(expandChanges(store.changesFrom(from)), (change) => {
    return [change.key, change.modRevision, change.stored?.length, change.prev?.modRevision];
  });
}

function filled(store: KvStore, lease: "none" | "ttl" = "none"): KvStore {
  const choice = lease === "ttl" ? { kind: lease, ttlMs: 1e9 } : { kind: lease };
  const about = { conditions: [], returnPrevious: false, lease: choice };
  for (let at = 0; at < KEYS; at++) {
    apply(store, { type: "put", key: key(nameOf(at)), value: byteStringToBytes("v"), ...about });
  }
  return store;
}

test("a range is counted, measured and removed without visiting each key", () => {
  const rows = new Rows();
  const tree = new VersionTree<LiveVersion>(rows);
  const fields = { stored: new Uint8Array(5), version: 1, createRevision: 2, modRevision: 2 };
  for (let at = 0; at < KEYS; at++) tree.append(rows.add({ key: key(nameOf(at)), ...fields }));
  const looks = vi.spyOn(rows, "sizeOf");
  const [start, end] = [key(nameOf(100)), key(nameOf(KEYS - 100))];
  expect(tree.sumsOf(start, end).count).toBe(KEYS - 200);
  expect(tree.cut({ start, end, lease: null }).sums.count).toBe(KEYS - 200);
  expect(tree.sums.count).toBe(200);
  expect(looks.mock.calls.length).toBeLessThan(500);
});

test("a key between two deleted keys survives a snapshot and restore", () => {
  const success = ["a", "c"].map((name) => {
    return { type: "delete", key: key(name), returnPrevious: false } as const;
  });
  const store = new KvStore();
  apply(store, put("a", "v"), put("b", "v"), put("c", "v"));
  apply(store, { type: "txn", compares: [], success, failure: [] });
  const again = restore(new KvStore(1), chunksOf(store));
  expect(allAt(again, again.revision)).toEqual(allAt(store, store.revision));
  expect(again.get(key("b"))).not.toBeNull();
});

test("a bulk deletion takes one history record, but reads like individual deletions", () => {
  const [many, single] = [filled(new KvStore()), filled(new KvStore(Number.POSITIVE_INFINITY))];
  const length = many["keyspace"]["history"]["count"];
  for (const store of [many, single]) apply(store, put("n", "v"), deleteOf("m/"), put("m/1", "v"));
  const { revision } = many;
  expect(many["keyspace"]["history"]["count"]).toBe(length + 3);
  expect(single["keyspace"]["history"]["count"]).toBe(length + KEYS + 2);
  const chunks = chunksOf(many);
  expect(sums(chunks)).toEqual(sums(chunksOf(single)));
  const again = restored(chunks);
  expect(again["keyspace"]["history"]["count"]).toBe(length + 3);
  for (const store of [many, again]) {
    expect([store.digest, store.historyBytes]).toEqual([single.digest, single.historyBytes]);
    expect(allAt(store, revision)).toEqual(allAt(single, revision));
    expect(allAt(store, revision - 2)).toEqual(allAt(single, revision - 2));
    expect(changesOf(store, revision - 1)).toEqual(changesOf(single, revision - 1));
    apply(store, compact(revision));
    store.purge(1e9);
    const { index } = store["keyspace"];
    expect([...index.allAt(0)][0]?.key).toBe("m/1");
    expect(store["keyspace"]["history"]["count"]).toBe(1);
  }
});

test("bulk-deleted keys are detached from leases gradually, or at the next command", () => {
  const store = filled(new KvStore(), "ttl");
  apply(store, deleteOf("m/"));
  expect(store.leases.size).toBe(KEYS);
  let steps = 1;
  while (!store.settle()) steps++;
  expect(steps).toBeGreaterThan(100);
  expect(store.leases.size).toBe(0);
  const other = restore(new KvStore(), chunksOf(filled(new KvStore(), "ttl")));
  apply(other, deleteOf("m/"), { type: "clock" });
  expect(other.leases.size).toBe(0);
});

test("revoking a large lease takes one history record, and keeps other leases' keys", () => {
  const stores = [new KvStore(), new KvStore(Number.POSITIVE_INFINITY)] as const;
  for (const store of stores) {
    for (const id of [7, 8]) apply(store, { type: "grant", id, ttlMs: 1e9 });
    for (let at = 0; at < KEYS; at++) {
      const lease = { kind: "lease", id: at % 2 === 0 ? 7 : 8 } as const;
      apply(store, { ...(put(nameOf(at), "v") as Put), lease });
    }
  }
  const [many, single] = stores;
  const length = many["keyspace"]["history"]["count"];
  for (const store of stores) apply(store, { type: "revoke", id: 7 });
  expect(many["keyspace"]["history"]["count"]).toBe(length + 1);
  expect([many.liveKeys, many.digest]).toEqual([KEYS / 2, single.digest]);
  expect(sums(chunksOf(many))).toEqual(sums(chunksOf(single)));
});

const NAMES = ["a/1", "a/2", "b/1", "b/2"];

test("reads at the current revision do not search bulk deletions", () => {
  const store = new KvStore(1);
  const write = () => NAMES.map((name) => apply(store, put(name, "v")));
  for (let at = 0; at < 3; at++) {
    write();
    apply(store, deleteOf("a/"), deleteOf("b/"));
  }
  const looks = [vi.spyOn(DeletedRange.prototype, "of"), vi.spyOn(DeletedRange.prototype, "from")];
  write();
  const { revision } = store;
  expect(countsAt(store, revision)).toEqual([NAMES.length, NAMES.length, NAMES.length]);
  for (const look of looks) expect(look).not.toHaveBeenCalled();
  for (const look of looks) look.mockRestore();
  const found = Array.from({ length: revision }, (_, at) => countsAt(store, at + 1));
  const each = [1, 2, 3, 4, 2, 0];
  const counts = [0, ...each, ...each, ...each, 1, 2, 3, 4];
  expect(found).toEqual(counts.map((count) => [count, count, count]));
});

/** Counts the keys at a revision in three ways: forward list, reverse list and single gets. */
function countsAt(store: KvStore, revision: number): readonly number[] {
  const query = pageQuery({ isReverse: true, limit: 100, keysOnly: true });
  const page = store.readPage(query, revision, 1e6).next().value;
  const single = NAMES.filter((name) => store.getAt(key(name), revision) !== null);
  return [allAt(store, revision).length, page?.items.length ?? 0, single.length];
}
