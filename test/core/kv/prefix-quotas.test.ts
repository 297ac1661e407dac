/** Prefix quotas and usage in the store. usage-model.test.ts covers the decisions in general. */
import { expect, test, vi } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { validateCommand } from "../../../src/core/kv/commands/validate.ts";
import { formatOf } from "../../../src/core/kv/format.ts";
import { PREFIX_QUOTAS } from "../../../src/core/kv/snapshot/writer.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { snapshotFrom, storeFrom } from "../../etcd/files/fixtures.ts";
import { apply, chunksOf, compact, del, put, restored, run } from "./fixtures.ts";

const NONE = { isPerChild: false, bytesMax: null, keysMax: null };
const set = (prefix, limits) => {
  return { type: "prefixQuota", change: { type: "set", prefix, ...NONE, ...limits } };
};
const write = (key, value = "v") => ({ ...put(key, value), lease: { kind: "none" } });
const remove = (key, end) => ({ type: "delete", key, end, returnPrevious: false });
const txn = (...success) => ({ type: "txn", compares: [], success, failure: [] });

function storeAfter(...commands): KvStore {
  const store = new KvStore();
  apply(store, { type: "format", format: 4 }, ...commands);
  return store;
}

test("a prefix that is over its quota accepts writes that do not increase its usage", () => {
  const store = storeAfter(put("a/1", "11"), put("a/2", "22"), set("a/", { bytesMax: 1 }));
  const exceeded = { prefix: "a/", unit: "bytes", limit: 1 };
  expect(apply(store, put("a/1", "111"))).toMatchObject({ code: "NO_SPACE", exceeded });
  const passing = [
    put("a/1", "xx"),
    { ...put("a/1", ""), value: "keep" },
    txn(write("a/1", "x"), txn(write("a/2", "222"))),
    txn(write("a/3"), remove("a/1")),
    put("b/1", "other"),
    del("a/2"),
  ];
  for (const command of passing) expect(apply(store, command).ok).toBe(true);
});

test("a key in several overlapping deletes is subtracted from the usage only once", () => {
  const store = storeAfter(put("a/1", "v"), set("a/", { keysMax: 1 }));
  const deletes = [remove("a/1"), remove("a/", "a/2"), remove("", "a/11")];
  expect(apply(store, txn(...deletes, write("a/2"), write("a/3"))).code).toBe("NO_SPACE");
  expect(apply(store, txn(...deletes, write("a/2"))).ok).toBe(true);
});

test("writes far below the quota skip measuring the prefix, yet the limit stays exact", () => {
  const store = storeAfter(set("a/", { keysMax: 1_000 }));
  const sums = vi.spyOn(store.state.keyspace.index, "liveSumsOf");
  for (let n = 0; n < 500; n++) apply(store, put(`a/${n}`, "v"));
  expect(sums).toHaveBeenCalledOnce();
  for (let n = 500; n < 1_010; n++) apply(store, put(`a/${n}`, "v"));
  expect(store.liveKeys).toBe(1_000);
});

test("nested quotas measure each key of a transaction once, not once for each quota", () => {
  const limits = { isPerChild: true, keysMax: 1 };
  const store = storeAfter(...Array.from({ length: 200 }, (_, at) => set("a".repeat(at), limits)));
  const puts = Array.from({ length: 128 }, (_, at) => write(`${"a".repeat(4_000)}${at}`));
  const sums = vi.spyOn(store.state.keyspace.index, "liveSumsOf");
  expect(apply(store, txn(...puts)).ok).toBe(true);
  expect(sums.mock.calls.length).toBeLessThanOrEqual(128);
});

test("a failed condition is reported instead of an exceeded quota", () => {
  const store = storeAfter(set("", { keysMax: 0 }));
  const exists = { target: "version", relation: "=", number: 1 };
  expect(apply(store, put("a", "v", exists)).code).toBe("KEY_NOT_FOUND");
});

test("a refused write can be retried once it fits, and a cached response ignores the quota", () => {
  const store = storeAfter(set("a/", { keysMax: 0 }));
  const once = { type: "once", key: "k", command: put("a/1", "v") };
  expect(apply(store, once).code).toBe("NO_SPACE");
  expect(apply(store, set("a/", { keysMax: 1 }), once).ok).toBe(true);
  const replay = apply(store, del("a/1"), set("a/", { keysMax: 0 }), once);
  expect(replay).toMatchObject({ ok: true, isReplay: true });
});

test("at the maximum number of quotas, adding one fails but updating one succeeds", () => {
  const store = storeAfter(
    ...Array.from({ length: 1_000 }, (_, n) => set(`${n}/`, { keysMax: 1 })),
  );
  expect(apply(store, set("more/", { keysMax: 1 })).code).toBe("TOO_MANY_QUOTAS");
  expect(apply(store, set("7/", { keysMax: 2 })).ok).toBe(true);
});

test("a prefix quota needs command format 4, and a valid limit and prefix", () => {
  expect(formatOf(encodeCommand(set("a/", { keysMax: 1 })))).toBe(4);
  const invalid = [set("a/"), set("a/", { keysMax: -1 }), set("a".repeat(4_097), { keysMax: 1 })];
  for (const command of invalid) expect(validateCommand(command)?.code).toBe("INVALID_PARAM");
});

test("quotas survive a restore from a backup and from an etcd snapshot", () => {
  const store = storeAfter(put("a/1", "v"), set("\xff/", { keysMax: 0, isPerChild: true }));
  for (const copy of [restored(chunksOf(store)), storeFrom(snapshotFrom(store))]) {
    expect(copy.prefixQuotas).toEqual(store.prefixQuotas);
    expect(apply(restored(chunksOf(copy)), put("\xff/a/1", "v")).code).toBe("NO_SPACE");
  }
});

test("losing the prefix quotas changes the state digest at the next command", () => {
  const store = storeAfter(set("a/", { keysMax: 1 }));
  const copy = restored(chunksOf(store).filter(([kind]) => kind !== PREFIX_QUOTAS));
  for (const each of [store, copy]) apply(each, { type: "clock" });
  expect(copy.digest).not.toBe(store.digest);
});

function filled(count, nameOf): KvStore {
  const store = storeAfter();
  for (let from = 0; from < count; from += 1_000) {
    apply(store, txn(...Array.from({ length: 1_000 }, (_, n) => write(nameOf(from + n)))));
  }
  return store;
}

test("usage of a few sub-prefixes is measured in one step, however many keys they have", () => {
  const store = filled(20_000, (n) => `${n % 3}/${n}`);
  apply(store, put("0/0", "new"), put("x", ""), compact(store.revision + 2), put("0/0", "newer"));
  const first = store.readUsage({ prefix: "", depth: 1, limit: 9 }).next();
  expect(first).toMatchObject({ done: true, value: { keys: 20_001, historyBytes: 134 } });
});

test("many sub-prefixes are measured at one revision, despite concurrent writes", () => {
  const store = filled(5_000, (n) => `k${n}`);
  apply(store, { ...put("k999", ""), value: byteStringToBytes("large".repeat(9)) });
  const query = { prefix: "", depth: 1, limit: 3 };
  const expected = run(store.readUsage(query));
  expect(expected).toMatchObject({ keys: 5_000, omitted: 4_997, historyBytes: 133 });
  let slices = 0;
  const disturbed = run(store.readUsage(query), () => {
    apply(store, txn(remove("", null)), put(`k${slices++}`, "v"));
    apply(store, compact(store.revision));
    store.purge(10_000);
  });
  expect(disturbed).toEqual(expected);
  expect(slices).toBeGreaterThan(3);
});
