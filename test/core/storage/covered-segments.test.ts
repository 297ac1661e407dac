/** Startup skips large log segments that the snapshot covers. */
import { expect, test, vi } from "vitest";
import { COVERED_BYTES_MIN } from "../../../src/core/storage/covered-segments.ts";
import { encodeFiller } from "../../../src/core/storage/filler.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { snapshotName } from "../../../src/core/storage/snapshot-files.ts";
import {
  entry,
  hardState,
  meta,
  openRig,
  DiskScheduler,
  positionsOf,
  type Rig,
  SEGMENT_BYTES_MAX,
  saveNow,
  writeNow,
} from "./fixtures.ts";

/** Entries 1 to 5, each in its own segment. The first two are large. */
function written(snapshotIndex: number): Rig {
  const rig = openRig();
  for (const index of [1, 2, 3, 4, 5]) {
    const data = new Uint8Array(index <= 2 ? COVERED_BYTES_MIN / 2 : SEGMENT_BYTES_MAX);
    writeNow(rig, { hardState: hardState(1, "n1"), entries: [entry(index, 1, data)] });
  }
  saveNow(rig, meta(snapshotIndex, 1), ["state"]);
  return rig;
}

const segmentsOf = (rig: Rig) => rig.disk.list().filter((name) => name.startsWith("wal-"));

test("segments covered by the snapshot are not read, and are kept until released", () => {
  const before = written(3);
  const disk = before.disk.fork(new DiskScheduler().schedule);
  vi.spyOn(disk, "size").mockImplementation((name) => before.disk.size(name));
  const read = vi.spyOn(disk, "read");
  const { saved, wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX });
  const whole = read.mock.calls.filter(([, range]) => range === undefined).map(([name]) => name);
  expect(whole).toEqual([4, 5].map(segmentName));
  expect([positionsOf([saved.base]), positionsOf(saved.entries)]).toEqual(["3@1", "4@1 5@1"]);
  expect(saved.hardState).toEqual(hardState(1, "n1"));
  expect(wal.counters().bytesOnDisk).toBe(before.storage.wal.counters().bytesOnDisk);

  const rig = openRig(before.disk);
  writeNow(rig, { entries: [entry(6, 1)] });
  rig.storage.wal.release(meta(2, 1).index);
  rig.scheduler.settle();
  expect(segmentsOf(rig)).toEqual([3, 4, 5, 6].map(segmentName));
  rig.storage.wal.release(meta(3, 1).index);
  rig.scheduler.settle();
  expect(segmentsOf(rig)).toEqual([4, 5, 6].map(segmentName));
});

test("a damaged snapshot can be rebuilt from the segments that it covers", () => {
  const rig = openRig(written(3).disk);
  writeNow(rig, { entries: [entry(6, 1)] });
  rig.disk.append(snapshotName(meta(3, 1)), [new Uint8Array(1)], () => {});
  rig.scheduler.settle();
  expect(positionsOf(openRig(rig.disk).storage.saved.entries)).toBe("1@1 2@1 3@1 4@1 5@1 6@1");
});

test("startup also reads the previous segment if the last one has only a torn append", () => {
  const rig = written(4);
  rig.disk.replaceEnd(segmentName(5), { offset: 512, bytes: new Uint8Array() }, () => {});
  rig.scheduler.settle();
  const { saved, notes } = openRig(rig.disk).storage;
  expect(positionsOf(saved.entries)).toBe("4@1");
  expect(notes).toEqual([expect.stringContaining("an incomplete append")]);
});

test("the size of a skipped segment excludes its preallocated space", () => {
  const before = written(3);
  const offset = before.disk.size(segmentName(3));
  const bytes = encodeFiller(3, offset, offset + 1_024);
  before.disk.writeAt(segmentName(3), { offset, bytes }, () => {});
  before.scheduler.settle();
  const sizesOf = ({ storage }: Rig) => storage.wal.durable.map((each) => each.bytes);
  expect(sizesOf(openRig(before.disk))).toEqual(sizesOf(before));
});
