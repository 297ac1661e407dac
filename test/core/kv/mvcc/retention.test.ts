/** Automatic compaction by the age and the size of the history. */
import { describe, expect, test } from "vitest";
import { encodeCommand } from "../../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../../src/core/kv/format.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { RevisionSamples } from "../../../../src/core/kv/mvcc/retention.ts";
import { agesAt, apply, chunksOf, compact, put, restored } from "../fixtures.ts";

const MINUTE = 60_000;
const plenty = { ageMs: 1e12, bytesMax: 1e12 };

/** A store with one put per second: revision n + 1 is written at second n. */
function written(seconds: number): KvStore {
  const store = new KvStore();
  apply(store, { type: "format", format: FORMAT }, { type: "time", unixMs: 1e12 });
  const command = encodeCommand(put("k", "v"));
  for (let second = 1; second <= seconds; second++) store.apply(command, second * 1000);
  return store;
}

describe("history retention by age", () => {
  test("history younger than the retention is kept", () => {
    const store = written(10 * 60);
    const due = store.compactionDue(agesAt(store, 10 * MINUTE), { ...plenty, ageMs: 5 * MINUTE });
    expect(due).toBe(5 * 60); // Written at 4:59, just before the cutoff.
  });

  test("no compaction is due if history is recent or already compacted", () => {
    const store = written(10 * 60);
    expect(
      store.compactionDue(agesAt(store, 10 * MINUTE), { ...plenty, ageMs: 10 * MINUTE }),
    ).toBeNull();
    store.apply(encodeCommand(compact(300)), 10 * MINUTE);
    expect(
      store.compactionDue(agesAt(store, 10 * MINUTE), { ...plenty, ageMs: 5 * MINUTE }),
    ).toBeNull();
    expect(store.compactionDue(agesAt(store, 10 * MINUTE), { ...plenty, ageMs: 4 * MINUTE })).toBe(
      360,
    );
  });

  test("works for a period of several days", () => {
    const hours = 30;
    const store = written(hours * 3600);
    const ageMs = 24 * 60 * MINUTE;
    const due = store.compactionDue(agesAt(store, hours * 60 * MINUTE), { ...plenty, ageMs });
    expect(due).toBeGreaterThan(5.8 * 3600);
    expect(due).toBeLessThanOrEqual(6 * 3600);
  });

  test("no compaction is due in an empty store", () => {
    const store = written(0);
    expect(store.compactionDue(agesAt(store, MINUTE), { ageMs: 0, bytesMax: 0 })).toBeNull();
  });

  test("a restored store knows the ages of its revisions", () => {
    const store = restored(chunksOf(written(60)));
    expect(store.compactionDue(agesAt(store, MINUTE), { ...plenty, ageMs: MINUTE / 2 })).toBe(30);
  });
});

describe("history retention by size", () => {
  test("history is kept up to the size limit", () => {
    const store = written(100);
    const each = store.historyBytes / 99;
    expect(
      store.compactionDue(agesAt(store, 0), { ...plenty, bytesMax: store.historyBytes }),
    ).toBeNull();
    const due = store.compactionDue(agesAt(store, 0), { ...plenty, bytesMax: 10 * each });
    // The change at the compaction revision itself is kept.
    expect(due).toBe(102 - 10);
    store.apply(encodeCommand(compact(due ?? 0)), 1e9);
    expect(store.historyBytes).toBe(10 * each);
    expect(store.compactionDue(agesAt(store, 0), { ...plenty, bytesMax: 10 * each })).toBeNull();
  });

  test("the stricter of the age and size limits applies", () => {
    const store = written(100);
    const each = store.historyBytes / 99;
    const due = (seconds: number, changes: number) =>
      store.compactionDue(agesAt(store, 100_000), {
        ageMs: seconds * 1000,
        bytesMax: changes * each,
      });
    expect(due(50, 80)).toBe(50);
    expect(due(80, 30)).toBe(72);
  });
});

test("the revision timeline has a bounded size, and drops samples of compacted revisions", () => {
  const timeline = new RevisionSamples();
  for (let second = 1; second <= 100_000; second++) timeline.note(second * 1000, second);
  const known = new Set<number | null>();
  for (let second = 1; second <= 100_001; second++) {
    known.add(timeline.revisionBefore(second * 1000));
  }
  expect(known.size).toBeLessThanOrEqual(1025);
  expect(timeline.revisionBefore(50_000_000)).toBeGreaterThan(49_700);
  timeline.compact(60_000);
  expect(timeline.revisionBefore(50_000_000)).toBeNull();
  expect(timeline.revisionBefore(70_000_000)).toBeGreaterThan(69_700);
});

test.each(["quiet", "compacted"])("revisions are sampled each second after 30 %s days", (kind) => {
  const timeline = new RevisionSamples();
  const minutes = 30 * 24 * 60;
  for (let at = 0; at < minutes; at++) timeline.note(at * MINUTE, kind === "quiet" ? 1 : at);
  if (kind === "compacted") timeline.compact(minutes);
  for (let at = 1; at <= 60; at++) timeline.note(minutes * MINUTE + at * 1_000, minutes + at);
  expect(timeline.revisionBefore(minutes * MINUTE + 30_500)).toBe(minutes + 30);
});
