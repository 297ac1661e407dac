/** The read budget of transactions is deterministic, and is checked before any write. */
import { describe, expect, test } from "vitest";
import { byteStringToBytes } from "../../../../src/lib/bytes.ts";
import { encodeCommand, type PlainCommand } from "../../../../src/core/kv/commands/command.ts";
import type { Compare } from "../../../../src/core/kv/commands/compare.ts";
import type { Operation } from "../../../../src/core/kv/commands/operation.ts";
import { FIXED_RULES, rulesOfFormat } from "../../../../src/core/kv/rules.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { apply, chunksOf, compact, key, restored } from "../fixtures.ts";

const { readKeyBytes: READ_KEY_BYTES, txnRevisionsMax: TXN_REVISIONS_MAX } = FIXED_RULES;
/** A new store has the rules of format 1. */
const { txnReadBytesMax: TXN_READ_BYTES_MAX, txnKeysMax: TXN_KEYS_MAX } = rulesOfFormat(1);
const ALL = { key: key(""), end: null } as const;
type TxnCommand = Extract<PlainCommand, { readonly type: "txn" }>;

/** Eight values of this size, with their keys, exceed the budget. */
const LARGE = TXN_READ_BYTES_MAX / 8;
/** The maximum number of operations in a transaction, minus one. */
const DELETED_COUNTS = 127;

function get(prefix: string, more: Partial<Extract<Operation, { type: "get" }>> = {}): Operation {
  const range = { key: key(prefix), end: key(`${prefix}~`) };
  return { type: "get", ...range, limit: 0, keysOnly: false, countOnly: false, ...more };
}

function putOf(name: string, value: string | Uint8Array = "v", returnPrevious = false): Operation {
  const bytes = typeof value === "string" ? byteStringToBytes(value) : value;
  return { type: "put", key: key(name), value: bytes, lease: { kind: "none" }, returnPrevious };
}

function remove(prefix: string, returnPrevious = false): Operation {
  return { type: "delete", key: key(prefix), end: key(`${prefix}~`), returnPrevious };
}

function txn(...success: readonly Operation[]): TxnCommand {
  return { type: "txn", compares: [], success, failure: [] };
}

function repeated<Item>(count: number, item: Item): Item[] {
  return Array.from({ length: count }, () => item);
}

/** A store with keys of one prefix; made by transactions, as that is faster. */
function filled(count: number, more?: { readonly prefix?: string; value?: string }): KvStore {
  return fill(new KvStore(), count, more);
}

function fill(store: KvStore, count: number, { prefix = "k/", value = "v" } = {}): KvStore {
  const bytes = byteStringToBytes(value);
  for (let at = 0; at < count; at += 100) {
    const names = Array.from({ length: Math.min(100, count - at) }, (_, i) => `${prefix}${at + i}`);
    apply(store, txn(...names.map((name) => putOf(name, bytes))));
  }
  return store;
}

/** Expects TXN_TOO_LARGE, and that the marker key was not written. */
function expectRefused(store: KvStore, command: TxnCommand): void {
  const { revision } = store;
  const refusal = { ok: false, code: "TXN_TOO_LARGE", revision };
  expect(apply(store, command)).toMatchObject(refusal);
  expect(store.get(key("marker"))).toBeNull();
}

const marker = putOf("marker");

describe("a transaction is refused, and writes nothing, if it reads", () => {
  test("too many keys, whether they are returned, counted or compared", () => {
    const store = filled(TXN_KEYS_MAX);
    const more: readonly Operation[] = [get("k/", { countOnly: true }), get("k/", { limit: 1 })];
    for (const operation of [...more, get("k/", { keysOnly: true, limit: 1_000 })]) {
      expect(apply(store, txn(operation))).toMatchObject({
        txn: { results: [{ count: TXN_KEYS_MAX }] },
      });
      expect(apply(store, txn(operation))).toMatchObject({ ok: true });
      const one = get("k/0");
      expectRefused(store, txn(marker, operation, one));
      expect(apply(store, txn(operation, one))).toMatchObject({ code: "TXN_TOO_LARGE" });
      const inner: Operation = { ...txn(one), type: "txn" };
      expectRefused(store, txn(marker, inner, operation));
    }
    const compare: Compare = { ...ALL, target: "version", relation: ">", number: 0 };
    const compares = { ...txn(marker), compares: [compare, compare] };
    expectRefused(store, compares);
    expect(apply(store, { ...compares, success: [] })).toMatchObject({ code: "TXN_TOO_LARGE" });
    expect(apply(store, { ...compares, compares: [compare] })).toMatchObject({ ok: true });
  });

  test("too many bytes in gets and previous values", () => {
    const store = new KvStore();
    const large = new Uint8Array(LARGE);
    const names = ["k/a", "k/b", "k/c", "k/d", "k/e", "k/f", "k/g"];
    for (const name of names) apply(store, txn(putOf(name, large)));
    expect(apply(store, txn(get("k/")))).toMatchObject({ ok: true });
    expectRefused(store, txn(marker, get("k/"), get("k/a")));
    expect(apply(store, txn(get("k/"), get("k/", { keysOnly: true })))).toMatchObject({ ok: true });
    const puts = names.map((name) => putOf(name, "small", true));
    expectRefused(store, txn(marker, ...puts, get("k/g")));
    expectRefused(store, txn(marker, get("k/g"), remove("k/", true)));
    expect(apply(store, txn(get("k/g"), remove("k/")))).toMatchObject({ ok: true });
  });

  test("too many bytes, counting each item's key, value and fixed overhead", () => {
    const store = new KvStore();
    const size = TXN_READ_BYTES_MAX / 8 - READ_KEY_BYTES - "k/a".length;
    for (const name of "abcdefgh") apply(store, txn(putOf(`k/${name}`, new Uint8Array(size))));
    expect(apply(store, txn(get("k/")))).toMatchObject({ ok: true });
    apply(store, txn(putOf("k/h", new Uint8Array(size + 1))));
    expect(apply(store, txn(get("k/")))).toMatchObject({ code: "TXN_TOO_LARGE" });
  });

  test("too much because of its own earlier puts or deletes", () => {
    const store = new KvStore();
    const gets = repeated(30, get("k/"));
    expectRefused(store, txn(marker, putOf("k/a", new Uint8Array(LARGE / 2)), ...gets));
    apply(store, txn(putOf("k/a"), putOf("k/b", new Uint8Array(LARGE))));
    const first = repeated(30, get("k/", { limit: 1 }));
    expect(apply(store, txn(...first))).toMatchObject({ ok: true });
    expectRefused(store, txn(marker, remove("k/a"), ...first));
  });

  test("too many bytes in compared values", () => {
    const store = new KvStore();
    const large = new Uint8Array(LARGE);
    for (const name of ["a", "b"]) apply(store, txn(putOf(name, large)));
    const value = { ...ALL, target: "value", relation: "=" } as const;
    const compares = (count: number, size: number): Compare[] => {
      return repeated(count, { ...value, relation: "<" as const, value: large.slice(0, size) });
    };
    const whole = { ...value, value: large };
    expect(apply(store, { ...txn(), compares: repeated(4, whole) })).toMatchObject({
      txn: { succeeded: true },
    });
    expect(apply(store, { ...txn(), compares: repeated(5, whole) })).toMatchObject({ ok: false });
    // The first compare fails, so the others are not evaluated.
    const short = { ...txn(), compares: compares(20, 10) };
    expect(apply(store, short)).toMatchObject({ txn: { succeeded: false } });
  });
});

describe("historical reads", () => {
  const counted = (prefix: string, revision: number) => get(prefix, { revision, countOnly: true });

  test("are limited by the total number of revisions that they go back", () => {
    const store = filled(1);
    const { revision } = store;
    const again = encodeCommand(txn(putOf("other")));
    for (let at = 0; at < TXN_REVISIONS_MAX; at++) store.apply(again, store.clusterTime);
    expect(apply(store, txn(counted("k/", revision)))).toMatchObject({
      txn: { results: [{ count: 1 }] },
    });
    const both = txn(marker, counted("k/", revision), counted("k/", store.revision - 1));
    expectRefused(store, both);
    expectRefused(store, txn(marker, counted("k/", revision - 1)));
  });

  test("count keys that were deleted later toward the read budget", () => {
    for (const bulkDeleteThreshold of [0, 1e9]) {
      const store = new KvStore(bulkDeleteThreshold);
      for (const [prefix, count] of [
        ["j/", TXN_KEYS_MAX],
        ["k/", TXN_KEYS_MAX + 1],
      ] as const) {
        fill(store, count, { prefix });
      }
      const { revision } = store;
      apply(store, txn(remove("j/"), remove("k/")));
      const read = counted("j/", revision);
      expect(apply(store, txn(read))).toMatchObject({
        txn: { results: [{ count: TXN_KEYS_MAX }] },
      });
      expectRefused(store, txn(marker, counted("k/", revision)));
    }
  });
});

test("a sorted page uses the read budget of the largest values in its range", () => {
  const store = new KvStore();
  apply(store, txn(putOf("k/a"), putOf("k/b", new Uint8Array(LARGE))));
  const order = { by: "createRevision", isReverse: false } as const;
  const first = (count: number) => repeated(count, get("k/", { limit: 1, order }));
  expect(apply(store, txn(...first(7)))).toMatchObject({ ok: true });
  expectRefused(store, txn(marker, ...first(8)));
});

test("sorting by value counts all values toward the read budget, despite a limit", () => {
  const store = new KvStore();
  const order = { by: "value", isReverse: false } as const;
  const first = get("k/", { limit: 1, keysOnly: true, order });
  for (let at = 0; at < 7; at++) apply(store, txn(putOf(`k/${at}`, new Uint8Array(LARGE))));
  expect(apply(store, txn(first))).toMatchObject({ ok: true });
  apply(store, txn(putOf("k/7", new Uint8Array(LARGE))));
  expectRefused(store, txn(marker, first));
});

test("a single prefix delete has no size limit, but overlapping deletes use read budget", () => {
  const store = filled(TXN_KEYS_MAX + 1);
  expectRefused(store, txn(marker, remove("k/"), remove("k/")));
  const results = [{ deleted: TXN_KEYS_MAX + 1 }, { deleted: 0 }];
  expect(apply(store, txn(remove("k/"), remove("l/")))).toMatchObject({ txn: { results } });
});

test("the read cost does not depend on purging or restoring", () => {
  const store = filled(TXN_KEYS_MAX + 1_000);
  apply(store, txn(remove("k/")));
  const counts = txn(...repeated(DELETED_COUNTS, get("k/", { countOnly: true })));
  for (const each of [store, restored(chunksOf(store))]) {
    expect(apply(each, counts)).toMatchObject({ ok: true });
  }
  apply(store, txn(marker));
  apply(store, compact(store.revision));
  // The original has purged almost nothing, and the restored copy has nothing to purge.
  for (const each of [store, restored(chunksOf(store))]) {
    expect(apply(each, counts)).toMatchObject({ ok: true });
  }
  expect(store.purge(1e9)).toBeGreaterThan(TXN_KEYS_MAX);
  expect(apply(store, counts)).toMatchObject({ ok: true });
});

describe("from command format 3 on, only visited keys count toward the read budget", () => {
  const { txnKeysMax, txnReadBytesMax } = rulesOfFormat(3);
  const raised = () => {
    const store = new KvStore();
    apply(store, { type: "format", format: 3 });
    return store;
  };

  test("pages and counts succeed on ranges of any size, at any revision", () => {
    const count = txnKeysMax + 1;
    const store = fill(raised(), count);
    const { revision } = store;
    const last = { limit: 1, order: { by: "key", isReverse: true } } as const;
    const reads = [{ limit: 1 }, last, { countOnly: true }];
    const gets = reads.flatMap((each) => [get("k/", each), get("k/", { ...each, revision })]);
    const results = [["k/0"], ["k/9999"], []].flatMap((keys) =>
      repeated(2, { count, items: keys.map((name) => ({ key: name })) }),
    );
    expect(apply(store, txn(...gets))).toMatchObject({ txn: { results } });
    expectRefused(store, txn(marker, get("k/", { keysOnly: true })));
    const oldest = { limit: 1, order: { by: "createRevision", isReverse: false } } as const;
    expectRefused(store, txn(marker, get("k/", oldest)));
    const before = get("k/", { countOnly: true, revision });
    expectRefused(store, txn(marker, remove("k/"), before));
    expect(apply(store, txn(remove("k/"), remove("k/")))).toMatchObject({ ok: true });
    expectRefused(store, txn(marker, before));
  });

  test("a get with a limit pays for the keys that an earlier delete makes it reach", () => {
    const store = raised();
    apply(store, txn(putOf("k/a"), putOf("k/b", new Uint8Array(txnReadBytesMax / 8))));
    const first = repeated(8, get("k/", { limit: 1 }));
    expect(apply(store, txn(remove("other"), ...first))).toMatchObject({ ok: true });
    expectRefused(store, txn(marker, remove("k/a"), ...first));
  });
});
