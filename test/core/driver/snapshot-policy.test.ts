/** Snapshots are written when they save space or restart time, and the log stays bounded. */
import { expect, test } from "vitest";
import {
  compactionIndex,
  isSnapshotDue,
  LogGrowth,
} from "../../../src/core/driver/snapshot-policy.ts";
import { RaftLog } from "../../../src/core/raft/log.ts";
import { emptySavedState } from "../raft/defaults.ts";
import { entry } from "../storage/fixtures.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;
const DEFAULTS = { entries: 100_000, logBytes: 64 * MIB, isAdaptive: true };

/** A node that takes each snapshot as soon as it is due. */
class Node {
  snapshots = 0;
  snapshotBytesWritten = 0;
  logBytesPeak = 0;
  limits;
  logBytesMax;
  inputs;

  constructor(limits = DEFAULTS, logBytesMax = 6 * GIB) {
    const log = { logBytes: 0, unappliedBytes: 0, isLogHalfFull: false, entries: 0, operations: 0 };
    const state = { snapshotBytes: 0, stateBytes: 0, savedStateBytes: 0 };
    this.limits = limits;
    this.logBytesMax = logBytesMax;
    this.inputs = { ...log, ...state, quietMs: 0, isBurst: true };
  }

  /** Applies `count` entries of `bytes`, each of which changes the state's size by `growth`. */
  apply(count: number, bytes: number, growth: number): this {
    const { inputs } = this;
    for (let done = 0; done < count; done++) {
      inputs.entries += 1;
      inputs.logBytes += bytes;
      inputs.stateBytes += growth;
      inputs.isLogHalfFull = inputs.logBytes >= this.logBytesMax / 2;
      this.logBytesPeak = Math.max(this.logBytesPeak, inputs.logBytes);
      if (!isSnapshotDue(this.limits, inputs)) continue;
      const size = inputs.stateBytes;
      this.snapshots += 1;
      this.snapshotBytesWritten += size;
      Object.assign(inputs, {
        entries: 0,
        logBytes: 0,
        snapshotBytes: size,
        savedStateBytes: size,
      });
    }
    return this;
  }
}

const filled = (node = new Node()) => node.apply(150_000, 15_150, 15_170);

test("no snapshot is taken while the log holds only live data", () => {
  expect(filled().snapshots).toBe(0);
});

test("a snapshot is taken at half the log size limit, even if all data is live", () => {
  const node = filled(new Node(DEFAULTS, 2 * GIB));
  expect(node.snapshots).toBe(2);
  expect(node.logBytesPeak).toBeLessThan(GIB + MIB);
});

test("under overwrites, snapshots bound the log at a write amplification of about two", () => {
  const node = filled().apply(100_000, 15_150, 0);
  Object.assign(node, { snapshots: 0, snapshotBytesWritten: 0, logBytesPeak: 0 });
  node.apply(1_000_000, 15_150, 0);
  expect(node.snapshots).toBeGreaterThan(10);
  expect(node.snapshotBytesWritten).toBeLessThan(2.4 * 1_000_000 * 15_150);
  expect(node.logBytesPeak).toBeLessThan(node.inputs.stateBytes / 2);
});

test("many small entries cause snapshots, because they are slow to replay", () => {
  expect(new Node().apply(100_000, 100, 200).snapshots).toBe(1);
});

test("a large compaction or delete triggers one snapshot, even if the log is short", () => {
  const node = filled().apply(1, 50, -GIB);
  expect(node.snapshots).toBe(1);
  expect(node.apply(1, 50, -GIB).apply(1_000, 50, 0).snapshots).toBe(2);
});

test("a state that consists mostly of leases does not cause back-to-back snapshots", () => {
  const { inputs } = new Node();
  const afterSnapshot = { ...inputs, snapshotBytes: GIB, logBytes: 100 * MIB, entries: 200_000 };
  expect(isSnapshotDue(DEFAULTS, afterSnapshot)).toBe(false);
});

test.each([
  { entries: 1_000, stateBytes: 15 * MIB },
  { entries: 8, stateBytes: 15_000 },
])("the replay of $entries entries of a long log at startup causes no snapshot", (state) => {
  const { inputs } = new Node();
  const replayed = { ...state, unappliedBytes: 2 * GIB - state.stateBytes };
  expect(isSnapshotDue(DEFAULTS, { ...inputs, ...replayed, logBytes: 2 * GIB })).toBe(false);
});

test("configured snapshot thresholds apply even if the log holds only live data", () => {
  const node = new Node({ ...DEFAULTS, entries: 10, isAdaptive: false });
  expect(node.apply(30, 15_150, 15_170).snapshots).toBe(3);
});

test("entries kept in memory after a snapshot are limited by count and by size", () => {
  const entries = Array.from({ length: 100 }, (_, at) => entry(at + 1, 1, new Uint8Array(967)));
  const log = new RaftLog({ ...emptySavedState, entries });
  const limits = { ...DEFAULTS, trailingEntries: 50 };
  expect(compactionIndex(log, 90, limits)).toBe(40);
  expect(compactionIndex(log, 20, limits)).toBe(0);
  expect(compactionIndex(log, 90, { ...limits, logBytes: 40_000 })).toBe(80);
});

test("a long log of live data is replaced by a snapshot once it has been quiet", () => {
  const { inputs } = filled();
  const isDueAfter = (quietMs: number, more = {}) =>
    isSnapshotDue(DEFAULTS, { ...inputs, quietMs, ...more });
  expect([isDueAfter(19_000), isDueAfter(20_000)]).toEqual([false, true]);
  // A log that is short beside its snapshot saves too little.
  const short = { savedStateBytes: inputs.stateBytes, logBytes: 100 * MIB, entries: 7_000 };
  expect(isDueAfter(60_000, short)).toBe(false);
  expect(
    isSnapshotDue(DEFAULTS, { ...new Node().apply(100, 1_000, 1_000).inputs, quietMs: 60_000 }),
  ).toBe(false);
});

test("a quiet node takes the snapshot that the next burst of small writes would cause", () => {
  const { inputs } = new Node().apply(60_000, 300, 300);
  expect(inputs.entries).toBeLessThan(DEFAULTS.entries);
  expect(inputs.logBytes).toBeLessThan(DEFAULTS.logBytes);
  expect(isSnapshotDue(DEFAULTS, inputs)).toBe(false);
  expect(isSnapshotDue(DEFAULTS, { ...inputs, quietMs: 60_000 })).toBe(true);
});

test("a trickle of writes counts as quiet, and a burst does not", () => {
  const growth = new LogGrowth();
  for (let second = 0; second <= 12; second++) growth.note(50_000 * second, 1_000 * second);
  expect(growth.quietMs(12_000)).toBe(12_000);
  growth.note(2 * MIB, 13_000);
  expect(growth.quietMs(14_000)).toBe(1_000);
});

test("a snapshot pauses for a light writer, but not on an idle or a fully loaded node", () => {
  const growth = new LogGrowth();
  const snapshot = { fromBytes: 0, writtenBytes: 10 * MIB, stateBytes: GIB, roomBytes: GIB };
  growth.note(10_000, 1_000);
  expect([growth.shouldRest(snapshot, 1_005), growth.shouldRest(snapshot, 2_000)]).toEqual([
    true,
    false,
  ]);
  expect(growth.shouldRest({ ...snapshot, roomBytes: 100 * MIB }, 1_005)).toBe(false);
  growth.note(5 * MIB, 2_000);
  expect(growth.shouldRest(snapshot, 2_005)).toBe(false);
});

test("a half full log causes a snapshot below both thresholds", () => {
  const state = { snapshotBytes: GIB, stateBytes: GIB, savedStateBytes: GIB };
  const inputs = { ...new Node().inputs, ...state, entries: 1_000, logBytes: 10 * MIB };
  const isDue = (isLogHalfFull: boolean) => isSnapshotDue(DEFAULTS, { ...inputs, isLogHalfFull });
  expect([false, true].map(isDue)).toEqual([false, true]);
});

test("a million keys in transactions cause a snapshot after their burst, but not during it", () => {
  const node = new Node().apply(10_000, 12_700, 25_000);
  const inputs = { ...node.inputs, operations: 1_000_000 };
  const isDue = (isBurst: boolean) => isSnapshotDue(DEFAULTS, { ...inputs, isBurst });
  expect([node.snapshots, isDue(true), isDue(false)]).toEqual([0, false, true]);
});

test("a quiet node prices a short log by its operations, if entries have more than two", () => {
  const { inputs } = new Node().apply(30_000, 100, 100);
  const isDue = (operations: number) =>
    isSnapshotDue(DEFAULTS, { ...inputs, operations, isBurst: false, quietMs: 60_000 });
  expect([60_000, 90_000].map(isDue)).toEqual([false, true]);
});

test("a burst ends when writes slow down, and a steady rate is no burst for long", () => {
  const secondsOfBurst = (rateAt: (second: number) => number) => {
    const growth = new LogGrowth();
    let [logBytes, second] = [0, 0];
    do {
      logBytes += rateAt(++second);
      growth.note(logBytes, 1_000 * second);
    } while (growth.isBurst(1_000 * second));
    return second;
  };
  const slowing = secondsOfBurst((second) => (second <= 40 ? 3 * MIB : MIB / 3));
  expect(slowing).toBeGreaterThan(40);
  expect(slowing).toBeLessThanOrEqual(60);
  expect(secondsOfBurst(() => 3 * MIB)).toBeLessThan(180);
});
