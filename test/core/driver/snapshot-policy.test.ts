/** Snapshots are written when they save space or restart time, and the log stays bounded. */
import { expect, test } from "vitest";
import { compactionIndex, isSnapshotDue } from "../../../src/core/driver/snapshot-policy.ts";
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
    const empty = { logBytes: 0, unappliedBytes: 0, entries: 0, snapshotBytes: 0 };
    this.limits = limits;
    this.inputs = { ...empty, stateBytes: 0, savedStateBytes: 0, logBytesMax };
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
