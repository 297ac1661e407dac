/** The times of revisions follow from the log alone, and survive snapshots and compactions. */
import { expect, test } from "vitest";
import { type Command, encodeCommand } from "../../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { chunksOf, compact, drain, put, restored } from "../fixtures.ts";

const NOON = Date.UTC(2026, 4, 4, 12);
const FORMAT_4: Command = { type: "format", format: 4 };
const time = (ms: number): Command => ({ type: "time", unixMs: NOON + ms });
const write = put("a", "1");

/** Applies each command at its cluster time. */
function run(store: KvStore, ...steps: (readonly [number, Command])[]): KvStore {
  for (const [at, command] of steps) store.apply(encodeCommand(command), at);
  return store;
}

function started(): KvStore {
  return run(new KvStore(), [0, FORMAT_4], [0, time(0)]);
}

/** The seconds after noon of all revisions from 2 on. */
function secondsOf(store: KvStore) {
  return Array.from({ length: store.revision - 1 }, (_, at) => {
    const found = store.times.timeOf(at + 2);
    return found === null ? null : (found - NOON) / 1_000;
  });
}

test("looking up a time returns the last revision written in or before that second", () => {
  const store = run(started(), [10, write], [2_100, write], [2_900, write], [5_000, write]);
  expect(secondsOf(store)).toEqual([0, 2, 2, 5]);
  const times = [-1, 0, 1_999, 2_000, 4_999, 5_000, 99_000];
  const found = times.map((ms) => store.times.revisionAt(NOON + ms, store.revision));
  expect(found).toEqual([null, 2, 2, 4, 4, 5, 5]);
});

test("revision times follow forward jumps of the wall clock, but never go backwards", () => {
  const store = run(started(), [1_000, write], [1_001, time(60_000)], [1_002, write]);
  run(store, [1_003, time(30_000)], [1_004, write], [32_003, write]);
  expect(secondsOf(store)).toEqual([1, 60, 60, 61]);
});

test("revisions written before command format 4 have no timestamp", () => {
  const store = run(new KvStore(), [0, time(0)], [1, write], [2, FORMAT_4], [2, time(9_000)]);
  run(store, [1_002, write]);
  expect(secondsOf(restored(chunksOf(store)))).toEqual([null, 10]);
  expect(store.times.revisionAt(NOON + 8_000, 3)).toBe(null);
  expect(store.times.revisionAt(NOON + 9_000, 3)).toBe(2);
});

test("a snapshot has state format 7 only from command format 4 on", () => {
  const formatOf = (format: number) =>
    chunksOf(run(new KvStore(), [0, { type: "format", format }], [0, time(0)]))[0]?.[1];
  expect([formatOf(3), formatOf(4)]).toEqual([6, 7]);
});

test("revision times survive a restore, and later revisions get the same times as before", () => {
  const store = started();
  for (let i = 1; i <= 9_000; i++) run(store, [700 * i, write]);
  run(store, [7e6, compact(1_000)]);
  const copy = restored(chunksOf(store));
  for (const each of [store, copy]) run(each, [8e6, write], [8e6, compact(3_000)]);
  expect(secondsOf(copy)).toEqual(secondsOf(store));
  expect(chunksOf(copy)).toEqual(chunksOf(store));
  expect(copy.times.oldest).toBe(NOON + 2_099_000);
  expect(copy.times.timeOf(copy.revision)).toBe(NOON + 8e6);
});

test("revision times in a frozen state are unaffected by later writes", () => {
  const store = run(started(), [1_000, write], [2_000, write]);
  const frozen = store.freeze();
  run(store, [3_000, write], [4_000, compact(4)], [5_000, write]);
  expect(secondsOf(restored(drain(frozen.chunks())))).toEqual([1, 2]);
});

test("compacting all history discards timestamps from a clock that was years ahead", () => {
  const store = run(started(), [1, time(1e11)], [2, write], [3, time(5_000)], [4, write]);
  expect(secondsOf(store)).toEqual([1e8, 1e8]);
  run(store, [5, compact(3)], [1_003, write]);
  expect(secondsOf(store)).toEqual([null, null, 6]);
});

const HOUR = 3_600_000;
const RETENTION = { ageMs: 300_000, bytesMax: 1e9, keepsSmallHistory: true };

function writtenHourly(hours: number): KvStore {
  const store = started();
  for (let hour = 1; hour <= hours; hour++) run(store, [hour * HOUR, write]);
  return store;
}

test("a small history is kept for a day, unless a retention period is configured", () => {
  expect(writtenHourly(24).compactionDue(24 * HOUR, RETENTION)).toBe(null);
  const store = writtenHourly(30);
  expect(store.compactionDue(30 * HOUR, RETENTION)).toBe(store.revision - 24);
  const explicit = { ...RETENTION, keepsSmallHistory: false };
  expect(store.compactionDue(30 * HOUR, explicit)).toBe(store.revision - 1);
});

test("old history is compacted down to 1/16 of the quota, but recent history is kept", () => {
  const store = writtenHourly(20);
  const bytes = 16 * Math.floor(store.historyBytes / 2);
  run(store, [20 * HOUR, { type: "quota", bytes, isDiskLow: false }]);
  expect(store.compactionDue(20 * HOUR, { ...RETENTION, ageMs: 30 * HOUR })).toBe(null);
  run(store, [20 * HOUR, compact(store.compactionDue(20 * HOUR, RETENTION))]);
  expect(store.historyBytes).toBeLessThanOrEqual(bytes / 16);
  expect(store.historyBytes).toBeGreaterThan(bytes / 24);
});
