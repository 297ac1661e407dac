/** Revisions, conditions, compaction, ranges and the digest of the store. */
import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../src/lib/assert.ts";
import type { Command } from "../../../src/core/kv/commands/command.ts";
import { ABSENT, type Condition, EXISTS } from "../../../src/core/kv/commands/compare.ts";
import { type KvRefusal, KvStore } from "../../../src/core/kv/store.ts";
import {
  allAt,
  apply,
  runQuery,
  chunksOf,
  compact,
  del,
  key,
  put,
  withTextValue,
} from "./fixtures.ts";
import { corruptStore } from "./corrupt-store.ts";

const missing = null;

describe("revision and key metadata after commands", () => {
  const once = { version: 1, createRevision: 2, modRevision: 2 };
  test.each<[string, Command[], { revision: number; key: typeof once | null }]>([
    ["an empty store is at revision 1", [compact(1)], { revision: 1, key: missing }],
    ["a put creates the next revision", [put("k", "a")], { revision: 2, key: once }],
    [
      "a put of the same value also creates a revision",
      [put("k", "a"), put("k", "a")],
      { revision: 3, key: { version: 2, createRevision: 2, modRevision: 3 } },
    ],
    ["a put of an empty value creates the key", [put("k", "")], { revision: 2, key: once }],
    [
      "a put of another key leaves this key unchanged",
      [put("k", "a"), put("l", "a")],
      { revision: 3, key: once },
    ],
    [
      "a delete creates the next revision",
      [put("k", "a"), del("k")],
      { revision: 3, key: missing },
    ],
    ["deleting a missing key creates no revision", [del("k")], { revision: 1, key: missing }],
    [
      "a second delete creates no revision",
      [put("k", "a"), del("k"), del("k")],
      { revision: 3, key: missing },
    ],
    [
      "the version restarts after a delete",
      [put("k", "a"), put("k", "b"), del("k"), put("k", "c")],
      { revision: 5, key: { version: 1, createRevision: 5, modRevision: 5 } },
    ],
    ["a refused put creates no revision", [put("k", "a", EXISTS)], { revision: 1, key: missing }],
    [
      "a compaction creates no revision",
      [put("k", "a"), put("l", "b"), compact(3)],
      { revision: 3, key: once },
    ],
  ])("%s", (_, commands, expected) => {
    const store = new KvStore();
    const [first, ...more] = commands as [Command, ...Command[]];
    apply(store, first, ...more);
    expect(store.revision).toBe(expected.revision);
    const found = store.get(key("k"));
    if (expected.key === null) expect(found).toBeNull();
    else expect(found).toMatchObject(expected.key);
  });
});

describe("conditions", () => {
  const exists = [put("k", "a"), put("k", "b")] as const; // Version 2, revision 3.
  const gone = [put("k", "a"), del("k")] as const;
  const version = (n: number): Condition => ({ target: "version", relation: "=", number: n });
  const at = (n: number): Condition => ({ target: "modRevision", relation: "=", number: n });
  const notAt = (n: number): Condition => ({ target: "modRevision", relation: "!=", number: n });

  test.each<[string, readonly [Command, ...Command[]], Condition[], KvRefusal | "ok"]>([
    ["matching the current version succeeds", exists, [version(2)], "ok"],
    ["matching an old version fails", exists, [version(1)], "VERSION_MISMATCH"],
    ["create-only fails if the key exists", exists, [version(0)], "VERSION_MISMATCH"],
    ["create-only succeeds if the key was deleted", gone, [version(0)], "ok"],
    ["matching a version of a deleted key fails", gone, [version(1)], "KEY_NOT_FOUND"],
    ["matching the current revision succeeds", exists, [at(3)], "ok"],
    ["matching an old revision fails", exists, [at(2)], "PRECONDITION_FAILED"],
    ["matching the revision of the key's deletion fails", gone, [at(3)], "PRECONDITION_FAILED"],
    ["matching revision 0 succeeds for a deleted key", gone, [at(0)], "ok"],
    ["excluding the current revision fails", exists, [notAt(3)], "PRECONDITION_FAILED"],
    ["excluding an old revision succeeds", exists, [notAt(2)], "ok"],
    ["excluding a revision succeeds for a deleted key", gone, [notAt(2)], "ok"],
    ["requiring existence succeeds if the key exists", exists, [EXISTS], "ok"],
    ["requiring existence fails for a deleted key", gone, [EXISTS], "PRECONDITION_FAILED"],
    ["requiring absence succeeds for a deleted key", gone, [ABSENT], "ok"],
    ["requiring absence fails if the key exists", exists, [ABSENT], "PRECONDITION_FAILED"],
    ["several conditions succeed if all hold", exists, [version(2), at(3), EXISTS], "ok"],
    [
      "the first failed condition determines the error",
      exists,
      [version(2), at(1), version(9)],
      "PRECONDITION_FAILED",
    ],
  ])("%s", (_, before, conditions, expected) => {
    for (const command of [put("k", "new", ...conditions), del("k", ...conditions)]) {
      const store = new KvStore();
      apply(store, ...before);
      const { revision } = store;
      const old = store.get(key("k"));
      const result = apply(store, command);
      expect(result.ok ? "ok" : result.code).toBe(expected);
      if (result.ok) continue;
      expect(store.revision).toBe(revision);
      expect(store.get(key("k"))).toEqual(old);
      expect(result.current === null).toBe(old === null);
    }
  });

  test("a failed condition returns the key's current metadata", () => {
    const store = new KvStore();
    expect(apply(store, put("k", "a"), put("k", "b", version(7)))).toEqual({
      ok: false,
      code: "VERSION_MISMATCH",
      revision: 2,
      current: { version: 1, createRevision: 2, modRevision: 2 },
    });
  });
});

test("the previous version is returned only on request", () => {
  const store = new KvStore();
  const previousOf = (command: Command) => {
    const result = apply(store, command);
    return result.ok ? withTextValue(result.previous) : "refused";
  };
  const first = { key: "k", value: "a", version: 1, createRevision: 2, modRevision: 2 };
  expect(previousOf(put("k", "a"))).toBeNull();
  expect(previousOf({ ...put("k", "b"), returnPrevious: false } as Command)).toBeNull();
  expect(previousOf(put("k", "c"))).toEqual({ ...first, value: "b", version: 2, modRevision: 3 });
  expect(previousOf(del("k"))).toMatchObject({ value: "c", version: 3 });
  expect(previousOf(del("k"))).toBeNull();
});

describe("compaction", () => {
  const written = () => {
    const store = new KvStore();
    apply(store, put("a", "1"), put("b", "1"), put("a", "2"), del("b"), put("a", "3"));
    return store;
  };

  test.each<[number, KvRefusal | "ok"]>([
    [0, "REVISION_COMPACTED"],
    [3, "REVISION_COMPACTED"],
    [4, "REVISION_COMPACTED"],
    [5, "ok"],
    [6, "ok"],
    [7, "REVISION_IN_FUTURE"],
  ])(
    "compacting to revision %i after compacting to revision 4 returns %s",
    (revision, expected) => {
      const store = written();
      apply(store, compact(4));
      const result = apply(store, compact(revision));
      expect(result.ok ? "ok" : result.code).toBe(expected);
      expect(store.compactRevision).toBe(expected === "ok" ? revision : 4);
    },
  );

  test("only revisions from the compaction revision on are readable", () => {
    const store = written();
    const before = [4, 5, 6].map((revision) => allAt(store, revision));
    apply(store, compact(4));
    expect([3, 4, 6, 7].map((at) => store.problemAt(at))).toEqual([
      "REVISION_COMPACTED",
      null,
      null,
      "REVISION_IN_FUTURE",
    ]);
    expect([4, 5, 6].map((revision) => allAt(store, revision))).toEqual(before);
    expect(() => store.getAt(key("a"), 3)).toThrow(AssertionError);
    expect(() => allAt(store, 7)).toThrow(AssertionError);
  });

  test("a frequently rewritten key retains only uncompacted versions", () => {
    const store = new KvStore();
    for (let i = 0; i < 500; i++) {
      apply(store, put("k", "x".repeat(100)), del("k"), put("k", "y"));
      apply(store, compact(store.revision - 2));
    }
    expect(store.historyBytes).toBeLessThan(1000);
    // The snapshot shows what is retained: one base version and three changes.
    expect(chunksOf(store).reduce((sum, chunk) => sum + chunk.length, 0)).toBeLessThan(200);
  });
});

describe("ranges", () => {
  const store = new KvStore();
  apply(store, put("a", "1"), put("b", "2"), put("c", "3"), put("d", "4"), del("b"), put("e", "5"));

  test.each<[string, { start: string; end: string | null; at: number; limit: number }, string]>([
    ["an unbounded range returns all keys", { start: "", end: null, at: 7, limit: 9 }, "a c d e"],
    ["the end key is exclusive", { start: "a", end: "d", at: 7, limit: 9 }, "a c"],
    ["a range can start at a missing key", { start: "b", end: null, at: 7, limit: 9 }, "c d e"],
    [
      "a read at an old revision includes a key deleted later",
      { start: "", end: null, at: 5, limit: 9 },
      "a b c d",
    ],
    ["a read before the first write is empty", { start: "", end: null, at: 1, limit: 9 }, ""],
    [
      "`more` is unset if the keys exactly fill the limit",
      { start: "", end: null, at: 7, limit: 4 },
      "a c d e",
    ],
    [
      "`more` is set if one key exceeds the limit",
      { start: "", end: null, at: 7, limit: 3 },
      "a c d …",
    ],
    ["`more` ignores keys beyond the end", { start: "", end: "d", at: 7, limit: 2 }, "a c"],
    ["`more` ignores keys of other revisions", { start: "", end: null, at: 3, limit: 2 }, "a b"],
    ["a range that ends before its start is empty", { start: "d", end: "b", at: 7, limit: 9 }, ""],
    ["a range that ends at its start is empty", { start: "c", end: "c", at: 7, limit: 9 }, ""],
  ])("%s", (_, { start, end, at, limit }, expected) => {
    const query = { key: key(start), end: end === null ? null : key(end), limit };
    const { items, more } = runQuery(store, at, query);
    expect([...items.map((item) => item.key), ...(more ? ["…"] : [])].join(" ")).toBe(expected);
  });

  test("pages at one revision are consistent despite concurrent writes", () => {
    const paged = new KvStore();
    for (let i = 0; i < 20; i++) apply(paged, put(`k${String(i).padStart(2, "0")}`, "old"));
    const { revision } = paged;
    const expected = allAt(paged, revision);
    const found: unknown[] = [];
    let start = key("");
    for (let more = true; more; ) {
      const page = runQuery(paged, revision, { key: start, end: null, limit: 3 });
      found.push(...page.items.map(withTextValue));
      start = key(`${page.items.at(-1)?.key}\0`);
      apply(paged, put("k05", "new"), del("k10"), put("k10a", "new"), compact(revision));
      more = page.more;
    }
    expect(found).toEqual(expected);
  });
});

describe("the digest", () => {
  test.each<[string, (store: KvStore) => void]>([
    ["a different command", (store) => apply(store, put("k", "b"))],
    [
      "a command at a different time",
      (store) => store.apply(new Uint8Array([1, 3, 1]), store.clusterTime + 2),
    ],
    ["an extra command", (store) => apply(store, compact(1), compact(1))],
    ["a refused command", (store) => apply(store, compact(9))],
  ])("differs after %s", (_, change) => {
    const [one, other] = [new KvStore(), new KvStore()];
    apply(one, compact(1));
    change(other);
    expect(other.digest).not.toBe(one.digest);
  });

  test("differs if the same command has a different result", () => {
    const [one, other] = [new KvStore(), new KvStore()];
    for (const store of [one, other]) apply(store, put("k", "a"));
    corruptStore(other, "k", { version: 2 });
    expect(other.digest).toBe(one.digest);
    for (const store of [one, other]) apply(store, put("k", "b"));
    expect(other.revision).toBe(one.revision);
    expect(other.digest).not.toBe(one.digest);
  });
});

test("a batch of expired leases is limited by key count, but has at least one lease", () => {
  const store = new KvStore();
  for (const id of [1, 2, 3]) apply(store, { type: "grant", id, ttlMs: 1_000 });
  for (const [name, id] of Object.entries({ a: 1, b: 1, c: 1, d: 2, e: 2 })) {
    apply(store, { ...put(name, ""), lease: { kind: "lease", id } } as Command);
  }
  const due = [1, 3, 4, 5, 6].map((keysMax) => store.leases.due(1e6, keysMax));
  expect(due).toEqual([[1], [1], [1], [1, 2], [1, 2, 3]]);
});

test("an undecodable command or a decreasing time fails an assertion", () => {
  const store = new KvStore();
  expect(() => store.apply(new Uint8Array([9]), 1)).toThrow(AssertionError);
  apply(store, put("k", "a"));
  expect(() => store.apply(new Uint8Array([1, 3, 1]), 0)).toThrow(AssertionError);
});

test("the replay of a response does not count as an operation", () => {
  const store = new KvStore();
  const once = { type: "once", key: "retry", command: put("a", "1") };
  expect(apply(store, once, once)).toMatchObject({ isReplay: true });
  expect(store.operations.put).toBe(1);
});
