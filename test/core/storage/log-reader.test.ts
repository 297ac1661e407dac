/** Reading committed entries back from the segments. */
import { expect, test } from "vitest";
import type { Entry } from "../../../src/core/raft/entry.ts";
import { LogReader } from "../../../src/core/storage/log-reader.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { entries, entry, openRig, position, positionsOf, write, writeNow } from "./fixtures.ts";

/** Writes ten entries of term 1, four in each segment. */
function start() {
  const rig = openRig();
  for (const each of entries(1, 10, 1)) writeNow(rig, { entries: [each] });
  const reader = new LogReader(rig.disk, rig.storage.wal);
  const read = (first: number, last: number, term: number, meanwhile = () => {}) => {
    const found: Entry[] = [];
    let result: string | null | undefined;
    reader.read({
      first,
      last: position(last, term),
      onEntry: (each) => void found.splice(each.index - first, found.length, each),
      done: (isComplete) => void (result = isComplete ? positionsOf(found) : null),
    });
    meanwhile();
    rig.scheduler.settle();
    return result;
  };
  const oldest = () => {
    let result: string | null | undefined;
    reader.readOldest((found) => void (result = found && positionsOf([found])));
    rig.scheduler.settle();
    return result;
  };
  return { ...rig, wal: rig.storage.wal, read, oldest };
}

test("entries that a later segment has overwritten are replaced, in any order of reads", () => {
  const { wal, read } = start();
  wal.write(write({ entries: entries(4, 6, 2) }), () => {});
  expect(read(2, 3, 1)).toBe("2@1 3@1");
  expect(read(4, 5, 2)).toBe("4@2 5@2");
  expect(read(6, 6, 2)).toBe("6@2");
  expect(read(3, 6, 2)).toBe("3@1 4@2 5@2 6@2");
});

test("a large entry is read once it is durable", () => {
  const { wal, read } = start();
  wal.write(write({ entries: [entry(11, 1, new Uint8Array(300_000))] }), () => {});
  expect(read(10, 11, 1)).toBe("10@1 11@1");
});

test("a read fails if its segments are removed before it or during it", () => {
  const { wal, read } = start();
  expect(read(1, 10, 1, () => wal.release(8))).toBe(null);
  expect(read(8, 10, 1)).toBe(null);
  expect(read(9, 10, 1)).toBe("9@1 10@1");
});

test("a read does not cross a received snapshot", () => {
  const { wal, read } = start();
  const install = write({ reset: position(10, 2), entries: entries(11, 11, 2) });
  expect(read(9, 11, 2, () => wal.write(install, () => {}))).toBe(null);
  expect(wal.removedIndex).toBe(10);
});

test.for([
  ["a damaged header", (bytes) => bytes.with(520, ~bytes[520])],
  ["a damaged entry", (bytes) => bytes.with(570, ~bytes[570])],
  ["a truncated file", (bytes) => bytes.subarray(0, 700)],
])("a read fails at %s", ([, harm]) => {
  const { disk, read } = start();
  disk.corrupt(segmentName(2), harm(disk.read(segmentName(2))));
  expect(read(1, 10, 1)).toBe(null);
});

test("the oldest entry is the first of the remaining segments, unless it is damaged", () => {
  const { disk, wal, oldest } = start();
  expect(oldest()).toBe("1@1");
  wal.release(4);
  expect(oldest()).toBe("5@1");
  const bytes = disk.read(segmentName(2));
  disk.corrupt(segmentName(2), bytes.with(8, ~bytes[8]));
  expect(oldest()).toBe(null);
});
