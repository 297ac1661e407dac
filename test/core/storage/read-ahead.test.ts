/** A large log is read ahead at startup, and its entries stay in the buffers that were read. */
import { expect, test } from "vitest";
import { openStorage } from "../../../src/core/storage/open.ts";
import {
  READ_AHEAD_BYTES_MIN,
  readAhead,
  segmentsToReadAhead,
} from "../../../src/core/storage/read-ahead.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import {
  entry,
  hardState,
  meta,
  openRig,
  SEGMENT_BYTES_MAX,
  saveNow,
  writeNow,
} from "./fixtures.ts";

/** Each write is a segment. The lengths end at, before and after the end of a sector. */
const LENGTHS = [READ_AHEAD_BYTES_MIN, READ_AHEAD_BYTES_MIN, 4_900, 4_901, 4_899, 30_000, 9_000];

function written() {
  const rig = openRig();
  const entries = LENGTHS.flatMap((length, at) => {
    const batch = [length, 7].map((size, place) => {
      const index = 2 * at + place + 1;
      return entry(index, 1, new Uint8Array(Buffer.alloc(size, `entry ${index} `)));
    });
    writeNow(rig, { hardState: hardState(1, "n1"), entries: batch });
    return batch;
  });
  return { rig, entries };
}

function openAhead({ disk, scheduler }, bytesMax = Number.POSITIVE_INFINITY) {
  let readSegments = new Map();
  readAhead(disk, segmentsToReadAhead(disk, bytesMax), (read) => {
    readSegments = read;
  });
  scheduler.settle();
  const buffers = new Set([...readSegments.values()].map(({ buffer }) => buffer));
  const storage = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX, readSegments });
  scheduler.settle();
  return { buffers, entries: [...storage.saved.entries] };
}

const contentOf = (entries) => Buffer.concat(entries.map(({ bytes }) => bytes));

test("read-ahead copies no entries, and leaves the files intact for the next start", () => {
  const { rig, entries } = written();
  const found = openAhead(rig);
  expect(contentOf(found.entries).equals(contentOf(entries))).toBe(true);
  const inPlace = found.entries.filter(({ bytes }) => found.buffers.has(bytes.buffer));
  expect(inPlace.length).toBe(entries.length - 2);
  expect(contentOf(openRig(rig.disk).storage.saved.entries).equals(contentOf(entries))).toBe(true);
});

test("segments beyond the read-ahead memory limit are read on demand", () => {
  const { rig, entries } = written();
  const found = openAhead(rig, 1.5 * READ_AHEAD_BYTES_MIN);
  expect(found.buffers.size).toBe(1);
  expect(contentOf(found.entries).equals(contentOf(entries))).toBe(true);
});

test("segments that the snapshot covers are not read ahead", () => {
  const { rig } = written();
  saveNow(rig, meta(4, 1), ["state"]);
  expect(segmentsToReadAhead(rig.disk, Number.POSITIVE_INFINITY)).toEqual([]);
});

test("damage in a segment that was read ahead is reported", () => {
  const { rig } = written();
  const bytes = rig.disk.read(segmentName(3));
  bytes[1_000] ^= 1;
  rig.disk.replaceEnd(segmentName(3), { offset: 0, bytes }, () => {});
  rig.scheduler.settle();
  expect(() => openAhead(rig)).toThrow(`${segmentName(3)}, byte 0: the batch's checksum is wrong`);
});
