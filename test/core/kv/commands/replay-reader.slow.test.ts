/** A repeated write gets the result of its first attempt, with the values that it has read. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Command } from "../../../../src/core/kv/commands/command.ts";
import { validateTxn } from "../../../../src/core/kv/commands/validate-txn.ts";
import { FORMAT } from "../../../../src/core/kv/format.ts";
import { withoutValues } from "../../../../src/core/kv/idempotency.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import { someName, someQuery, someTxn } from "../commands.ts";
import { apply, chunksOf, compact, del, key, put, restored, run } from "../fixtures.ts";
import { filled } from "../large-stores.ts";

const ALL = { key: key(""), end: null };
const GET_ALL = { type: "get", ...ALL, limit: 0, keysOnly: false, countOnly: false } as const;
const DELETE_ALL = { type: "delete", ...ALL, returnPrevious: true } as const;

const once = (command, id = "id"): Command => ({ type: "once", key: id, command });
const txnOf = (...success) => ({ type: "txn", compares: [], success, failure: [] }) as const;

/** Repeats a write, and returns its rebuilt result or null. */
function repeat(store: KvStore, command, id = "id", between = () => {}) {
  const cached = apply(store, once(command, id));
  expect(cached.isReplay).toBe(true);
  return cached.ok ? run(store.readReplay(command, cached, 1e9), between) : cached;
}

/** Values may be views of larger buffers, so they are compared as text. */
function plain(result) {
  return JSON.stringify({ ...result, isReplay: undefined }, (_name, value) => {
    if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
    if (typeof value === "bigint") return String(value);
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject ? Object.fromEntries(Object.entries(value).toSorted(byName)) : value;
  });
}

const byName = ([a], [b]) => a.localeCompare(b);

const somePut = fc.tuple(someName, fc.nat(9)).map(([name, value]) => put(name, String(value)));
const someRange = fc.record(
  { key: someName.map(key), end: fc.option(someName.map(key)) },
  { requiredKeys: ["key"] },
);
/** Operations that cannot fail, so that most transactions run, and read their own writes. */
const someOperation = fc.oneof(
  somePut.map((each) => ({ ...each, lease: { kind: "none" } })),
  someRange.map((range) => ({ type: "delete", ...range, returnPrevious: true })),
  someQuery.map(({ revision: _revision, ...query }) => ({ type: "get", ...query })),
  fc.nat(3).map((limit) => ({ ...GET_ALL, limit })),
);
const someWrite = fc.oneof(
  somePut,
  someName.map((name) => del(name)),
  someTxn.map((txn) => ({ type: "txn", ...txn })),
  {
    weight: 3,
    arbitrary: fc
      .array(someOperation, { maxLength: 5 })
      .map((operations) => txnOf(...operations))
      .filter((txn) => validateTxn(txn) === null),
  },
);
const someStep = fc.oneof(
  { weight: 4, arbitrary: somePut },
  { weight: 8, arbitrary: someWrite },
  { weight: 1, arbitrary: fc.constant({ type: "restart" }) },
  { weight: 1, arbitrary: fc.nat(6).map((back) => ({ type: "compact", back })) },
);

test("a repeat equals the first result, and is unavailable only after a compaction", async () => {
  const seen = { rebuilt: 0, unavailable: 0 };
  const someSteps = fc.array(someStep, { minLength: 10, maxLength: 25 });
  await fc.assert(
    // With the lower threshold, a range is deleted as one change of the history.
    fc.property(someSteps, fc.constantFrom(1, 4_096), (steps, bulkDeleteThreshold) => {
      let store = new KvStore(bulkDeleteThreshold);
      apply(store, { type: "format", format: FORMAT });
      const writes = [];
      for (const [at, step] of steps.entries()) {
        if (step.type === "restart") store = restored(chunksOf(store));
        else if (step.type === "compact") {
          apply(store, compact(Math.max(1, store.revision - step.back)));
          store.purge(Number.MAX_SAFE_INTEGER);
        } else {
          const before = store.revision;
          const first = apply(store, once(step, `id${at}`));
          const isPast = JSON.stringify(step, ["success", "failure", "revision"]).includes("rev");
          writes.push({ id: `id${at}`, step, first, oldestRead: isPast ? 0 : before });
        }
      }
      for (const { id, step, first, oldestRead } of writes) {
        const again = repeat(store, step, id);
        const hasValues = plain(withoutValues(first)) !== plain(first);
        const mayBeUnavailable = hasValues && oldestRead < store.compactRevision;
        if (hasValues) seen[again === null ? "unavailable" : "rebuilt"] += 1;
        if (again !== null || !mayBeUnavailable) expect(plain(again)).toBe(plain(first));
      }
    }),
    { numRuns: 300 },
  );
  expect(seen.rebuilt).toBeGreaterThan(300);
  expect(seen.unavailable).toBeGreaterThan(100);
});

test("a write that has read no value needs no history", () => {
  const store = new KvStore();
  const command = txnOf(GET_ALL, { ...put("a", "1"), lease: { kind: "none" } });
  const first = apply(store, once(command));
  apply(store, put("a", "2"), compact(3));
  expect(plain(repeat(store, command))).toBe(plain(first));
});

test("the values from before a restore are unavailable", () => {
  const store = new KvStore();
  apply(store, put("a", "1"), once(del("a")), { type: "bump", revision: 1_000 });
  expect(repeat(store, del("a"))).toBeNull();
});

test("a large result is rebuilt in slices, and outlasts a compaction between them", () => {
  const store = filled(10_000);
  const first = apply(store, once(txnOf(DELETE_ALL)));
  let slices = 0;
  const again = repeat(store, txnOf(DELETE_ALL), "id", () => {
    apply(store, put("other", String(slices++)));
    apply(store, compact(store.revision));
    store.purge(Number.MAX_SAFE_INTEGER);
  });
  expect(slices).toBeGreaterThan(2);
  expect(again.txn.results[0].previous).toHaveLength(10_000);
  expect(plain(again) === plain(first)).toBe(true);
});

test("the result of another command with the same checksum is not completed", () => {
  const store = new KvStore();
  apply(store, put("a", "1"), put("b", "2"));
  const deleteA = { type: "delete", key: key("a"), returnPrevious: false };
  const cached = withoutValues(apply(store, txnOf({ ...GET_ALL, limit: 1 }, deleteA)));
  const read = (command, bytesMax = 1e9) => run(store.readReplay(command, cached, bytesMax));
  expect(read(txnOf(GET_ALL, DELETE_ALL))).toBeNull();
  expect(read(txnOf(DELETE_ALL, GET_ALL))).toBeNull();
  expect(read(txnOf(GET_ALL, deleteA, GET_ALL))).toBeNull();
  expect(read(txnOf(GET_ALL, deleteA), 3)).toBeNull();
  expect(read(txnOf(GET_ALL, deleteA)).txn.results[0].items[1].value).toEqual(
    byteStringToBytes("2"),
  );
});
