/** Compares usage and the decisions of prefix quotas with a naive model. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { validateCommand } from "../../../src/core/kv/commands/validate.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { sized } from "../../support/sized.ts";
import { apply, chunksOf, put as putOf, restore, run } from "./fixtures.ts";
import { UsageModel } from "./usage-model.ts";

/** Every delete of three keys or more is a bulk deletion. */
const BULK = 2;
const LEASE = 1;

const of = fc.constantFrom;
const record = (type, fields = {}) => fc.record({ type: of(type), ...fields });
const parts = (minLength, maxLength) =>
  fc
    .array(of("a/", "a/", "b/", "/", "a", "\xff"), { minLength, maxLength })
    .map((all) => all.join(""));
const key = parts(1, 3);
const prefix = parts(0, 2);
/** Values are numbers, so that every key can be incremented. */
const value = of("1", "9", "99", "1234567").map(byteStringToBytes);
const lease = of({ kind: "none" }, { kind: "lease", id: LEASE });
const range = fc.oneof(fc.record({ key }), fc.record({ key: prefix, end: fc.option(key) }));
const limit = (max) => fc.option(fc.nat({ max }), { freq: 3 });

const put = record("put", { key, value, lease, conditions: of([]), returnPrevious: of(false) });
const leaf = fc.oneof(
  put,
  put,
  range.map((each) => ({ type: "delete", ...each, returnPrevious: false })),
  record("increment", { key, by: of(1, 1_000), initial: of(0) }),
);
const exists = key.map((name) => ({ key: name, target: "version", relation: ">", number: 0 }));
const txnOf = (operation) => {
  const list = fc.array(operation, { maxLength: 4 });
  const compares = fc.array(exists, { maxLength: 1 });
  return record("txn", { compares, success: list, failure: list });
};
const importedChange = fc.oneof(
  record("put", { key, value, version: of(1), createRevision: of(2), lease: of(0, LEASE) }),
  record("delete", { range }),
);
const importedRevision = fc.record({
  revision: of(2),
  changes: fc.array(importedChange, { minLength: 1, maxLength: 2 }),
});
const quota = record("set", {
  prefix,
  isPerChild: fc.boolean(),
  bytesMax: limit(1_000),
  keysMax: limit(6),
});
const command = fc
  .oneof(
    { weight: 6, arbitrary: put },
    { weight: 8, arbitrary: txnOf(fc.oneof(leaf, leaf, leaf, txnOf(leaf))) },
    { weight: 3, arbitrary: record("prefixQuota", { change: quota }) },
    record("prefixQuota", { change: record("delete", { prefix }) }),
    {
      weight: 2,
      arbitrary: record("import", {
        leases: of([]),
        revisions: fc.array(importedRevision, { minLength: 1, maxLength: 3 }),
      }),
    },
    of({ type: "revoke", id: LEASE }, { type: "expire", ids: [LEASE] }),
    of({ type: "compact", revision: 0 }),
  )
  .filter((each) => validateCommand(each) === null);
const step = fc.record({ command, prefix, depth: of(1, 1, 2), choice: fc.nat({ max: 11 }) });

const byName = (children) => children.map((each) => JSON.stringify(each)).sort();
const ascending = (numbers) => numbers.toSorted((a, b) => a - b);

function checkUsage(store, model, { prefix: start, depth }) {
  const expected = model.usage(start, depth);
  const report = run(store.readUsage({ prefix: start, depth, limit: 1_000 }));
  expect(byName(report.children)).toEqual(byName(expected));
  const totals = (children) => ascending(children.map((each) => each.bytes + each.historyBytes));
  const few = run(store.readUsage({ prefix: start, depth, limit: 2 }));
  expect(totals(few.children)).toEqual(totals(expected).slice(-2));
  expect(few.omitted).toBe(Math.max(0, expected.length - 2));
  const all = run(store.readUsage({ prefix: "", depth, limit: 1 }));
  const { liveKeys: keys, liveBytes: bytes, historyBytes } = store;
  expect(all).toMatchObject({ keys, bytes, historyBytes });
  const shares = run(store.measureQuotas()).map(({ share }) => share);
  expect(ascending(shares)).toEqual(ascending(model.shares()));
}

test("usage and quota decisions match the model, also after a restore", async () => {
  const counts = { refused: 0, passed: 0 };
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), (steps) => {
    const model = new UsageModel();
    const original = new KvStore(BULK);
    apply(original, { type: "format", format: 4 });
    let copy = restore(new KvStore(BULK), chunksOf(original));
    const both = (each) => [apply(original, each), apply(copy, each)];
    for (const [at, { command: given, choice, ...query }] of steps.entries()) {
      both({ type: "grant", id: LEASE, ttlMs: 0 });
      const revision = Math.max(1, original.compactRevision, model.revision - choice);
      const plain = given.type === "compact" ? { ...given, revision } : given;
      const isRetriable = choice < 3 && plain.type !== "expire";
      const exceeded = model.apply(plain);
      const [result, other] = both(
        isRetriable ? { type: "once", key: `${at}`, command: plain } : plain,
      );
      expect(other).toEqual(result);
      expect(result.code === "NO_SPACE").toBe(exceeded.length > 0);
      expect(exceeded.length > 0 ? exceeded : [undefined]).toContainEqual(result.exceeded);
      expect([original.revision, copy.digest]).toEqual([model.revision, original.digest]);
      counts[exceeded.length > 0 ? "refused" : "passed"]++;
      if (choice % 6 === 0) copy = restore(new KvStore(BULK), chunksOf(copy));
      checkUsage(choice % 2 === 0 ? copy : original, model, query);
    }
  });
  await fc.assert(property, { numRuns: sized(60, 2_000) });
  expect(Math.min(counts.refused, counts.passed)).toBeGreaterThan(100);
});

test("measuring history usage does not visit keys that were never overwritten", () => {
  const store = new KvStore();
  const keyOf = (n) => `${n % 3}/${n}`;
  for (let n = 0; n < 6_000; n++) apply(store, putOf(keyOf(n), "v"));
  for (let n = 0; n < 6_000; n += 1_001) apply(store, putOf(keyOf(n), "w"));
  const { done, value: report } = store.readUsage({ prefix: "", depth: 1, limit: 9 }).next();
  expect(done).toBe(true);
  expect(report).toMatchObject({ keys: 6_000, historyBytes: store.historyBytes });

  for (let n = 0; n < 6_000; n += 7) apply(store, putOf(keyOf(n), "x"));
  for (let n = 0; n < 6_000; n += 5) apply(store, putOf(keyOf(n + 6_000), "x"));
  apply(store, { type: "compact", revision: store.revision - 1_500 });
  const usageOf = (start) => run(store.readUsage({ prefix: start, depth: 1, limit: 9 }));
  const parts = ["0/", "1/", "2/"].map((each) => usageOf(each).historyBytes);
  expect(parts.reduce((sum, each) => sum + each)).toBe(store.historyBytes);
  const children = usageOf("").children.map((each) => each.historyBytes);
  expect(ascending(children)).toEqual(ascending(parts));
});
