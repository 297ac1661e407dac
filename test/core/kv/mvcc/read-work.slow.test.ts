/** The work of a read depends on what it returns, and in a transaction on the read budget. */
import { expect, test } from "vitest";
import { rulesOfFormat } from "../../../../src/core/kv/rules.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { workOf } from "../../../support/work-done.ts";
import { allAt, apply, runQuery, compact, del, key, pageQuery, put, run } from "../fixtures.ts";
import { DELETE_ALL, filled, readsOfAll } from "../large-stores.ts";

const READS = 127;

test.each([false, true])("unpurged tombstones do not slow down counting (compacted: %s)", (is) => {
  const store = filled(5_000);
  const view = store.freeze(); // An open view prevents purging.
  apply(store, DELETE_ALL);
  apply(store, readsOfAll(0));
  if (is) apply(store, compact(store.revision));
  const counts = readsOfAll(READS, { countOnly: true });
  const work = workOf(() => expect(apply(store, counts).ok).toBe(true));
  // Scanning the deleted keys for each count would cost at least five times as much.
  expect(work).toBeLessThan(READS * 1_000);
  view.release();
});

test("a transaction that reads too much stops as soon as its budget is used up", () => {
  const store = filled(rulesOfFormat(1).txnKeysMax / 2);
  const allowed = workOf(() => expect(apply(store, readsOfAll(1)).ok).toBe(true));
  const refused = workOf(() => expect(apply(store, readsOfAll(READS)).ok).toBe(false));
  expect(refused).toBeLessThan(4 * allowed);
});

const QUEUE = { key: key("q/"), end: key("q0"), limit: 1 };

test.each<[string, (store: KvStore, at: number) => void, (store: KvStore) => unknown]>([
  [
    "a historical read after many changes to other keys",
    (store, at) => apply(store, put(`other/${at}`, "")),
    (store) => expect(runQuery(store, 2, { key: key("a") }).count).toBe(1),
  ],
  [
    "a historical read of a key with many later versions",
    (store) => apply(store, put("a", "later")),
    (store) => expect(store.getAt(key("a"), 2)?.modRevision).toBe(2),
  ],
  [
    "a historical read of an often recreated key",
    (store) => apply(store, del("a"), put("a", "later")),
    (store) => expect(allAt(store, 2)).toMatchObject([{ value: "first" }]),
  ],
  [
    "a list over many deleted keys",
    (store, at) => apply(store, put(`q/${at}`, ""), del(`q/${at}`)),
    (store) => {
      for (const isReverse of [false, true]) {
        const query = pageQuery({ ...QUEUE, isReverse });
        expect(run(store.readPage(query, store.revision, 1e6)).items).toEqual([]);
      }
    },
  ],
  [
    "a list of recent changes among many older keys",
    (store, at) => apply(store, put(`q/${at}`, "")),
    (store) => {
      const { revision } = store;
      const query = pageQuery({ ...QUEUE, since: revision - 1 });
      expect(run(store.countRange(query, revision))).toBe(1);
    },
  ],
])("work stays bounded for %s", (_, change, read) => {
  const store = new KvStore();
  apply(store, put("a", "first"));
  for (let at = 0; at < 3_000; at++) change(store, at);
  expect(workOf(() => read(store))).toBeLessThan(2_900);
});

test("every version of an often written key is found, also after a purge", () => {
  const store = new KvStore(0);
  const all = { type: "delete", key: key(""), end: null, returnPrevious: false } as const;
  const expected: (number | undefined)[] = [];
  for (let at = 0; at < 600; at++) {
    if (at % 211 === 210) apply(store, { type: "txn", compares: [], success: [all], failure: [] });
    else apply(store, at % 97 === 96 ? del("a") : put("a", ""));
    expected[store.revision] = store.get(key("a"))?.modRevision;
  }
  for (const from of [2, 150, 300]) {
    apply(store, compact(from));
    store.purge(1e9);
    const found = expected.slice(from).map((_, at) => store.getAt(key("a"), from + at));
    expect(found.map((each) => each?.modRevision)).toEqual(expected.slice(from));
  }
});
