/** Compares paged range reads at any revision with a sorted array. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../../src/lib/assert.ts";
import { byteString } from "../../../../src/lib/bytes.ts";
import { type Key, prefixEnd } from "../../../../src/core/kv/mvcc/key.ts";
import { Keyspace } from "../../../../src/core/kv/mvcc/keyspace.ts";
import type { Grouping, PageQuery, Query } from "../../../../src/core/kv/mvcc/query.ts";
import { countRange, type Page } from "../../../../src/core/kv/mvcc/range.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { apply, compact, del, key, pageQuery, put, run } from "../fixtures.ts";

interface Live {
  readonly key: string;
  readonly value: string;
  readonly modRevision: number;
}

/** Every revision as a sorted array. */
type Past = Map<number, readonly Live[]>;

interface List {
  readonly key: Key;
  readonly end: Key | null;
  readonly isReverse: boolean;
  readonly since: number;
  readonly grouping?: Grouping;
}

const ALL = pageQuery();

function write(store: KvStore, past: Past, [name, value]: readonly [string, string | null]): void {
  const before = past.get(store.revision) ?? [];
  apply(store, value === null ? del(name) : put(name, value));
  const others = before.filter((live) => live.key !== name);
  if (value !== null) others.push({ key: name, value, modRevision: store.revision });
  past.set(
    store.revision,
    others.sort((a, b) => (a.key < b.key ? -1 : 1)),
  );
}

/** The expected listing: `key=value` for keys, and `prefix*` for groups. */
function expected(live: readonly Live[], range: List): string[] {
  const { key: start, end, since, grouping = null, isReverse } = range;
  const entriesOf: string[] = [];
  for (const { key: name, value, modRevision } of live) {
    if (name < start || (end !== null && name >= end) || modRevision <= since) continue;
    const entry = groupOf(name, grouping) ?? `${name}=${value}`;
    if (entriesOf.at(-1) !== entry) entriesOf.push(entry);
  }
  return isReverse ? entriesOf.reverse() : entriesOf;
}

function groupOf(name: string, grouping: Grouping | null): string | null {
  if (grouping === null) return null;
  const [head, tail] = [name.slice(0, grouping.prefixBytes), name.slice(grouping.prefixBytes)];
  if (!tail.includes(grouping.delimiter)) return null;
  return `${head}${tail.split(grouping.delimiter)[0]}${grouping.delimiter}*`;
}

/** Items and prefixes of a page, each in their order. */
function entriesOf({ items, prefixes }: Page): { items: string[]; prefixes: string[] } {
  return {
    items: items.map(({ key: name, value }) => {
      return `${name}=${byteString(value)}`;
    }),
    prefixes: prefixes.map((prefix) => `${prefix}*`),
  };
}

/** Reads all pages, and checks that each except the last is full. */
function readAll(
  store: KvStore,
  first: PageQuery,
  revision: number,
): { items: string[]; prefixes: string[] } {
  const all: { items: string[]; prefixes: string[] } = { items: [], prefixes: [] };
  let query = first;
  for (;;) {
    const page = run(store.readPage(query, revision, 1e9));
    const { items, prefixes } = entriesOf(page);
    all.items.push(...items);
    all.prefixes.push(...prefixes);
    if (page.next === null) return all;
    expect(items.length + prefixes.length).toBe(query.limit);
    query = { ...query, [query.order?.isReverse ? "end" : "key"]: page.next };
  }
}

const text = fc
  .array(fc.constantFrom("a", "b", "/", "\xff"), { maxLength: 4 })
  .map((letters) => letters.join(""));
const name = text.filter((each) => each !== "");
const writes = fc.array(fc.tuple(name, fc.constantFrom("1", "2", null)), {
  maxLength: 60,
  size: "max",
});
const bounds = fc.oneof(
  fc.record({ start: text, end: fc.option(text) }).map((each) => ({ ...each, prefixBytes: 0 })),
  text.map((prefix) => {
    return { start: prefix, end: prefixEnd(key(prefix)), prefixBytes: prefix.length };
  }),
);
const query = fc
  .record({
    bounds,
    delimiter: fc.option(fc.constantFrom("/", "a", "/a", "\xff")),
    isReverse: fc.boolean(),
    since: fc.nat({ max: 40 }),
    back: fc.nat({ max: 20 }),
    entries: fc.integer({ min: 1, max: 5 }),
  })
  .map(({ bounds: { start, end, prefixBytes }, delimiter, ...more }) => ({
    ...more,
    key: key(start),
    end: end === null ? null : key(end),
    ...(delimiter !== null && { grouping: { prefixBytes, delimiter: key(delimiter) } }),
  }));

test("pages match a sorted array at every revision, in both directions", async () => {
  await fc.assert(
    fc.property(writes, fc.array(query, { minLength: 5, maxLength: 20 }), (made, queries) => {
      const store = new KvStore();
      const past: Past = new Map([[1, []]]);
      for (const each of made) write(store, past, each);
      for (const { back, entries, ...range } of queries) {
        const revision = Math.max(1, store.revision - back);
        const want = expected(past.get(revision) ?? [], range);
        const found = readAll(store, pageQuery({ ...range, limit: entries }), revision);
        expect(found.items).toEqual(want.filter((each) => !each.endsWith("*")));
        expect(found.prefixes).toEqual(want.filter((each) => each.endsWith("*")));
        expect(run(store.countRange(pageQuery(range), revision))).toBe(want.length);
      }
    }),
    { numRuns: 150 },
  );
});

test("readKeys returns keys in the requested order, at any revision", async () => {
  await fc.assert(
    fc.property(writes, fc.array(name, { maxLength: 9 }), fc.nat({ max: 9 }), (made, names, n) => {
      const store = new KvStore();
      const past: Past = new Map([[1, []]]);
      for (const each of made) write(store, past, each);
      const revision = Math.max(1, store.revision - n);
      const found = run(store.readKeys({ keys: names.map(key), revision, bytesMax: 1e9 }));
      const live = past.get(revision) ?? [];
      expect(found?.map((each) => each && byteString(each.value))).toEqual(
        names.map((each) => live.find((other) => other.key === each)?.value ?? null),
      );
    }),
    { numRuns: 100 },
  );
});

describe("a page", () => {
  const store = new KvStore();
  for (const each of ["a", "b", "c", "d"]) apply(store, put(each, "12345"));
  const { revision } = store;
  const page = ({ bytes = 1e9, ...given }) => {
    return run(store.readPage(pageQuery(given), revision, bytes));
  };

  test("is limited by size, but has at least one entry", () => {
    expect(page({ bytes: 12 }).items.map((item) => item.key)).toEqual(["a", "b"]);
    expect(page({ bytes: 11 }).items.map((item) => item.key)).toEqual(["a"]);
    expect(page({ bytes: 1 })).toMatchObject({ items: [{ key: "a" }], next: "a\0" });
    expect(page({ bytes: 1, isReverse: true })).toMatchObject({
      items: [{ key: "d" }],
      next: "d",
    });
  });

  test("with keysOnly omits values, and does not count their size", () => {
    const { items, next } = page({ bytes: 4, keysOnly: true });
    expect(next).toBeNull();
    expect(items).toHaveLength(4);
    expect(items[0]).toEqual({
      key: "a",
      value: new Uint8Array(),
      version: 1,
      createRevision: 2,
      modRevision: 2,
    });
  });

  test("has no next page at the end of the range, even if it is full", () => {
    expect(page({ limit: 4 }).next).toBeNull();
    expect(page({ limit: 3 }).next).toBe("c\0");
    expect(page({ limit: 1, end: key("b") }).next).toBeNull();
  });

  test("of an unpaged query is refused above the size limit", () => {
    const query = { key: key("b"), end: null, limit: 0, keysOnly: false, countOnly: false };
    const sizeOf = (given: Partial<Query>) => {
      const fits = (bytes: number) =>
        run(store.readQuery({ ...query, ...given }, revision, bytes)) !== null;
      return Array.from({ length: 30 }, (_, bytes) => bytes).find(fits);
    };
    expect(sizeOf({})).toBe(18);
    expect(sizeOf({ limit: 2 })).toBe(12);
    expect(sizeOf({ limit: 2, order: { by: "value", isReverse: true } })).toBe(12);
    expect(sizeOf({ keysOnly: true })).toBe(3);
    expect(sizeOf({ countOnly: true })).toBe(0);
  });

  test("of individual keys is refused above the size limit", () => {
    const keys = [key("a"), key("x"), key("b")];
    expect(run(store.readKeys({ keys, revision, bytesMax: 11 }))).toBeNull();
    expect(run(store.readKeys({ keys, revision, bytesMax: 12 }))).toHaveLength(3);
  });
});

describe("a read that spans several event loop turns", () => {
  const COUNT = 10_000;
  const nameOf = (i: number) => `k/${String(i).padStart(5, "0")}`;
  const filled = () => {
    const store = new KvStore();
    for (let i = 0; i < COUNT; i++) apply(store, put(nameOf(i), String(i)));
    return store;
  };
  /** Deletes, replaces and adds keys, then compacts and purges. */
  const disturb = (store: KvStore) => {
    for (let i = 0; i < COUNT; i += 7) apply(store, del(nameOf(i)), put(nameOf(i + 1), "new"));
    apply(store, put("k/00000/0", "added"), compact(store.revision));
    for (let i = 0; i < 1_000; i++) apply(store, del("missing"));
  };
  const names = Array.from({ length: COUNT }, (_, i) => nameOf(i));

  test.each([false, true])("ignores writes and compactions (reverse: %s)", (isReverse) => {
    const store = filled();
    const { revision } = store;
    let slices = 0;
    const page = run(store.readPage(pageQuery({ isReverse }), revision, 1e9), () => {
      if (++slices === 1) disturb(store);
    });
    expect(slices).toBeGreaterThan(1);
    expect(store.compactRevision).toBeGreaterThan(revision);
    const found = page.items.map((item) => item.key as string);
    expect(isReverse ? found.reverse() : found).toEqual(names);
    expect(page.items.every((item) => item.modRevision <= revision)).toBe(true);
  });

  test("counts correctly at a past revision while keys change", () => {
    const store = filled();
    const { revision } = store;
    for (let i = 0; i < COUNT; i += 2)
      apply(store, put(nameOf(i), "new"), put(`${nameOf(i)}+`, ""));
    let slices = 0;
    const count = run(store.countRange(ALL, revision), () => {
      if (++slices === 1) disturb(store);
    });
    expect(count).toBe(COUNT);
    expect(slices).toBeGreaterThan(1);
  });

  test("sorts large values with long common prefixes by value", () => {
    const store = new KvStore();
    const long = "v".repeat(100_000);
    const values = { a: long, b: long, c: `${long}v`, d: `${long.slice(1)}w`, e: "v", f: "w" };
    for (const [name, value] of Object.entries(values)) apply(store, put(name, value));
    const order = { by: "value", isReverse: false } as const;
    const query = { key: key("a"), end: null, limit: 0, keysOnly: true, countOnly: false, order };
    const found = run(store.readQuery(query, store.revision, 1e9));
    expect(found?.versions.map((item) => item.key)).toEqual(["e", "a", "b", "c", "d", "f"]);
    for (let at = 0; at < 40; at++) apply(store, put(`g/${at}`, long));
    let slices = 0;
    run(store.readQuery({ ...query, limit: 1 }, store.revision, 1e9), () => slices++);
    expect(slices).toBeGreaterThan(2);
  });

  test.each(["return", "throw"] as const)(
    "keeps its revision from being purged until its generator ends by %s",
    (end) => {
      const keyspace = new Keyspace();
      const next = () => ({ revision: keyspace.revision + 1, lease: undefined });
      for (const name of names) keyspace.put(key(name), new Uint8Array(), next());
      const { revision } = keyspace;
      const counting = countRange(keyspace.index, pageQuery({ since: 1 }), revision);
      const reading = keyspace.pinned(revision, counting);
      expect(reading.next().done).toBe(false);
      for (let i = 0; i < 100; i++) keyspace.put(key("k"), new Uint8Array(), next());
      keyspace.compact(keyspace.revision);
      const purged = keyspace.purge(1e9);
      expect(keyspace.purge(1e9)).toBe(0);
      if (end === "return") reading.return(0);
      else expect(() => reading.throw(new Error("given up"))).toThrow("given up");
      expect([purged, keyspace.purge(1e9)]).toEqual([COUNT - 1, 100]);
    },
  );

  test("fails if its revision is compacted before the read starts", () => {
    const store = filled();
    const reading = store.countRange(ALL, store.revision - 1);
    apply(store, compact(store.revision));
    expect(() => reading.next()).toThrow(AssertionError);
  });
});

test("listing with a delimiter skips a common prefix in one step, whatever its size", () => {
  const store = new KvStore();
  for (let i = 0; i < 10_000; i++) apply(store, put(`dir/${i}`, ""));
  apply(store, put("e/1", ""), put("f", ""));
  for (const isReverse of [false, true]) {
    const grouping = { prefixBytes: 0, delimiter: "/" as Key };
    const reading = store.readPage(pageQuery({ isReverse, grouping }), store.revision, 1e9);
    const first = reading.next();
    expect(first.done).toBe(true);
    expect((first.value as Page).prefixes).toHaveLength(2);
  }
});
