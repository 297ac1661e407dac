/** The times of revisions follow from the log alone, and survive snapshots and compactions. */
import { expect, test } from "vitest";
import { type Command, encodeCommand } from "../../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { agesAt, chunksOf, compact, drain, key, put, restored } from "../fixtures.ts";

const NOON = Date.UTC(2026, 4, 4, 12);
const FORMAT_4: Command = { type: "format", format: 4 };
const time = (ms: number): Command => ({ type: "time", unixMs: NOON + ms });
const write = put("a", "1");

/** Applies each command at its cluster time. */
function run(store: KvStore, ...steps: (readonly [number, Command])[]): KvStore {
  for (const [at, command] of steps) store.apply(encodeCommand(command), at);
  return store;
}

function started(format = 5): KvStore {
  return run(new KvStore(), [0, { type: "format", format }], [0, time(0)]);
}

/** The seconds after noon of all revisions from 2 on. */
function secondsOf(store: KvStore) {
  return Array.from({ length: store.revision - 1 }, (_, at) => {
    const found = store.times.timeOf(at + 2);
    return found === null ? null : Math.floor((found - NOON) / 1_000);
  });
}

/** The revision before a time, or both candidates if the time is ambiguous. */
function before(store: KvStore, ms: number) {
  const found = store.times.before(NOON + ms, store.revision);
  return found && (found.first === found.last ? found.last : [found.first, found.last]);
}

test("a time selects the last revision before it, to the millisecond", () => {
  const store = run(started(), [10, write], [2_100, write], [2_900, write], [5_000, write]);
  expect(secondsOf(store)).toEqual([0, 2, 2, 5]);
  const times = [0, 2, 11, 2_100, 2_101, 5_000, 5_001, 99_000];
  for (const each of [store, restored(chunksOf(store))])
    expect(times.map((ms) => before(each, ms))).toEqual([null, 1, 2, 2, 3, 4, 5, 5]);
});

test("state format 7 has only seconds, so a time within one selects the state before it", () => {
  const store = run(started(4), [10, write], [2_100, write], [2_900, write], [5_000, write]);
  const copy = restored(chunksOf(store));
  expect([2_000, 2_500, 3_000].map((ms) => before(copy, ms))).toEqual([2, 2, 4]);
  expect(chunksOf(copy)).toEqual(chunksOf(store));
});

test("a time while the cluster had no leader selects the state before that outage", () => {
  const store = run(started(), [1_000, write], [1_001, time(60_000)], [1_002, write]);
  expect([secondsOf(store), before(store, 30_000)]).toEqual([[1, 60], 2]);
});

test.for([1_800_000, -1_800_000, 1e11])("a clock that was off by %i ms is corrected", (error) => {
  const store = run(started(), [1_000, write], [2_000, time(2_000 + error)], [2_500, write]);
  run(store, [4_000, time(4_000)], [5_000, write], [9_000, write]);
  for (const each of [store, restored(chunksOf(store))]) {
    expect(secondsOf(each)).toEqual([1, 2, 5, 9]);
    expect([1_500, 3_000, 7_000, 9_500].map((ms) => before(each, ms))).toEqual([2, 3, 4, 5]);
  }
});

test("a time that the clock has shown twice is ambiguous, and later times are not", () => {
  const store = run(started(), [11_000, write], [15_000, write], [20_000, time(10_000)]);
  run(store, [21_000, write], [25_000, write], [35_000, write]);
  expect([before(store, 13_000), before(store, 22_000)]).toEqual([[2, 4], 5]);
});

test("a wrong leader's writes are ambiguous within the elections around its term", () => {
  const store = run(started(), [1_000, write], [1_000, time(3_602_000)], [1_500, write]);
  run(store, [2_000, time(5_000)], [3_000, write]);
  // Its write was made between 1.5 s and 4.5 s.
  expect([1_400, 3_000, 4_600, 6_500].map((ms) => before(store, ms))).toEqual([2, [2, 3], 3, 4]);
});

test("times that 0.3.0 has stored from a clock that was ahead are dropped", () => {
  const chunks = chunksOf(run(started(4), [1, time(3_600_000)], [2, write], [3, write]));
  const corrected = run(started(4), [1, time(1)], [2, write], [3, write]);
  const store = restored([chunksOf(corrected)[0], ...chunks.slice(1)]);
  run(store, [5_000, write]);
  expect([secondsOf(store), before(store, 2), before(store, 4_000)]).toEqual([
    [null, null, 5],
    null,
    3,
  ]);
});

test("only the newest logged clocks are kept, and revisions of older ones lose their times", () => {
  const store = run(started(), [1, write]);
  for (let at = 2; at < 4_100; at++) run(store, [at, time(at)]);
  run(store, [5_000, write]);
  expect(store.times.clocks.logged).toHaveLength(4_096);
  expect(secondsOf(restored(chunksOf(store)))).toEqual([null, 5]);
});

test("revisions written before command format 4 have no timestamp", () => {
  const store = run(new KvStore(), [0, time(0)], [1, write], [2, FORMAT_4], [2, time(9_000)]);
  run(store, [1_002, write]);
  expect(secondsOf(restored(chunksOf(store)))).toEqual([null, 10]);
  expect([before(store, 8_000), before(store, 9_002)]).toEqual([null, 2]);
});

test("a snapshot has state format 7 in command format 4, and 8 in command format 5", () => {
  const formatOf = (format: number) =>
    chunksOf(run(new KvStore(), [0, { type: "format", format }], [0, time(0)]))[0]?.[1];
  expect([formatOf(3), formatOf(4), formatOf(5)]).toEqual([6, 7, 8]);
});

test.for([4, 5])("revision times survive a restore, and continue alike (format %i)", (format) => {
  const store = started(format);
  for (let i = 1; i <= 9_000; i++) run(store, [700 * i, write]);
  run(store, [7e6, compact(1_000)]);
  const copy = restored(chunksOf(store));
  for (const each of [store, copy]) run(each, [8e6, write], [8e6, compact(3_000)]);
  expect(secondsOf(copy)).toEqual(secondsOf(store));
  expect(chunksOf(copy)).toEqual(chunksOf(store));
  expect(Math.floor((copy.times.oldest - NOON) / 1_000)).toBe(2_099);
  expect(copy.times.timeOf(copy.revision)).toBe(NOON + 8e6);
});

test("revision times in a frozen state are unaffected by later writes", () => {
  const store = run(started(), [1_000, write], [2_000, write]);
  const frozen = store.freeze();
  run(store, [3_000, write], [4_000, compact(4)], [5_000, write]);
  expect(secondsOf(restored(drain(frozen.chunks())))).toEqual([1, 2]);
});

const HOUR = 3_600_000;
const RETENTION = { ageMs: 300_000, bytesMax: 1e9, keepsSmallHistory: true };

function writtenHourly(hours: number): KvStore {
  const store = started();
  for (let hour = 1; hour <= hours; hour++) run(store, [hour * HOUR, write]);
  return store;
}

test("a small history is kept for a day, unless a retention period is configured", () => {
  const young = writtenHourly(24);
  expect(young.compactionDue(agesAt(young, 24 * HOUR), RETENTION)).toBe(null);
  const store = writtenHourly(30);
  expect(store.compactionDue(agesAt(store, 30 * HOUR), RETENTION)).toBe(store.revision - 24);
  const explicit = { ...RETENTION, keepsSmallHistory: false };
  expect(store.compactionDue(agesAt(store, 30 * HOUR), explicit)).toBe(store.revision - 1);
});

test("old history is compacted down to 1/16 of the quota, but recent history is kept", () => {
  const store = writtenHourly(20);
  const bytes = 16 * Math.floor(store.historyBytes / 2);
  run(store, [20 * HOUR, { type: "quota", bytes, isDiskLow: false }]);
  expect(store.compactionDue(agesAt(store, 20 * HOUR), { ...RETENTION, ageMs: 30 * HOUR })).toBe(
    null,
  );
  run(store, [20 * HOUR, compact(store.compactionDue(agesAt(store, 20 * HOUR), RETENTION))]);
  expect(store.historyBytes).toBeLessThanOrEqual(bytes / 16);
  expect(store.historyBytes).toBeGreaterThan(bytes / 24);
});

/** The history of a store with this quota is small up to 1 MiB. */
const QUOTA = { type: "quota", bytes: 16 * 1024 * 1024, isDiskLow: false };

/** Writes keys of 64 KiB, and deletes them at once. Returns the revision before the delete. */
function deleteKeys(store: KvStore, time: number, count: number): number {
  for (let at = 0; at < count; at++) run(store, [time, put(`big/${at}`, "v".repeat(65_536))]);
  const range = { type: "delete", key: key("big/"), end: key("big0"), returnPrevious: false };
  run(store, [time, { type: "txn", compares: [], success: [range], failure: [] }]);
  return store.revision - 1;
}

function compactIfDue(store: KvStore, time: number): void {
  const due = store.compactionDue(agesAt(store, time), RETENTION);
  if (due !== null) run(store, [time, compact(due)]);
}

test.each([10, 100])("one delete of %i large keys leaves the day of history whole", (count) => {
  const original = run(started(5), [0, QUOTA]);
  for (let at = 0; at < 12; at++) run(original, [HOUR, put("hot", "v".repeat(65_536))]);
  const before = deleteKeys(original, HOUR, count);
  run(original, [HOUR, write]);
  for (const store of [restored(chunksOf(original)), original]) {
    compactIfDue(store, 23 * HOUR);
    expect(store.compactRevision).toBe(0);
    compactIfDue(store, 26 * HOUR);
    expect(store.problemAt(before)).toBe("REVISION_COMPACTED");
  }
});

test("the later of two large deletes can be undone", () => {
  const store = run(started(5), [0, QUOTA]);
  deleteKeys(store, HOUR, 50);
  const before = deleteKeys(store, 2 * HOUR, 40);
  run(store, [2 * HOUR, write]);
  compactIfDue(store, 3 * HOUR);
  expect(store.problemAt(before)).toBeNull();
  expect(store.historyBytes).toBeLessThan(41 * 65_536);
});

test.each([
  ["updates", (store, time) => run(store, [time, put("hot", "v".repeat(200_000))])],
  ["deletes", (store, time) => deleteKeys(store, time, 3)],
])("a steady load of %s keeps only a small history", (_name, load) => {
  const store = run(started(5), [0, QUOTA]);
  for (let hour = 1; hour < 20; hour++) {
    load(store, hour * HOUR);
    run(store, [hour * HOUR, write]);
    compactIfDue(store, (hour + 0.5) * HOUR);
    expect(store.historyBytes).toBeLessThanOrEqual(QUOTA.bytes / 16);
  }
});
