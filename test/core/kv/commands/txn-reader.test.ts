/** Read-only transactions run in slices, with the same results as through the log. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Operation, Txn } from "../../../../src/core/kv/commands/operation.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import { apply, compact, del, key, put, run } from "../fixtures.ts";
import { DELETE_ALL, filled } from "../large-stores.ts";

const name = fc.constantFrom(..."abcde".split(""));
const range = fc.record(
  { key: name.map(key), end: fc.option(name.map(key)) },
  { requiredKeys: ["key"], noNullPrototype: true },
);
const relation = fc.constantFrom("=", "!=", "<", ">");
const comparison = fc.oneof(
  fc.record({ target: fc.constant("version"), relation, number: fc.nat(2) }),
  fc.record({ target: fc.constant("value"), relation, value: name.map(byteStringToBytes) }),
);
const reading = fc.record(
  {
    limit: fc.nat(2),
    keysOnly: fc.boolean(),
    countOnly: fc.boolean(),
    revision: fc.integer({ min: 2, max: 9 }),
  },
  { requiredKeys: ["limit", "keysOnly", "countOnly"] },
);
const { txn } = fc.letrec((tie) => {
  const get = fc.tuple(range, reading).map(([a, b]) => ({ type: "get", ...a, ...b }));
  const list = fc.array(fc.oneof({ maxDepth: 2 }, get, tie("txn")), { maxLength: 3 });
  const compare = fc.tuple(range, comparison).map(([a, b]) => ({ ...a, ...b }));
  const compares = fc.array(compare, { maxLength: 2 });
  return { txn: fc.record({ type: fc.constant("txn"), compares, success: list, failure: list }) };
});

test("a read-only transaction returns the same result when it bypasses the log", async () => {
  const store = new KvStore();
  apply(store, put("a", "a"), put("b", "c"), put("a", "b"), put("c", "c"), put("d", "a"));
  apply(store, del("b"), put("d", "e"), compact(3));
  await fc.assert(
    fc.property(txn, (each) => {
      expect(run(store.readTxn(each, null, 1e9))).toEqual(apply(store, each));
    }),
    { numRuns: 300 },
  );
});

test("a read-only transaction may exceed the read budget, and sees a single revision", () => {
  const count = 15_000;
  const store = filled(count);
  const { revision } = store;
  const all = { key: key(""), end: null };
  const get: Operation = { type: "get", ...all, limit: 0, keysOnly: false, countOnly: false };
  const compares = [{ ...all, target: "version", relation: "=", number: 1 }] as const;
  const large: Txn = { compares, success: [get, get], failure: [] };
  expect(apply(store, { type: "txn", ...large })).toMatchObject({ code: "TXN_TOO_LARGE" });
  expect(run(store.readTxn(large, null, 3e6))).toMatchObject({ code: "TXN_TOO_LARGE" });
  let slices = 0;
  const result = run(store.readTxn(large, null, 1e9), () => {
    if (++slices === 1) apply(store, DELETE_ALL, put("later", "v"), compact(revision + 2));
    store.purge(1e9);
  });
  expect(slices).toBeGreaterThan(10);
  expect([result.revision, result.txn.succeeded]).toEqual([revision, true]);
  expect(result.txn.results.map(({ items }) => items.length)).toEqual([count, count]);
});
