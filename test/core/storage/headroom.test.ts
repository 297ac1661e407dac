/** Detection of low disk space, and how a node frees space (docs/DESIGN-NOTES.md#full-disks). */
import { gzipSync } from "node:zlib";
import { beforeEach, describe, expect, test } from "vitest";
import { RESERVE_FILE } from "../../../src/core/storage/disk.ts";
import { Headroom } from "../../../src/core/storage/headroom.ts";
import type { SimDisk } from "../../verify/sim/disk.ts";
import { entries, meta, openRig, type Rig, saveNow, text, writeNow } from "./fixtures.ts";

const CAPACITY = 320_000;
const RESERVE_BYTES = CAPACITY / 32;
const LOG_BYTES_MAX = 20_000;
const STATE_BYTES = 10_000;

let rig: Rig;
let state: { heldBytes: number; lastDeletedBytes: number };
let headroom: Headroom;

beforeEach(() => {
  rig = openRig();
  rig.scheduler.settle();
  rig.disk.resize(CAPACITY);
  state = { heldBytes: STATE_BYTES, lastDeletedBytes: 0 };
  const { wal, snapshots } = rig.storage;
  const deps = { disk: rig.disk, wal, snapshots, state, logBytesMax: LOG_BYTES_MAX };
  headroom = new Headroom(deps);
});

function check(): void {
  headroom.check();
  rig.scheduler.settle();
}

/** Fills the disk with a foreign file, leaving `free` bytes. */
function leaveFree(free: number): void {
  occupy(rig.disk, rig.disk.space().free - free);
}

function occupy(disk: SimDisk, bytes: number): void {
  const before = disk.list().includes("foreign") ? disk.read("foreign").length : 0;
  disk.corrupt("foreign", new Uint8Array(before + bytes));
}

test("the reserve file is created at the first check, and recreated after it was freed", () => {
  check();
  expect(rig.disk.read(RESERVE_FILE).length).toBe(RESERVE_BYTES);
  leaveFree(100);
  writeNow(rig, { entries: entries(1, 1, 1) });
  expect(rig.disk.list()).not.toContain(RESERVE_FILE);
  check();
  expect(headroom.isLow).toBe(true);
  expect(rig.disk.list()).not.toContain(RESERVE_FILE);
  leaveFree(CAPACITY / 2);
  check();
  expect(headroom.isLow).toBe(false);
  check();
  expect(rig.disk.list()).toContain(RESERVE_FILE);
});

const UNKNOWN = 2 ** 50;

test.for([
  ["follows a disk that grows", [1e5, 3e5], 3e5],
  ["stays while the size varies below it", [3e5, 1e5, 2e5], 3e5],
  ["stays while the size is unknown", [1e5, UNKNOWN], 1e5],
  ["sets no limit until a size is known", [UNKNOWN], UNKNOWN],
  ["is the first size that is known", [UNKNOWN, 1e5], 1e5],
] as const)("the largest size %s", ([, totals, largest]) => {
  for (const total of totals) {
    rig.disk.space = () => ({ free: 0, freeOnDisk: 0, total, isUnknown: total === UNKNOWN });
    headroom.check();
  }
  expect(headroom.largestTotal).toBe(largest);
});

test("the reserve file resists compression and block deduplication", () => {
  const [bytes, blockBytes] = [3 * 1024 * 1024, 4096];
  rig.disk.resize(32 * bytes);
  check();
  const reserve = Buffer.from(rig.disk.read(RESERVE_FILE));
  const blocks = Array.from({ length: bytes / blockBytes }, (_, at) =>
    reserve.toString("hex", at * blockBytes, (at + 1) * blockBytes),
  );
  expect(new Set(blocks).size).toBe(blocks.length);
  expect(gzipSync(reserve).length).toBeGreaterThan(0.99 * bytes);
});

test("the reserve file shrinks when the quota is lowered", () => {
  check();
  const smaller = CAPACITY / 8;
  rig.disk.resize(smaller);
  headroom.shrinkReserve(check);
  rig.scheduler.settle();
  expect(rig.disk.read(RESERVE_FILE).length).toBe(smaller / 32);
  headroom.shrinkReserve(check);
  expect(rig.disk.read(RESERVE_FILE).length).toBe(smaller / 32);
});

test("the reserve file grows with the disk, once there is ample space", () => {
  check();
  rig.disk.resize(4 * CAPACITY);
  leaveFree(2 * LOG_BYTES_MAX - 1);
  check();
  expect([headroom.isLow, rig.disk.size(RESERVE_FILE)]).toEqual([false, RESERVE_BYTES]);
  leaveFree(CAPACITY);
  check();
  expect(rig.disk.size(RESERVE_FILE)).toBe(4 * RESERVE_BYTES);
});

test.for([
  ["is replaced if it is too small", RESERVE_BYTES - 1, 1],
  ["is kept if it has the right size", RESERVE_BYTES, 0],
] as const)("the reserve file of an earlier run %s", ([, bytes, renames]) => {
  rig.disk.corrupt(RESERVE_FILE, new Uint8Array(bytes));
  headroom.shrinkReserve(check);
  check();
  expect(rig.disk.size(RESERVE_FILE)).toBe(RESERVE_BYTES);
  expect(rig.scheduler.began.filter((what) => what.startsWith("rename"))).toHaveLength(renames);
});

test("a write to a full disk without a reserve resumes once space is freed", () => {
  leaveFree(100);
  let isDone = false;
  const { wal } = rig.storage;
  wal.write({ number: 1, hardState: null, reset: null, entries: entries(1, 9, 1) }, () => {
    isDone = true;
  });
  rig.scheduler.settle();
  expect([isDone, rig.disk.isStuck]).toEqual([false, true]);
  leaveFree(100_000);
  rig.disk.resize(CAPACITY);
  rig.scheduler.settle();
  expect(isDone).toBe(true);
  expect(openRig(rig.disk).storage.saved.entries.length).toBe(9);
});

describe("the low-space flag", () => {
  test("is set when there is no space for a new snapshot plus the log", () => {
    saveNow(rig, meta(1, 1), ["x".repeat(30_000)]);
    check();
    leaveFree(STATE_BYTES + LOG_BYTES_MAX);
    check();
    expect(headroom.isLow).toBe(false);
    leaveFree(STATE_BYTES + LOG_BYTES_MAX - 1);
    check();
    expect(headroom.isLow).toBe(true);
  });

  test("clears right after a large delete, before the deleted bytes are freed", () => {
    saveNow(rig, meta(1, 1), ["x".repeat(30_000)]);
    check();
    state.heldBytes = 30_000;
    leaveFree(LOG_BYTES_MAX * 1.5);
    check();
    expect(headroom.isLow).toBe(true);
    state.lastDeletedBytes = 30_000;
    check();
    expect(headroom.isLow).toBe(false);
  });

  test("clears only with 25% more space than required", () => {
    check();
    leaveFree(LOG_BYTES_MAX - 1);
    check();
    leaveFree(LOG_BYTES_MAX + 100);
    check();
    expect(headroom.isLow).toBe(true);
    leaveFree(LOG_BYTES_MAX * 1.25 + 100);
    check();
    expect(headroom.isLow).toBe(false);
  });
});

test("a nearly full disk keeps one snapshot, and takes another only to free much space", () => {
  saveNow(rig, meta(1, 1), ["x".repeat(30_000)]);
  saveNow(rig, meta(2, 1), ["x".repeat(30_000)]);
  const snapshots = () => rig.disk.list().filter((name) => name.endsWith(".snap"));
  check();
  expect([snapshots().length, headroom.shouldSave]).toEqual([2, false]);
  state.heldBytes = 15_000;
  leaveFree(59_000);
  check();
  expect([snapshots().length, headroom.shouldSave]).toEqual([1, false]);
  state.heldBytes = STATE_BYTES;
  leaveFree(50_000);
  check();
  expect(headroom.shouldSave).toBe(true);
});

test("a snapshot that does not fit is abandoned, and leaves no file", () => {
  leaveFree(1_000);
  let saved: unknown = "not asked";
  const source = { meta: meta(1, 1), chunks: [text("y".repeat(5_000))].values() };
  rig.storage.snapshots.save(source, (file) => {
    saved = file;
  });
  rig.scheduler.settle();
  expect(saved).toBe(null);
  expect(rig.disk.list().filter((name) => name.endsWith(".tmp"))).toEqual([]);
});

describe("segments that are retained for the log archive", () => {
  function retain(count: number): void {
    rig.storage.wal.retainFrom(0);
    check();
    for (const each of entries(1, count, 1)) writeNow(rig, { entries: [each] });
    for (const index of [count - 1, count]) saveNow(rig, meta(index, 1), ["x"]);
  }

  test("take at most a quarter of the disk", () => {
    retain(Math.floor(CAPACITY / 2 / 512));
    check();
    expect(rig.storage.wal.retainedBytes(0)).toBeGreaterThan(CAPACITY / 5);
    expect(rig.storage.wal.retainedBytes(0)).toBeLessThanOrEqual(CAPACITY / 4);
  });

  test("give way to other files, without a low disk", () => {
    retain(70);
    leaveFree(100);
    check();
    expect([headroom.isLow, headroom.canSave]).toEqual([false, true]);
    expect(rig.storage.wal.retainedBytes(0)).toBe(0);
  });
});
