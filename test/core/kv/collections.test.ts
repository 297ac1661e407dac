/** V8 limits the size of a Map, a Set and an array, so none may grow with the data. */
import { expect, test } from "vitest";
import { type Command, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { NumberList } from "../../../src/core/kv/mvcc/number-list.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { chunksOf, put, restored } from "./fixtures.ts";

const KEYS = 5_000;

/** The fields below `root` that hold a collection of at least KEYS elements. */
function largeCollections(root: object): readonly string[] {
  const names = new Map<object, string>([[root, "store"]]);
  const found: string[] = [];
  for (const [object, name] of names) {
    const isCollection = object instanceof Map || object instanceof Set || Array.isArray(object);
    const fields = Object.entries(isCollection ? [...object] : object);
    if (fields.length >= KEYS) found.push(name);
    for (const [field, value] of fields) {
      if (value instanceof Object && !ArrayBuffer.isView(value)) names.set(value, field);
    }
  }
  return found;
}

test("no collection has an element for each key, lease or revision", () => {
  const store = new KvStore();
  const apply = (command: Command) => store.apply(encodeCommand(command), store.clusterTime + 1);
  apply({ type: "format", format: FORMAT });
  apply({ type: "time", unixMs: 1e12 });
  apply({ type: "grant", id: 1, ttlMs: 1e9 });
  for (let at = 0; at < KEYS; at++) {
    const withTtl = { ...put(`ttl/${at}`, "v"), lease: { kind: "ttl", ttlMs: 1e9 } };
    apply(withTtl);
    apply(withTtl);
    apply({ ...put(`leased/${at}`, "v"), lease: { kind: "lease", id: 1 } });
  }
  expect(largeCollections(restored(chunksOf(store)))).toEqual([]);
  expect(apply({ type: "revoke", id: 1 })).toMatchObject({ deleted: KEYS });
  expect(largeCollections(store)).toEqual([]);
  const all = { type: "delete", key: "ttl/", end: "ttl0", returnPrevious: false };
  apply({ type: "txn", compares: [], success: [all], failure: [] });
  expect([store.liveKeys, largeCollections(store)]).toEqual([0, []]);
});

test.each([0, 1, 4_096, 5_000, 8_192])("a number list can be cut at %d, and grow on", (start) => {
  const numbersOf = (list: NumberList) =>
    Array.from({ length: list.length }, (_, at) => list.get(at));
  const numbers = Array.from({ length: 14_000 }, (_, at) => at);
  const old = new NumberList();
  for (const number of numbers.slice(0, 8_192)) old.push(number);
  const list = old.slice(start);
  for (const number of numbers.slice(8_192)) list.push(number);
  expect(numbersOf(old)).toEqual(numbers.slice(0, 8_192));
  expect(numbersOf(list.slice(3_500))).toEqual(numbers.slice(start + 3_500));
  expect([list.last, list.get(list.length), list.slice(list.length).last]).toEqual([
    13_999,
    undefined,
    undefined,
  ]);
});
