/** Rows are freed by hand: none while a reader can reach it, and all others in the end. */
import { expect, test } from "vitest";
import { byteString } from "../../../../src/lib/bytes.ts";
import { PAGE_ROWS } from "../../../../src/core/kv/mvcc/row-pages.ts";
import { Rows } from "../../../../src/core/kv/mvcc/rows.ts";
import { runToCompletion } from "../../../../src/core/kv/mvcc/range.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { etcdSnapshot } from "../../../../src/etcd/files/snapshot-writer.ts";
import { memoryInUse } from "../../../support/memory-in-use.ts";
import { Prng } from "../../../support/prng.ts";
import { sized } from "../../../support/sized.ts";
import { WatchFixture } from "../../watch/fixtures.ts";
import * as kv from "../fixtures.ts";

const { apply, chunksOf, compact, del, key, put, restored, sums } = kv;
const USAGE = { prefix: key(""), depth: 2, limit: 10_000 };

const rowsOf = (store: KvStore) => store["keyspace"]["rows"];

function putAll(store: KvStore, names: readonly string[], value = "v"): void {
  const about = { value: Buffer.from(value), lease: { kind: "none" }, returnPrevious: false };
  const success = names.map((name) => ({ type: "put", key: key(name), ...about }));
  for (let at = 0; at < names.length; at += 100) {
    apply(store, { type: "txn", compares: [], success: success.slice(at, at + 100), failure: [] });
  }
}

function deletePrefix(store: KvStore, prefix: string): void {
  const range = { key: key(prefix), end: key(`${prefix}~`), returnPrevious: false };
  apply(store, { type: "txn", compares: [], success: [{ type: "delete", ...range }], failure: [] });
}

function purgeAll(store: KvStore): void {
  while (store.purge(2_048) === 2_048);
}

/** Compacts and purges everything, so that only live keys should have rows. */
function compactAll(store: KvStore): void {
  apply(store, put(`last/${store.revision}`, ""));
  apply(store, compact(store.revision));
  purgeAll(store);
}

function expectNoLeak(store: KvStore): void {
  const { pages, slabs } = rowsOf(store);
  const bytes = store.liveBytes - 128 * store.liveKeys;
  expect([pages.count, slabs.usedBytes]).toEqual([store.liveKeys, bytes]);
}

test("any use of a freed row fails an assertion", () => {
  const rows = new Rows();
  const row = rows.add({
    key: key("a"),
    stored: null,
    version: 0,
    createRevision: 0,
    modRevision: 2,
  });
  rows.free(row);
  const uses = [() => rows.read(row), () => rows.search([row], key("a")), () => rows.free(row)];
  for (const use of uses) expect(use).toThrow("the row was freed");
});

test.each([
  [1, 1],
  [2 ** 31, 2 ** 32],
  [2 ** 32 + 1, 2 ** 53 - 1],
  [2 ** 53 - 1, 2n ** 53n],
  [2 ** 31 - 1, 2n ** 64n - 1n],
])("a row holds the number %d and the lease %s exactly", (number, lease) => {
  const rows = new Rows();
  const fields = { version: number, createRevision: number, modRevision: number, lease };
  const row = rows.add({ key: key("\xff\0"), stored: new Uint8Array(), ...fields });
  expect(rows.read(row)).toMatchObject({ key: "\xff\0", ...fields });
});

test.each([1, 4_096])("a copy with a key of %i bytes outlives its row", (length) => {
  const store = new KvStore();
  const name = "k".repeat(length);
  apply(store, put(name, "one"), put(name, "two"));
  const [copy] = store["keyspace"].liveFrom(key(""));
  expect(copy.prev.modRevision).toBe(2);
  apply(store, del(name));
  compactAll(store);
  // These changes use the freed rows again, and have predecessors.
  for (let at = 0; at < 10; at++) apply(store, put("other", "three"));
  expect([copy.key, byteString(copy.stored.bytes), copy.prev]).toEqual([name, "two", null]);
});

test("a copy does not keep a state in memory that was cleared", async () => {
  const store = new KvStore();
  const empty = memoryInUse();
  const names = Array.from({ length: 1_000 }, (_, at) => `k/${at}`);
  putAll(store, names, "v".repeat(20_000));
  const [copy] = store["keyspace"].liveFrom(key(""));
  store.clear();
  // A reference from the copy would last, so one low measurement rules it out.
  await expect.poll(() => memoryInUse() - empty).toBeLessThan(10_000_000);
  expect([copy.key, copy.prev]).toEqual(["k/0", null]);
});

test("an etcd snapshot keeps no copy of each key while it is written", () => {
  const store = new KvStore();
  const count = 50_000;
  putAll(
    store,
    Array.from({ length: count }, (_, at) => `k/${at}`),
  );
  compactAll(store);
  const before = memoryInUse();
  const pieces = etcdSnapshot(store.freeze());
  while (pieces.next().value.length === 0);
  expect((memoryInUse() - before) / count).toBeLessThan(100);
  expect([...pieces].length).toBeGreaterThan(0);
});

/** A reader that is interrupted after each step, and what it would return without interruptions. */
function startReader(store: KvStore, random: Prng) {
  const { revision } = store;
  const kind = random.pick(["snapshot", "usage", "pages"]);
  const start = function* () {
    if (kind === "usage") return yield* store.readUsage(USAGE);
    if (kind === "pages") {
      const items = [];
      yield* store.readAll(revision, (page) => items.push(...page.items.map(kv.withTextValue)));
      return items;
    }
    const frozen = store.freeze();
    yield;
    const chunks = [];
    for (const chunk of { [Symbol.iterator]: () => frozen.chunks() }) yield void chunks.push(chunk);
    frozen.release();
    return sums(chunks.filter(({ length }) => length > 0));
  };
  const expected = runToCompletion(start());
  const steps = start();
  /** Returns whether the reader has finished. */
  const step = () => {
    const { done, value } = steps.next();
    if (done) expect(JSON.stringify(value), kind).toBe(JSON.stringify(expected));
    return done;
  };
  return step() ? [] : [step];
}

test.each(Array.from({ length: sized(6, 60) }, (_, seed) => seed))(
  "readers are unaffected by writes, deletes and purges between their steps (seed %i)",
  (seed) => {
    const random = new Prng(`rows-${seed}`);
    let store = new KvStore(20);
    let readers = [];
    const nameOf = () => `${random.below(8)}/${random.below(400)}`;
    const actions = [
      () => putAll(store, [...new Set(Array.from({ length: 300 }, nameOf))], `v${store.revision}`),
      () => Array.from({ length: 100 }, () => apply(store, del(nameOf()))),
      () => deletePrefix(store, `${random.below(8)}/${random.pick(["", "1", "22"])}`),
      // A command purges only a few changes, so readers start while others are left.
      () => apply(store, compact(store.revision - random.below(3))),
      () => store.purge(random.pick([10, 1e9])),
      () => readers.push(...startReader(store, random)),
      () => (readers = readers.filter((step) => random.chance(50) || !step())),
      () => {
        if (readers.length === 0) store = kv.restore(new KvStore(20), chunksOf(store));
      },
    ];
    for (let at = 0; at < 6; at++) actions[0]();
    for (let at = 0; at < 150; at++) random.pick(actions)();
    while (readers.length > 0) readers = readers.filter((step) => !step());
    compactAll(store);
    expectNoLeak(store);
  },
);

test("a purged tombstone stays until every view that was open has been released", () => {
  const store = new KvStore();
  const names = Array.from({ length: 200 }, (_, at) => `k/${at}`);
  putAll(store, names);
  for (const name of names) apply(store, del(name));
  apply(store, put("last", ""), compact(store.revision + 1));
  const expected = sums(chunksOf(store));
  const [older, newer] = [store.freeze(), store.freeze()];
  purgeAll(store);
  newer.release();
  purgeAll(store);
  expect(sums(kv.drain(older.chunks()))).toEqual(expected);
  // A view that opens later must not delay the rows, or overlapping views would keep them forever.
  const later = store.freeze();
  older.release();
  purgeAll(store);
  expectNoLeak(store);
  later.release();
});

test("usage is measured as of the first slice, also after a compaction before it", () => {
  const store = new KvStore();
  apply(store, put("a/1", "old"), put("b/1", "old"));
  const reading = store.readUsage(USAGE);
  apply(store, put("a/1", "new"), del("b/1"));
  compactAll(store);
  expect(runToCompletion(reading)).toEqual(runToCompletion(store.readUsage(USAGE)));
});

test.each(["pending", "partly sent", "closed"])(
  "a compacted bulk deletion stays readable while its events are %s",
  (state) => {
    const fixture = new WatchFixture({ sliceBytes: 1_000 });
    const { store, clock } = fixture;
    const names = Array.from({ length: 100 }, (_, at) => `k/${100 + at}`);
    const opened = fixture.open({ kinds: new Set(["expire"]) });
    clock.pass(100);
    opened.client.room = 1;
    fixture.expire(names, 1);
    if (state !== "pending") clock.pass(100);
    if (state === "closed") opened.client.watch.close();
    const deletedAt = store.revision;
    fixture.put("last", "");
    apply(store, compact(store.revision));
    purgeAll(store);
    if (state !== "closed") {
      opened.client.drain(Number.POSITIVE_INFINITY);
      clock.pass(100);
      expect([opened.client.isAborted, opened.client.failure]).toEqual([false, null]);
      expect(fixture.problems(opened, deletedAt)).toEqual([]);
      purgeAll(store);
    }
    expectNoLeak(store);
  },
);

test("memory returns after most keys are deleted and compacted, wherever the others are", () => {
  const count = 6 * PAGE_ROWS;
  const empty = memoryInUse();
  const store = new KvStore();
  const names = Array.from(
    { length: count },
    (_, at) => `${at % 20 === 0 ? "kept" : "gone"}/${at}`,
  );
  putAll(store, names.splice(0), "v".repeat(500));
  const full = memoryInUse() - empty;
  deletePrefix(store, "gone/");
  apply(store, put("last", ""), compact(store.revision + 1));
  const expected = sums(chunksOf(store));
  // The view refers to the rows from before they are moved.
  const frozen = store.freeze();
  purgeAll(store);
  expect(sums(kv.drain(frozen.chunks()))).toEqual(expected);
  frozen.release();
  purgeAll(store);
  expectNoLeak(store);
  expect(sums(chunksOf(store))).toEqual(expected);
  expect(rowsOf(store).pages["pages"].filter(Boolean).length).toBeLessThanOrEqual(3);
  expect(memoryInUse() - empty).toBeLessThan(full / 4);
  expect(restored(chunksOf(store)).digest).toBe(store.digest);
});
