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
  inputs;

  constructor(limits = DEFAULTS, logBytesMax = 6 * GIB) {
    const empty = { logBytes: 0, unappliedBytes: 0, entries: 0, snapshotBytes: 0, quietMs: 0 };
    this.limits = limits;
    this.inputs = { ...empty, stateBytes: 0, savedStateBytes: 0, logBytesMax, logMemoryShare: 0 };
  }

  /** Applies `count` entries of `bytes`, each of which changes the state's size by `growth`. */
  apply(count: number, bytes: number, growth: number): this {
    const { inputs } = this;
    for (let done = 0; done < count; done++) {
      inputs.entries += 1;
      inputs.logBytes += bytes;
      inputs.stateBytes += growth;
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

test("the replay of a log at startup causes no snapshot", () => {
  const { inputs } = new Node();
  const replayed = { entries: 1_000, stateBytes: 15 * MIB, unappliedBytes: 2 * GIB - 15 * MIB };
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
  const snapshot = { fromBytes: 0, writtenBytes: 10 * MIB };
  growth.note(10_000, 1_000);
  expect([growth.shouldRest(snapshot, 1_005), growth.shouldRest(snapshot, 2_000)]).toEqual([
    true,
    false,
  ]);
  growth.note(5 * MIB, 2_000);
  expect(growth.shouldRest(snapshot, 2_005)).toBe(false);
});

test("tiny entries beside a large state cause a snapshot at half of the log's memory", () => {
  const state = { snapshotBytes: GIB, stateBytes: GIB, savedStateBytes: GIB };
  const inputs = { ...new Node().inputs, ...state, entries: 200_000, logBytes: 10 * MIB };
  const isDue = (logMemoryShare: number) => isSnapshotDue(DEFAULTS, { ...inputs, logMemoryShare });
  const high = { ...DEFAULTS, entries: 1e9 };
  expect(isSnapshotDue(high, { ...inputs, logMemoryShare: 1 })).toBe(true);
  expect([0.49, 0.5].map(isDue)).toEqual([false, true]);
});
