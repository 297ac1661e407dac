/** Reads that are in progress while a snapshot replaces the store. */
import { expect, test } from "vitest";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { apply, chunksOf, del, put, restore, run } from "../fixtures.ts";

const keys = ["a", "b", "c", "d"];
/** Copying one such value ends a slice. */
const LARGE = "x".repeat(1024 * 1024);
const revision = 1 + keys.length;
const bytesMax = Number.POSITIVE_INFINITY;
const query = { key: "a", end: null, limit: 10, keysOnly: false, countOnly: false };
const gets = keys.map((key) => ({ type: "get", ...query, key, end: undefined, revision }));

const READS = {
  keys: (store) => store.readKeys({ keys, revision, bytesMax }),
  page: (store) => store.readPage(query, revision, bytesMax),
  query: (store) => store.readQuery({ ...query, order: { by: "value" } }, revision, bytesMax),
  txn: (store) => store.readTxn({ compares: [], success: gets, failure: [] }, null, bytesMax),
};

const summaryOf = (result: unknown): string =>
  JSON.stringify(result, (name, part) => (/^(value|stored)$/.test(name) ? part.length : part));

test.each(Object.keys(READS))("a snapshot after any slice leaves a read intact: %s", (name) => {
  const empty = chunksOf(new KvStore());
  for (const lastUsed of keys) {
    for (let slices = 1; slices < keys.length; slices++) {
      const store = new KvStore();
      for (const key of keys) apply(store, put(key, LARGE));
      apply(store, put("b", "new"), del("c"), del("d"), put("d", "new"));
      const expected = summaryOf(run(READS[name](store)));
      let left = slices;
      const found = run(READS[name](store), () => {
        if (--left !== 0) return;
        store.get(lastUsed);
        restore(store, empty);
      });
      expect(left).toBeLessThanOrEqual(0);
      expect(summaryOf(found)).toBe(expected);
    }
  }
});
