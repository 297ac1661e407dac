/** The scrub rereads the files on disk, and reports any kind of damage. */
import { beforeEach, describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { type Damage, Scrub, SCRUB_STEP_MS } from "../../../src/core/storage/scrub.ts";
import { segmentName } from "../../../src/core/storage/segment.ts";
import { snapshotName } from "../../../src/core/storage/snapshot-files.ts";
import {
  entries,
  entry,
  hardState,
  meta,
  openRig,
  type Rig,
  saveNow,
  writeNow,
} from "./fixtures.ts";

let rig: Rig;
let scrub: Scrub;
let found: Damage[];
/** Completes the repair of the last reported damage. */
let healed: () => void;

beforeEach(() => {
  rig = openRig();
  writeNow(rig, { hardState: hardState(1, "n1"), entries: entries(1, 3, 1) });
  for (const index of [4, 5, 6, 7]) {
    writeNow(rig, { entries: [entry(index, 1, new Uint8Array(300_000 * (index % 2)).fill(7))] });
  }
  saveNow(rig, meta(3, 1), ["state at 3", "x".repeat(600_000)]);
  saveNow(rig, meta(6, 1), ["state at 6"]);
  begin();
});

function begin(): void {
  found = [];
  scrub = new Scrub({
    disk: rig.disk,
    wal: rig.storage.wal,
    snapshots: rig.storage.snapshots,
    heal: (damage, done) => {
      found.push(damage);
      healed = done;
    },
  });
}

/** Steps until `rounds` rounds are complete or damage is found. Returns the number of steps. */
function round(rounds = 1): number {
  let steps = 0;
  for (; scrub.counters().rounds < rounds && found.length === 0; steps++) {
    if (steps > 10_000) throw new Error("the scrub round does not end");
    scrub.step();
    rig.scheduler.settle();
  }
  return steps;
}

function corrupt(name: string, at: number): void {
  const bytes = rig.disk.read(name);
  const place = at < 0 ? bytes.length + at : at;
  bytes[place] = (bytes[place] ?? 0) ^ 0x10;
  rig.disk.corrupt(name, bytes);
}

test("the scrub reads an intact disk in slices, and pauses between rounds", () => {
  const reads = () => rig.scheduler.began.filter((what) => what.startsWith("read "));
  const before = reads().length;
  round();
  expect(found).toEqual([]);
  const files = rig.disk.list().filter((name) => /^(wal|snapshot)-/.test(name));
  expect(new Set(reads().slice(before))).toEqual(new Set(files.map((name) => `read ${name}`)));
  // Some files take more than one slice to read.
  expect(reads().length - before).toBeGreaterThan(files.length);
  const steps = round(2);
  expect(steps * SCRUB_STEP_MS).toBeGreaterThan(60_000);
  expect(scrub.counters()).toEqual({ rounds: 2, damages: 0 });
});

test("the scrub reads only one slice at a time", () => {
  for (let i = 0; i < 10; i++) scrub.step();
  expect(rig.scheduler.waiting.map(({ what }) => what)).toEqual([`read ${segmentName(1)}`]);
});

describe("the scrub finds damage", () => {
  test.each([
    ["in the oldest segment", () => segmentName(1), 700, "log"],
    [
      "in the segment that is being written",
      () => must(logNames().at(-1), "no segment"),
      -400,
      "log",
    ],
    ["in the newest snapshot", () => snapshotName(meta(6, 1)), -15, "snapshot"],
    ["near the end of the older snapshot", () => snapshotName(meta(3, 1)), -20, "snapshot"],
  ])("%s", (_where, nameOf, at, of) => {
    const name = nameOf();
    corrupt(name, at);
    round();
    expect(found).toEqual([{ of, name, what: expect.stringMatching(/checksum|header/) }]);
    expect(scrub.counters().damages).toBe(1);
  });

  test.each([
    ["a segment", () => segmentName(2), "log"],
    ["a snapshot", () => snapshotName(meta(3, 1)), "snapshot"],
  ])("if %s is missing", (_what, nameOf, of) => {
    const name = nameOf();
    rig.disk.corrupt(name, null);
    round();
    expect(found).toEqual([{ of, name, what: "the file is missing" }]);
  });

  test("if a segment has lost its last batch", () => {
    const name = must(logNames().at(-1), "no segment");
    writeNow(rig, { entries: entries(8, 8, 1) });
    const bytes = rig.disk.read(name);
    rig.disk.corrupt(name, bytes.slice(0, -512));
    begin();
    round();
    expect(found).toEqual([{ of: "log", name, what: expect.stringContaining("ends") }]);
  });
});

test("the scrub pauses during a repair, and restarts right after it", () => {
  corrupt(segmentName(1), 600);
  round();
  for (let i = 0; i < 700; i++) scrub.step();
  expect(rig.scheduler.waiting).toEqual([]);
  corrupt(segmentName(1), 600);
  found = [];
  healed();
  expect(round()).toBeLessThan(100);
  expect(found).toEqual([]);
  expect(scrub.counters()).toEqual({ rounds: 1, damages: 1 });
});

test("files that the node removes during a round are not reported as damage", () => {
  scrub.step();
  // Removes all but the newest segment and the two newest snapshots.
  rig.storage.wal.release(meta(7, 1).index);
  saveNow(rig, meta(7, 1), ["state at 7"]);
  expect(rig.disk.list()).not.toContain(segmentName(1));
  round();
  expect(found).toEqual([]);
});

test("a snapshot is not removed while the scrub reads it", () => {
  const name = snapshotName(meta(3, 1));
  while (rig.scheduler.waiting[0]?.what !== `read ${name}`) {
    rig.scheduler.settle();
    scrub.step();
  }
  rig.storage.snapshots.save({ meta: meta(7, 1), chunks: [].values() }, () => {});
  rig.scheduler.settle();
  expect(rig.disk.list()).toContain(name);
  round();
  expect(found).toEqual([]);
  expect(rig.disk.list()).not.toContain(name);
});

test("a snapshot that is suspected of damage is scrubbed next, without a pause", () => {
  round();
  const name = snapshotName(meta(6, 1));
  corrupt(name, -15);
  scrub.suspect(name);
  scrub.suspect("snapshot-that-is-gone");
  scrub.step();
  rig.scheduler.settle();
  scrub.step();
  rig.scheduler.settle();
  expect(found).toEqual([{ of: "snapshot", name, what: expect.any(String) }]);
});

function logNames(): string[] {
  return rig.disk.list().filter((name) => name.startsWith("wal-"));
}
