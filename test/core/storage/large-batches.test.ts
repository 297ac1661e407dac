/** The batches of the log on disks with slow syncs. */
import { expect, test } from "vitest";
import type { Entry } from "../../../src/core/raft/entry.ts";
import { BatchLimit } from "../../../src/core/storage/batch-limit.ts";
import { Prng } from "../../support/prng.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { entry, hardState, openRig, write, writeNow } from "./fixtures.ts";

const MIB = 2 ** 20;
const BYTES_MAX = 16 * MIB;
const SLOW_MS = 500;

/** The sizes of consecutive batches in MiB, if writes of 1 MiB never run out. */
function sizesOn(limit: BatchLimit, durationMs: (mib: number) => number): number[] {
  return Array.from({ length: 5 }, () => {
    let mib = 1;
    while (limit.allows((mib + 1) * MIB, mib + 1)) mib++;
    limit.onDurable(mib * MIB, durationMs(mib));
    return mib;
  });
}

test.each([
  { disk: "a fast disk", durationMs: (mib) => 20 + 10 * mib, sizes: [2, 2, 2, 2, 2] },
  { disk: "a disk with slow syncs", durationMs: () => SLOW_MS, sizes: [2, 6, 16, 16, 16] },
  { disk: "a disk with little bandwidth", durationMs: (mib) => 256 * mib, sizes: [2, 6, 6, 6, 6] },
])("on $disk, batches have $sizes MiB", ({ durationMs, sizes }) => {
  expect(sizesOn(new BatchLimit(BYTES_MAX), durationMs)).toEqual(sizes);
});

test("batches return to the usual size when the disk is fast again", () => {
  const limit = new BatchLimit(BYTES_MAX);
  sizesOn(limit, () => SLOW_MS);
  expect(sizesOn(limit, () => 20)).toEqual([16, 2, 2, 2, 2]);
});

test("a low maximum prevents large batches, but not usual ones", () => {
  expect(sizesOn(new BatchLimit(MIB), () => SLOW_MS)).toEqual([2, 2, 2, 2, 2]);
});

test("only a large batch has a limit on its entries", () => {
  const limit = new BatchLimit(BYTES_MAX);
  sizesOn(limit, () => SLOW_MS);
  expect([limit.allows(2 * MIB, 40_000), limit.allows(3 * MIB, 40_000)]).toEqual([true, false]);
});

/** Queues 5 MB behind a slow append, and completes that append. Each slice waits in `deferred`. */
function startLargeBatch() {
  let now = 0;
  const slowDisk = new SimDisk(
    () => {},
    () => (now += SLOW_MS),
  );
  const deferred: (() => void)[] = [];
  const rig = openRig(slowDisk, {
    segmentBytesMax: 16 * MIB,
    batchBytesMax: BYTES_MAX,
    allowsFiller: () => true,
    runtime: { defer: (run) => void deferred.push(run) },
  });
  // After these writes, the large batch begins in filler and ends beyond it.
  for (let count = 0; count < 5; count++) writeNow(rig, { hardState: hardState(1) });
  const { wal } = rig.storage;
  wal.write(write({}), () => {});
  const large = [1, 2, 3, 4, 5].map((index) => entry(index, 1, new Uint8Array(1e6).fill(index)));
  const durable: number[] = [];
  for (const each of large) wal.write(write({ entries: [each] }), () => durable.push(each.index));
  rig.scheduler.step();
  const encode = (): number => {
    let slices = 1;
    for (; deferred.length > 0; slices++) deferred.shift()();
    return slices;
  };
  return { ...rig, wal, large, durable, encode };
}

/** Each entry begins with its checksum, which recovery verifies. */
function headsOf(entries: Iterable<Entry>): Uint8Array[] {
  return [...entries].map(({ bytes }) => bytes.slice(0, 4));
}

test("a large batch is encoded in slices, and is confirmed after its one append", () => {
  const { disk, scheduler, large, durable, encode } = startLargeBatch();
  expect(scheduler.waiting).toEqual([]);
  expect(encode()).toBe(3);
  expect([scheduler.waiting.length, durable]).toEqual([1, []]);
  scheduler.step();
  expect(durable).toEqual([1, 2, 3, 4, 5]);
  expect(headsOf(openRig(disk).storage.saved.entries)).toEqual(headsOf(large));
});

test("writes and barriers that arrive between two slices wait for the batch", () => {
  const { scheduler, wal, durable, encode } = startLargeBatch();
  wal.write(null, () => durable.push(0));
  wal.write(write({ entries: [entry(6, 1)] }), () => durable.push(6));
  expect([scheduler.waiting, durable]).toEqual([[], []]);
  encode();
  scheduler.settle();
  expect(durable).toEqual([1, 2, 3, 4, 5, 0, 6]);
});

test.each(["powerCut", "kill", "failSync"] as const)(
  "after %s during a large batch, the log has all of its entries or none",
  (fault) => {
    const { disk, encode } = startLargeBatch();
    encode();
    const counts = new Set<number>();
    for (let seed = 0; seed < 12; seed++) {
      const crashed = disk.fork(() => {});
      crashed[fault](new Prng(`${fault}/${seed}`));
      counts.add(openRig(crashed).storage.saved.entries.length);
    }
    expect(counts).toContain(0);
    expect(counts.difference(new Set([0, 5]))).toEqual(new Set());
  },
);
