/** Log format 2: when filler is written, and that it hides no damage (W1, W2, W15). */
import { describe, expect, test } from "vitest";
import { inspectDisk } from "../../../src/server/bootstrap/inspect.ts";
import { readBatch } from "../../../src/core/storage/batch.ts";
import { RESERVE_FILE } from "../../../src/core/storage/disk.ts";
import { encodeFiller, FILLER_BYTES } from "../../../src/core/storage/filler.ts";
import { recoverLog } from "../../../src/core/storage/recovery.ts";
import { Scrub } from "../../../src/core/storage/scrub.ts";
import { SECTOR_BYTES } from "../../../src/core/storage/sector.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { everyPath } from "../../verify/sim/exhaustive.ts";
import { entry, hardState, meta, openRig, type Rig, write, writeNow } from "./fixtures.ts";

const FIRST = segmentName(1);
const SMALL_SEGMENT = 20 * SECTOR_BYTES;
const FORMAT_2 = { segmentBytesMax: 1024 * 1024, allowsFiller: () => true };

const logBytes = ({ storage }: Rig) => storage.wal.durable.at(-1).bytes;
const fillerBytes = (rig: Rig) => rig.disk.size(rig.disk.list().at(-1)) - logBytes(rig);
const sized = (index: number, sectors: number) =>
  entry(index, 1, new Uint8Array(sectors * SECTOR_BYTES - 200).fill(index));

/** A log with one batch of each of these sizes, in sectors. */
function logOf(sizes: readonly number[], options = {}): Rig {
  const rig = openRig(undefined, { ...FORMAT_2, ...options });
  for (const [at, sectors] of sizes.entries()) {
    writeNow(rig, { hardState: hardState(1), entries: [sized(at + 1, sectors)] });
  }
  return rig;
}

/** The number of recovered entries, or "damaged". */
function recovered(...files: Uint8Array[]): number | "damaged" {
  const log = recoverLog(files.map((bytes, at) => ({ sequence: at + 1, read: () => bytes })));
  return log.kind === "problem" ? "damaged" : log.entries.length;
}

describe("preallocating WAL space with filler", () => {
  test("small batches overwrite filler, and do not change the size of the file", () => {
    const rig = logOf([1, 1, 1, 1]);
    expect(fillerBytes(rig)).toBe(FILLER_BYTES);
    const [size, operations] = [rig.disk.size(FIRST), rig.scheduler.began.length];
    writeNow(rig, { entries: [sized(5, 2)] });
    expect([rig.disk.size(FIRST), rig.scheduler.began.length]).toEqual([size, operations + 1]);
  });

  test("no filler is written while large batches keep arriving", () => {
    expect(fillerBytes(logOf([1, 9, 1, 1, 9, 1, 1, 1, 9, 9]))).toBe(0);
  });

  test("filler and its batch flag are not written until the format version supports them", () => {
    let isAllowed = false;
    const rig = logOf([1, 1, 1, 1, 1], { allowsFiller: () => isAllowed });
    expect(fillerBytes(rig)).toBe(0);
    isAllowed = true;
    writeNow(rig, { entries: [sized(6, 1)] });
    expect(fillerBytes(rig)).toBe(FILLER_BYTES);
    const isMarked = (sector: number) => {
      const location = { segment: 1, offset: sector * SECTOR_BYTES, chain: null };
      return readBatch(rig.disk.read(FIRST), location).batch.allowsFiller;
    };
    expect([0, 4, 5].map(isMarked)).toEqual([false, false, true]);
    expect(recovered(rig.disk.read(FIRST))).toBe(6);
  });

  test("a full segment has no filler left", () => {
    const rig = logOf(Array(21).fill(1), { segmentBytesMax: SMALL_SEGMENT - 100 });
    expect(rig.disk.size(FIRST)).toBe(SMALL_SEGMENT);
    expect(fillerBytes(rig)).toBe(SMALL_SEGMENT - SECTOR_BYTES);
  });

  test("on a full disk, no filler is written and the reserve file is kept", () => {
    const rig = logOf([1, 1, 1]);
    rig.disk.corrupt(RESERVE_FILE, new Uint8Array(FILLER_BYTES));
    rig.disk.limit(8 * SECTOR_BYTES);
    for (const index of [4, 5]) writeNow(rig, { entries: [sized(index, 1)] });
    expect([fillerBytes(rig), rig.disk.list()]).toEqual([0, [RESERVE_FILE, FIRST]]);
    expect(rig.scheduler.began.filter((what) => what.startsWith("replace"))).toHaveLength(1);
  });
});

describe("a restart with preallocated filler", () => {
  test("removes the filler without a warning, and keeps the saved commit index", () => {
    const rig = logOf([1, 1, 1, 1]);
    const commit = { index: 4, isFinal: true };
    writeNow(rig, { commit });
    const again = openRig(rig.disk);
    again.scheduler.settle();
    expect(again.storage).toMatchObject({ notes: [], commit });
    expect(again.disk.size(FIRST)).toBe(logBytes(rig));
  });

  test("makes the last batch durable after its sync has failed", () => {
    const rig = logOf([1, 1, 1, 1]);
    rig.storage.wal.write(write({ entries: [sized(5, 2)] }), () => {});
    rig.disk.failSync({ below: (bound) => (bound === 2 ? 1 : 0) });
    const again = openRig(rig.disk);
    again.scheduler.settle();
    expect(again.storage.saved.entries).toHaveLength(5);
    again.disk.powerCut({ below: (bound) => bound - 1 });
    expect(recovered(again.disk.read(FIRST))).toBe(5);
  });

  test.each([
    ["a batch that fits in the filler", [1, 1, 1, 1], 4, 0],
    ["a batch that ends beyond the filler", [1, 1, 1, 1, 7, 7], 4, 0],
    ["filler", [1, 1, 1], 1, 1],
  ])("succeeds after every power failure during the write of %s", (_what, sizes, size, steps) => {
    const rig = logOf(sizes, { segmentBytesMax: SMALL_SEGMENT });
    rig.storage.wal.write(write({ entries: [sized(sizes.length + 1, size)] }), () => {});
    if (steps > 0) rig.scheduler.step();
    expect(rig.scheduler.waiting).toHaveLength(1);
    const counts = new Set();
    everyPath((random) => {
      const disk = rig.disk.fork(() => {});
      disk.powerCut(random);
      counts.add(recovered(disk.read(FIRST)));
    });
    expect(counts).toEqual(new Set([sizes.length + steps, sizes.length + 1]));
  });

  test("accepts filler in an older segment if the next segment's first write is torn", () => {
    const rig = logOf([1, 1, 1, 1]);
    rig.storage.wal.write(write({ reset: meta(9, 1) }), () => {});
    const old = rig.disk.read(FIRST);
    expect(recovered(old, new Uint8Array(SECTOR_BYTES))).toBe(4);
    old.fill(0, 3 * SECTOR_BYTES, 4 * SECTOR_BYTES);
    expect(recovered(old, new Uint8Array(SECTOR_BYTES))).toBe("damaged");
  });
});

describe("damage in a WAL with preallocated filler", () => {
  const rig = logOf([1, 1, 1, 1, 3, 1, 2, 3], { segmentBytesMax: SMALL_SEGMENT });
  const file = rig.disk.read(FIRST);
  const lastBatch = 10 * SECTOR_BYTES;
  const sectors = Array.from({ length: 20 }, (_, at) => at * SECTOR_BYTES);

  test("zeroed ranges are detected as reliably as without filler", () => {
    let detected = 0;
    for (const from of sectors) {
      for (const to of sectors.filter((last) => last >= from)) {
        const zeroed = file.slice().fill(0, from, to + SECTOR_BYTES);
        if (recovered(zeroed.subarray(0, logBytes(rig))) !== "damaged") continue;
        expect(recovered(zeroed), `${from} to ${to}`).toBe("damaged");
        detected++;
      }
    }
    expect(detected).toBeGreaterThan(90);
  });

  test("zeros from the middle of a batch to the end of the file are detected", () => {
    expect(recovered(file.slice().fill(0, 5 * SECTOR_BYTES))).toBe("damaged");
  });

  test("a zeroed sector in the middle of the last batch is detected", () => {
    const from = lastBatch + SECTOR_BYTES;
    expect(recovered(file.slice().fill(0, from, from + SECTOR_BYTES))).toBe("damaged");
  });

  test("a sector that has reverted to filler is detected, except in the last batch", () => {
    for (const at of sectors.filter((offset) => offset < logBytes(rig))) {
      const reverted = file.slice();
      reverted.set(encodeFiller(1, at, at + SECTOR_BYTES), at);
      expect(recovered(reverted), `${at}`).toBe(at < lastBatch ? "damaged" : 7);
    }
  });

  test("filler from another offset or segment is detected", () => {
    const otherSegment = encodeFiller(2, lastBatch, lastBatch + SECTOR_BYTES);
    for (const sector of [file.subarray(-SECTOR_BYTES), otherSegment]) {
      const changed = file.slice();
      changed.set(sector, lastBatch);
      expect(recovered(changed)).toBe("damaged");
    }
  });

  test("a flipped bit is detected in batches and in filler", () => {
    for (let bit = 0; bit < file.length * 8; bit += 61) {
      const flipped = file.slice();
      flipped[bit >> 3] ^= 1 << (bit & 7);
      expect(recovered(flipped), `bit ${bit}`).toBe("damaged");
    }
  });
});

describe("reading preallocated filler while the node runs", () => {
  /** Runs a round of the scrub, with a write at each step. Returns the damage that it finds. */
  function scrubbed(rig: Rig): string[] {
    const found = [];
    const scrub = new Scrub({ ...rig.storage, disk: rig.disk, heal: (it) => found.push(it.what) });
    for (let index = 5; scrub.counters().rounds + found.length === 0; index += 2) {
      rig.storage.wal.write(write({ entries: [sized(index, 1)] }), () => {});
      scrub.step();
      writeNow(rig, { entries: [sized(index + 1, 1)] });
    }
    return found;
  }

  test("the scrub accepts filler that is being overwritten", () => {
    expect(scrubbed(logOf([1, 1, 1, 1]))).toEqual([]);
  });

  test("the scrub finds damaged filler, which would prevent a restart", () => {
    const rig = logOf([1, 1, 1, 1]);
    rig.disk.corrupt(FIRST, rig.disk.read(FIRST).fill(1, -1));
    expect(scrubbed(rig)).toEqual(["byte 2560: the space after the last batch is damaged"]);
  });

  test("inspect does not report damage when a concurrent write overlaps its read", () => {
    const rig = logOf([1, 1, 1, 1]);
    const before = rig.disk.read(FIRST).subarray(0, 5 * SECTOR_BYTES);
    for (const index of [5, 6]) writeNow(rig, { entries: [sized(index, 1)] });
    const mixed = rig.disk.read(FIRST);
    mixed.set(before);
    expect(recovered(mixed)).toBe("damaged");
    const reads = [mixed, mixed];
    const disk = {
      list: () => [FIRST],
      read: () => reads.pop() ?? rig.disk.read(FIRST),
    };
    const { entriesBetween, problems } = inspectDisk(disk, "data");
    expect([entriesBetween(1, Infinity).length, problems]).toEqual([
      6,
      ["identity.json is missing"],
    ]);
  });
});
