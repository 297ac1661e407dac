/** The WAL: group commit, ordering, rotation, release and reset. */
import { expect, test } from "vitest";
import { asIndex } from "../../../src/core/raft/types.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import {
  entries,
  entry,
  hardState,
  meta,
  openRig,
  positionsOf,
  position,
  type Rig,
  SEGMENT_BYTES_MAX,
  saveNow,
  write,
  writeNow,
} from "./fixtures.ts";

const segmentsOf = (rig: Rig) => rig.disk.list().filter((name) => name.startsWith("wal-"));
const reopened = (rig: Rig) => openRig(rig.disk).storage.saved;

test("an empty directory yields an empty state", () => {
  const { saved, snapshotName, notes } = openRig().storage;
  expect(saved).toEqual({
    hardState: hardState(0),
    snapshot: null,
    base: position(0, 0),
    entries: [],
    recoveringAs: null,
  });
  expect(snapshotName).toBeNull();
  expect(notes).toEqual([]);
});

test("entries and hard state are read back after reopening", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1, "n1"), entries: entries(1, 3, 1) });
  writeNow(rig, { entries: entries(4, 4, 1) });
  writeNow(rig, { hardState: hardState(2) });
  const saved = reopened(rig);
  expect(saved.hardState).toEqual(hardState(2));
  expect(saved.entries).toEqual(entries(1, 4, 1));
});

test("writing an entry replaces the entry at its index and all later entries", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 5, 1) });
  writeNow(rig, { hardState: hardState(2), entries: entries(3, 4, 2) });
  expect(positionsOf(reopened(rig).entries)).toBe("1@1 2@1 3@2 4@2");
});

test("the last hard state in a batch wins", () => {
  const rig = openRig();
  for (const state of [hardState(1, "n1"), hardState(2, "n2"), hardState(3, "n3")]) {
    rig.storage.wal.write(write({ hardState: state }), () => {});
  }
  rig.scheduler.settle();
  expect(reopened(rig).hardState).toEqual(hardState(3, "n3"));
});

test("one append is in flight at a time, and queued writes share the next", () => {
  const { scheduler, storage } = openRig();
  const { wal } = storage;
  const done: number[] = [];
  for (let index = 1; index <= 4; index++) {
    wal.write(write({ entries: [entry(index, 1)] }), () => done.push(index));
  }
  wal.write(null, () => done.push(5));
  expect(scheduler.waiting.length).toBe(1);
  scheduler.step();
  expect(done).toEqual([1]);
  expect(scheduler.waiting.length).toBe(1);
  scheduler.step();
  expect(done).toEqual([1, 2, 3, 4, 5]);
  expect(scheduler.waiting.length).toBe(0);
  expect(wal.counters().batches).toBe(2);
});

test("large writes are split into bounded batches, to keep the event loop responsive", () => {
  const { scheduler, storage } = openRig();
  const { wal } = storage;
  const data = new Uint8Array(900_000);
  for (let index = 1; index <= 7; index++) {
    wal.write(write({ entries: [entry(index, 1, data)] }), () => {});
  }
  scheduler.settle();
  // The first write started immediately.
  expect(wal.counters().batches).toBe(1 + 3);
});

test("write(null) is a barrier that completes once all pending writes have completed", () => {
  const { scheduler, storage } = openRig();
  const { wal } = storage;
  const done: string[] = [];
  wal.write(null, () => done.push("idle"));
  expect(done).toEqual(["idle"]);
  wal.write(write({ hardState: hardState(1) }), () => done.push("write"));
  wal.write(null, () => done.push("barrier"));
  expect(done).toEqual(["idle"]);
  scheduler.settle();
  expect(done).toEqual(["idle", "write", "barrier"]);
  expect(wal.counters().batches).toBe(1);
});

test("a write from a callback is queued after earlier writes", () => {
  const { scheduler, storage } = openRig();
  const done: string[] = [];
  storage.wal.write(write({ entries: [entry(1, 1)] }), () => {
    done.push("first");
    storage.wal.write(null, () => done.push("from the callback"));
  });
  storage.wal.write(null, () => done.push("second"));
  scheduler.settle();
  expect(done).toEqual(["first", "second", "from the callback"]);
});

test("resetting the log to a snapshot drops earlier entries of the same batch", () => {
  const rig = openRig();
  saveNow(rig, meta(10, 2), ["state"]);
  const { wal } = rig.storage;
  wal.write(write({ hardState: hardState(1) }), () => {});
  wal.write(write({ entries: entries(1, 3, 1) }), () => {});
  wal.write(write({ hardState: hardState(2), reset: meta(10, 2) }), () => {});
  wal.write(write({ entries: entries(11, 12, 2) }), () => {});
  rig.scheduler.settle();
  expect(wal.counters().batches).toBe(2);
  const saved = reopened(rig);
  expect(saved.base).toEqual(position(10, 2));
  expect(positionsOf(saved.entries)).toBe("11@2 12@2");
});

test("full segments are rotated, and each new one repeats the hard state", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(3, "n2") });
  for (let index = 1; index <= 20; index++) writeNow(rig, { entries: [entry(index, 3)] });
  const names = segmentsOf(rig);
  expect(names).toEqual([1, 2, 3, 4, 5, 6].map(segmentName));
  expect(rig.disk.read(names[0] ?? "").length).toBe(SEGMENT_BYTES_MAX);
  const saved = reopened(rig);
  expect(saved.hardState).toEqual(hardState(3, "n2"));
  expect(saved.entries).toEqual(entries(1, 20, 3));
  const { segments, bytesOnDisk } = rig.storage.wal.counters();
  const lengths = names.map((name) => rig.disk.read(name).length);
  expect({ segments, bytesOnDisk }).toEqual({
    segments: names.length,
    bytesOnDisk: lengths.reduce((sum, length) => sum + length),
  });
});

test("release() removes segments that a snapshot fully covers, but never the last", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1, "n1") });
  for (let index = 1; index <= 11; index++) writeNow(rig, { entries: [entry(index, 1)] });
  saveNow(rig, meta(11, 1), ["state"]);
  expect(segmentsOf(rig).length).toBe(3);
  rig.storage.wal.release(asIndex(6)); // The second segment ends with 7.
  expect(segmentsOf(rig)).toEqual([2, 3].map(segmentName));
  rig.storage.wal.release(asIndex(11));
  expect(segmentsOf(rig)).toEqual([segmentName(3)]);
  const saved = reopened(rig);
  expect(saved.hardState).toEqual(hardState(1, "n1"));
  expect(saved.base).toEqual(position(7, 1));
  expect(positionsOf(saved.entries)).toBe("8@1 9@1 10@1 11@1");
});

test("a released last segment is removed once the next one is durable", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 4, 1) });
  saveNow(rig, meta(4, 1), ["state"]);
  rig.storage.wal.release(asIndex(4));
  const next = openRig(rig.disk);
  next.scheduler.settle();
  next.storage.wal.release(asIndex(4));
  next.storage.wal.write(write({ entries: [entry(5, 1)] }), () => {});
  expect(segmentsOf(next)).toEqual([1, 2].map(segmentName));
  next.scheduler.settle();
  expect(segmentsOf(next)).toEqual([segmentName(2)]);
  expect(positionsOf(reopened(next).entries)).toBe("5@1");
});

test("overwriting entries from before the oldest segment moves the start of the log", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 8, 1) });
  const next = openRig(rig.disk); // Opens a second segment, which begins after entry 8.
  next.scheduler.settle();
  writeNow(next, { hardState: hardState(2), entries: entries(6, 9, 2) });
  saveNow(next, meta(9, 2), ["state"]);
  next.storage.wal.release(asIndex(9));
  expect(segmentsOf(next)).toEqual([segmentName(2)]);
  const saved = reopened(next);
  expect(saved.base).toEqual(position(6, 2));
  expect(positionsOf(saved.entries)).toBe("7@2 8@2 9@2");
});

test("resetting the log to a snapshot starts a new segment, and removes earlier ones", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 4, 1) });
  saveNow(rig, meta(20, 3), ["state"]);
  writeNow(rig, { hardState: hardState(3), reset: meta(20, 3) });
  expect(segmentsOf(rig)).toEqual([segmentName(2)]);
  writeNow(rig, { entries: entries(21, 21, 3) });
  const saved = reopened(rig);
  expect(saved.base).toEqual(position(20, 3));
  expect(positionsOf(saved.entries)).toBe("21@3");
});

test("an empty write creates the first segment", () => {
  const rig = openRig();
  expect(rig.storage.wal.counters().segments).toBe(0);
  writeNow(rig, {});
  expect(segmentsOf(rig)).toEqual([segmentName(1)]);
});

test("writing an entry after a gap throws", () => {
  const { storage } = openRig();
  expect(() => storage.wal.write(write({ entries: [entry(2, 1)] }), () => {})).toThrow(/a gap/);
});

test("an entry of all zeros is read back", () => {
  const rig = openRig();
  const zeros = entry(1, 1, new Uint8Array(5000));
  writeNow(rig, { hardState: hardState(1), entries: [zeros] });
  expect(reopened(rig).entries).toEqual([zeros]);
});
