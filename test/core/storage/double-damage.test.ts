/**
 * Any two damages at once. A start must report damage, or find all that the end marker promises.
 * The tools that read a damaged directory must not fail either.
 */
import { expect, test } from "vitest";
import { endMarkerOn, isEndMarker, requireLog } from "../../../src/core/storage/end-marker.ts";
import { checkStorage, readStorage } from "../../../src/core/storage/open.ts";
import { salvage } from "../../../src/core/storage/salvage.ts";
import { SECTOR_BYTES } from "../../../src/core/storage/sector.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { DamageError } from "../../../src/core/storage/storage-error.ts";
import { sized } from "../../support/sized.ts";
import type { SimDisk } from "../../verify/sim/disk.ts";
import { entry, hardState, meta, openRig, position, saveNow, writeNow } from "./fixtures.ts";

const INCARNATION = "a";

/** An entry whose batch takes this many sectors. */
const entryOf = (index: number, term: number, sectors: number) =>
  entry(index, term, new Uint8Array((sectors - 1) * SECTOR_BYTES).fill(index));

const FIRST_WRITES = [
  { hardState: hardState(1, "n1"), entries: [entryOf(1, 1, 2)] },
  { entries: [entryOf(2, 1, 2)] },
  { entries: [entryOf(3, 1, 3)] },
  { hardState: hardState(2, "n2"), entries: [entryOf(3, 2, 1)] },
];
/** Begins the third segment. */
const LARGE = { entries: [entryOf(4, 2, 3)] };
const FINAL = { entries: [entryOf(5, 2, 3)], commit: { index: 4, isFinal: true } };
const SMALL = [4, 5].map((index) => ({ entries: [entryOf(index, 2, 1)] }));

const DIRECTORIES = [
  { name: "after a crash", writes: [LARGE] },
  { name: "after a crash, with a snapshot", writes: [LARGE], snapshot: meta(3, 2) },
  { name: "after a clean shutdown", writes: [LARGE, FINAL], snapshot: meta(3, 2) },
  { name: "with filler", writes: SMALL, snapshot: meta(3, 2), allowsFiller: true },
  {
    name: "after a reset",
    writes: [{ reset: position(9, 2), entries: [entryOf(10, 2, 3)] }],
    snapshot: meta(9, 2),
  },
];

/** What a start finds after the entry `after`, or "damage". */
function start(disk: SimDisk, after: number, read = readStorage): string {
  try {
    requireLog(disk, INCARNATION);
    const { hardState: votes, snapshot, base, entries } = read(disk, {}).saved;
    if (base.index > (snapshot?.index ?? 0)) return "a gap";
    const kept = [...entries].filter(({ index }) => index > after);
    return JSON.stringify([votes, kept.map(({ bytes }) => Buffer.from(bytes).toString("hex"))]);
  } catch (error) {
    if (error instanceof DamageError) return "damage";
    throw error;
  }
}

/** Also returns what a start may find: the log at the end marker, or after a later write. */
function makeDirectory({ writes, snapshot, allowsFiller = false }) {
  const markEnd = (end, done) => endMarkerOn(rig.disk, INCARNATION)(end, done);
  const rig = openRig(undefined, { markEnd, allowsFiller: () => allowsFiller });
  const { disk } = rig;
  const after = snapshot?.index ?? 0;
  for (const fields of FIRST_WRITES) writeNow(rig, fields);
  if (snapshot) saveNow(rig, snapshot, ["state"]);
  const older = disk.list().filter((name) => name.startsWith("wal-"));
  const contents = older.map((name) => disk.read(name));
  let allowed: string[] = [];
  for (const fields of writes) {
    const marker = disk.list().find(isEndMarker);
    writeNow(rig, fields);
    if (disk.list().find(isEndMarker) !== marker) allowed = [];
    allowed.push(start(disk, after));
  }
  // A crash can undo the removal of the segments before a reset.
  older.forEach((name, at) => disk.corrupt(name, contents[at]));
  return { disk, after, allowed };
}

interface Damage {
  readonly what: string;
  readonly file: string;
  readonly change: (bytes: Uint8Array) => Uint8Array | null;
}

function damagesOf(disk: SimDisk, file: string): Damage[] {
  const damages: Damage[] = [{ what: "missing", file, change: () => null }];
  const add = (what: string, change: Damage["change"]) => damages.push({ what, file, change });
  const flip = (at: number) => (bytes: Uint8Array) =>
    at < bytes.length ? bytes.with(at, bytes[at] ^ 1) : bytes;
  for (let at = 0; at < disk.size(file); at += SECTOR_BYTES) {
    add(`zeroed at ${at}`, (bytes) => bytes.slice().fill(0, at, at + SECTOR_BYTES));
    add(`zeroed from ${at}`, (bytes) => bytes.slice().fill(0, at));
    for (const byte of [at, at + 60]) {
      add(`truncated at ${byte}`, (bytes) => bytes.slice(0, byte));
      add(`flipped at ${byte}`, flip(byte));
    }
  }
  return damages;
}

function damaged(intact: SimDisk, damages: readonly Damage[]): SimDisk {
  const disk = intact.fork(() => {});
  for (const { file, change } of damages) {
    if (disk.list().includes(file)) disk.corrupt(file, change(disk.read(file)));
  }
  return disk;
}

test("a torn first batch is damage if the segment before it is missing", () => {
  const { disk } = makeDirectory(DIRECTORIES[1]);
  disk.corrupt(segmentName(2), null);
  disk.corrupt(segmentName(3), disk.read(segmentName(3)).fill(0, SECTOR_BYTES, 2 * SECTOR_BYTES));
  expect(() => readStorage(disk, {})).toThrow(
    new DamageError(
      `the log is damaged: ${segmentName(3)}, byte 0: the segment's first batch is incomplete`,
    ),
  );
});

test.for([
  ["the first of its segment", DIRECTORIES[0]],
  ["the last before a clean shutdown", DIRECTORIES[2]],
] as const)("a zeroed sector in the last batch is damage if that is %s", ([, directory]) => {
  const { disk, after } = makeDirectory(directory);
  const last = disk.list().findLast((name) => name.startsWith("wal-"));
  disk.corrupt(last, disk.read(last).fill(0, -2 * SECTOR_BYTES, -SECTOR_BYTES));
  expect(start(disk, after)).toBe("damage");
});

test.for(DIRECTORIES)("two damages $name are reported, or lose no marked write", (directory) => {
  const { disk: intact, after, allowed } = makeDirectory(directory);
  expect(start(intact, after)).toBe(allowed.at(-1));
  expect(allowed).not.toContain("damage");
  const files = intact.list().filter((name) => !isEndMarker(name));
  const damages = files.flatMap((file) => damagesOf(intact, file));
  const pairs = damages.flatMap((one, at) => damages.slice(at).map((other) => [one, other]));
  const step = sized(41, 1);
  for (const pair of pairs.filter((_, at) => at % step === 0)) {
    const disk = damaged(intact, pair);
    const check = () => {
      const found = start(disk, after);
      expect(["damage", ...allowed]).toContain(found);
      expect(start(disk, after, checkStorage)).toBe(found);
      const { saved, stranded } = salvage(disk, { suffix: "", isFinal: () => false });
      expect([...saved.entries, ...stranded.readFrom(disk)]).toHaveLength(
        saved.entries.length + stranded.length,
      );
    };
    expect.soft(check, pair.map(({ file, what }) => `${file} ${what}`).join(", ")).not.toThrow();
  }
});
