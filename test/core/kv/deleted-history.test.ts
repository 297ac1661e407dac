/** From command format 5 on, deleted data stays in the history until new writes need its space. */
import { expect, test } from "vitest";
import { KvStore } from "../../../src/core/kv/store.ts";
import { agesAt, apply, chunksOf, del, key, put, restore, restored, sums } from "./fixtures.ts";

const MIB = 1024 * 1024;
const QUOTA = 4 * MIB;
const range = { type: "delete", key: key("k"), end: key("l"), returnPrevious: false };
const DELETE_ALL = { type: "txn", compares: [], success: [range], failure: [] };

function storeOf(format = 5, bulkDeleteThreshold?: number): KvStore {
  const store = new KvStore(bulkDeleteThreshold);
  apply(store, { type: "format", format }, { type: "quota", bytes: QUOTA, isDiskLow: false });
  return store;
}

function fill(store: KvStore, prefix: string, valueBytes: number): void {
  for (let at = 0; apply(store, put(`${prefix}${at}`, "v".repeat(valueBytes))).ok; at++);
}

const withTtl = (name: string, ttlMs: number) => ({
  ...put(name, "v"),
  lease: { kind: "ttl", ttlMs },
});

test.each([0, 10_000])("a delete of a full store keeps its history: %i-byte values", (bytes) => {
  const store = storeOf();
  for (let at = 0; at < 300; at++) apply(store, put("hot", "v".repeat(10_000)));
  fill(store, "k", bytes);
  const good = store.revision;
  apply(store, DELETE_ALL);
  // Another node records the same delete key by key.
  const other = restore(new KvStore(1e9), chunksOf(store));
  for (const each of [store, other]) {
    for (let at = 0; at < 100; at++) apply(each, put("other", "v".repeat(100)));
    expect(each.problemAt(good)).toBeNull();
    const disk = { ageMs: 300_000, bytesMax: QUOTA / 2 };
    expect(each.compactionDue(agesAt(each, each.clusterTime), disk) ?? 0).toBeLessThanOrEqual(good);
    fill(each, "new", 10_000);
    expect(each.problemAt(good)).toBe("REVISION_COMPACTED");
    expect(each.historyBytes).toBeLessThan(QUOTA / 4);
  }
  expect(sums(chunksOf(other))).toEqual(sums(chunksOf(store)));
});

test("format 4 still trims the history of a large delete", () => {
  const store = storeOf(4);
  fill(store, "k", 10_000);
  const good = store.revision;
  apply(store, DELETE_ALL, put("a", "v"), put("a", "v"));
  expect(store.problemAt(good)).toBe("REVISION_COMPACTED");
});

test.each([
  ["updates", (at) => [put("hot", `${at}`.repeat(1_000))], 5 / 8],
  ["single deletes", (at) => [put(`k${at}`, "v".repeat(100)), del(`k${at}`)], 5 / 4],
])("the history of endless %s stays bounded", (_name, commands, share) => {
  const store = storeOf();
  let most = 0;
  for (let at = 0; at < 20_000; at++) {
    apply(store, ...commands(at));
    most = Math.max(most, store.historyBytes);
  }
  expect(most / QUOTA).toBeCloseTo(share, 1);
});

test("a full store accepts a put that does not grow its key, unless history counts", () => {
  const store = storeOf();
  apply(store, put("a", "12345"), withTtl("t", 1e6));
  const full = { type: "quota", bytes: store.usedBytes, isDiskLow: false };
  apply(store, full);
  expect(apply(store, put("a", "123456")).code).toBe("NO_SPACE");
  expect(apply(store, withTtl("a", 1e6)).code).toBe("NO_SPACE");
  expect(apply(store, put("a", "54321")).ok).toBe(true);
  expect(apply(store, put("t", "v".repeat(401))).ok).toBe(true);
  for (const more of [{ keepsHistory: true }, { isDiskLow: true }]) {
    expect(apply(store, { ...full, ...more }, put("a", "1")).code).toBe("NO_SPACE");
  }
});

test.each([1, 1e9])(
  "the deadlines of deleted TTLs last as long as the history: %i",
  (threshold) => {
    const store = storeOf(5, threshold);
    const names = ["k1", "k2", "overwritten", "due"];
    for (const name of names) apply(store, withTtl(name, name === "due" ? 1 : 1e6));
    const ids = names.map((name) => store.get(key(name)).lease);
    apply(store, { type: "renew", ids: [ids[0]] });
    const [first, second, third] = ids.map((id) => store.leases.get(id).deadline);
    apply(store, DELETE_ALL, put("overwritten", "v"), del("due"));
    const deadlines = (each) => ids.map((id) => each.leases.ended.deadlineOf(id));
    expect(deadlines(store)).toEqual([first, second, third, null]);
    expect(deadlines(restored(chunksOf(store)))).toEqual([first, second, third, null]);

    apply(store, { type: "compact", revision: store.revision - 2 });
    store.purge(100);
    expect(deadlines(store)).toEqual([null, null, third, null]);
    expect(deadlines(restored(chunksOf(store)))).toEqual([null, null, third, null]);
  },
);

test("format 4 records no deadlines, so a later upgrade finds the same state on all nodes", () => {
  const store = storeOf(4);
  apply(store, withTtl("k", 1e6), del("k"));
  const other = restored(chunksOf(store));
  for (const each of [store, other]) apply(each, { type: "format", format: 5 });
  expect(sums(chunksOf(other))).toEqual(sums(chunksOf(store)));
});
