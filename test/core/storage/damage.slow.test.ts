/**
 * Damage that no crash can cause: every flipped bit, every swapped, zeroed or lost sector, and
 * every truncation. The node must refuse to start. The documented exception is a lost last append,
 * which looks the same as a torn one.
 */
import { beforeAll, describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { SavedState } from "../../../src/core/raft/options.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { recoverLog } from "../../../src/core/storage/recovery.ts";
import { SECTOR_BYTES } from "../../../src/core/storage/sector.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import type { SimDisk } from "../../verify/sim/disk.ts";
import { sized } from "../../support/sized.ts";
import {
  entries,
  entry,
  hardState,
  meta,
  openRig,
  SEGMENT_BYTES_MAX,
  saveNow,
  writeNow,
} from "./fixtures.ts";
import { summary } from "./storage-model.ts";

/** The log's files, by name. */
type Files = ReadonlyMap<string, Uint8Array>;

let files: Files;
/** Where the last append begins in the last segment. */
let lastAppend: number;
/** Summaries of the log after each write, newest first. */
const prefixes: string[] = [];

beforeAll(() => {
  const rig = openRig();
  const remember = () => prefixes.unshift(summary(openRig(rig.disk).storage.saved));
  remember();
  writeNow(rig, { hardState: hardState(1, "n1"), entries: entries(1, 3, 1) });
  remember();
  for (const index of [4, 5, 6]) {
    writeNow(rig, { entries: [entry(index, 1, new Uint8Array(200 * index).fill(index))] });
    remember();
  }
  writeNow(rig, { hardState: hardState(2), entries: [entry(6, 2, new Uint8Array(700))] });
  remember();
  writeNow(rig, { hardState: hardState(2, "n3") });
  remember();
  writeNow(rig, { entries: [entry(7, 2, new Uint8Array(600).fill(7))] });
  remember();
  lastAppend = rig.disk.read(lastName).length;
  writeNow(rig, { entries: [entry(8, 2, new Uint8Array(1200)), ...entries(9, 10, 2)] });
  remember();
  files = new Map(rig.disk.list().map((name) => [name, rig.disk.read(name)]));
  expect(files.size).toBe(3);
});

/** Recovers the files. Returns a summary of the log, or an error that starts with a file name. */
function recoverSummary(changed: Files): string {
  const segments = [...changed.values()].map((bytes, at) => ({
    sequence: at + 1,
    read: () => bytes,
  }));
  const log = recoverLog(segments);
  if (log.kind === "problem") return log.line;
  const saved: SavedState = { ...log, snapshot: null, recoveringAs: null };
  return summary(saved);
}

const withFile = (name: string, bytes: Uint8Array): Files => new Map([...files, [name, bytes]]);
/** Matches the error message of a damaged log. */
const refusal = /^wal-\d{16}\.log, byte \d+: \w+/;
/** Whether the error message names the damaged file. */
const refuses = (line: string, name: string) => refusal.test(line) && line.startsWith(name);
const lastName = segmentName(3);
const contentOf = (name: string) => must(files.get(name), "the segment is missing");

test("an undamaged log is recovered in full", () => {
  expect(recoverSummary(files)).toBe(prefixes[0]);
});

test("any flipped bit is detected, and never mistaken for a torn append", () => {
  // Steps of seven bits still reach every byte, and every position in a byte.
  const step = sized(7, 1);
  let flips = 0;
  for (const [name, bytes] of files) {
    for (let bit = 0; bit < bytes.length * 8; bit += step) {
      const damaged = bytes.slice();
      damaged[bit >> 3] = (damaged[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      const line = recoverSummary(withFile(name, damaged));
      if (!refuses(line, name)) expect.fail(`${name}, bit ${bit}: ${line}`);
      flips++;
    }
  }
  expect(flips).toBeGreaterThan(50_000 / step);
});

test("any zeroed byte is detected", () => {
  for (const [name, bytes] of files) {
    for (let at = 0; at < bytes.length; at++) {
      if (bytes[at] === 0) continue;
      const damaged = bytes.slice();
      damaged[at] = 0;
      const line = recoverSummary(withFile(name, damaged));
      if (!refuses(line, name)) expect.fail(`${name}, byte ${at}: ${line}`);
    }
  }
});

test("a sector copied over any other sector is detected", () => {
  const sectors = [...files].flatMap(([name, bytes]) =>
    Array.from({ length: bytes.length / SECTOR_BYTES }, (_, at) => {
      return { name, offset: at * SECTOR_BYTES };
    }),
  );
  for (const from of sectors) {
    const sector = contentOf(from.name).subarray(from.offset, from.offset + SECTOR_BYTES);
    for (const to of sectors) {
      if (from === to) continue;
      const damaged = contentOf(to.name).slice();
      damaged.set(sector, to.offset);
      expect(recoverSummary(withFile(to.name, damaged))).toMatch(refusal);
    }
  }
});

test("a zeroed sector is detected, except in the last append", () => {
  for (const [name, bytes] of files) {
    for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
      const damaged = bytes.slice();
      damaged.fill(0, offset, offset + SECTOR_BYTES);
      const line = recoverSummary(withFile(name, damaged));
      // Documented limitation: zeros in the last append look like a torn write.
      const isInLastAppend = name === lastName && offset >= lastAppend;
      if (isInLastAppend) expect(line).toBe(prefixes[1]);
      else expect(refuses(line, name), line).toBe(true);
    }
  }
});

describe("a truncated file", () => {
  test("is detected in any segment but the last", () => {
    for (const [name, bytes] of files) {
      if (name === lastName) continue;
      for (let length = 0; length < bytes.length; length++) {
        // A truncation at a batch boundary is detected in the next segment.
        expect(recoverSummary(withFile(name, bytes.slice(0, length)))).toMatch(refusal);
      }
    }
  });

  test("is detected in the last segment, or recovered to a prefix of complete writes", () => {
    const bytes = contentOf(lastName);
    for (let length = 0; length <= bytes.length; length++) {
      const line = recoverSummary(withFile(lastName, bytes.slice(0, length)));
      // A torn append always ends at a sector boundary, so this must be damage.
      if (length % SECTOR_BYTES !== 0) expect(line).toMatch(refusal);
      else expect(prefixes).toContain(line);
    }
  });
});

test("a missing segment is detected", () => {
  const rig = openRig();
  for (const [name, bytes] of files) rig.disk.corrupt(name, bytes);
  rig.disk.corrupt(segmentName(2), null);
  expect(() => openRig(rig.disk)).toThrow(/the log begins after entry .* a snapshot is missing/);
});

test("swapped or duplicated segments are detected", () => {
  const [first, second, third] = [1, 2, 3].map((sequence) => contentOf(segmentName(sequence)));
  for (const [one, two, three] of [
    [first, second, second],
    [first, third, second],
    [second, second, third],
  ]) {
    const exchanged = new Map(
      [one, two, three].map((bytes, at) => [
        segmentName(at + 1),
        must(bytes, "the segment is missing"),
      ]),
    );
    expect(recoverSummary(exchanged)).toMatch(refusal);
  }
});

test("opening a damaged log does not modify the disk", () => {
  const rig = openRig();
  writeNow(rig, { hardState: hardState(1), entries: entries(1, 3, 1) });
  saveNow(rig, meta(3, 1), ["state"]);
  const before = fingerprint(rig.disk);
  const damaged = rig.disk.read(segmentName(1));
  damaged[100] = (damaged[100] ?? 0) ^ 1;
  rig.disk.corrupt(segmentName(1), damaged);
  rig.disk.corrupt("left.tmp", new Uint8Array(3));
  const after = fingerprint(rig.disk);
  expect(after).not.toBe(before);
  const began = rig.scheduler.began.length;
  expect(() => openStorage(rig.disk, { segmentBytesMax: SEGMENT_BYTES_MAX })).toThrow(
    "the log is damaged: wal-0000000000000001.log, byte 0: the batch's checksum is wrong",
  );
  expect(fingerprint(rig.disk)).toBe(after);
  expect(rig.scheduler.began.length).toBe(began);
});

function fingerprint(disk: SimDisk): string {
  return disk
    .list()
    .map((name) => `${name} ${Buffer.from(disk.read(name)).toString("hex")}`)
    .join();
}
