/**
 * Crashes the storage at every step of a script, in every disk state that can result (invariant
 * I11).
 *
 * A power cut is tried with every combination of outcomes of the unsynced operations. For a write
 * of more than five sectors, only some subsets are tried at each file length: all sectors, none,
 * each single one missing, and each single one written. A killed process and a failed fsync are
 * tried likewise. Recovery must find everything that was acknowledged, and nothing that was never
 * written. Recovering twice, or after a crash during recovery, must give the same result.
 */
import { expect } from "vitest";
import type { Random } from "../../../src/lib/random.ts";
import type { Entry } from "../../../src/core/raft/entry.ts";
import { everyPath } from "../../verify/sim/exhaustive.ts";
import { entries, entry, hardState, meta, openRig, type Rig, write } from "./fixtures.ts";
import { StorageModel, summary } from "./storage-model.ts";

/** Makes a power cut lose all unsynced data. `loseNothing` keeps all of it. */
const loseAll: Random = { below: (bound) => bound - 1 };
const loseNothing: Random = { below: () => 0 };

const big = (index: number, term: number) => entry(index, term, new Uint8Array(1300).fill(index));
const zeros = (index: number, term: number) => entry(index, term, new Uint8Array(1100));

/** A step of the script: an operation to issue, or a number of pending operations to complete. */
type Step = number | ((machine: StorageModel) => void);

const put =
  (from: number, to: number, term: number): Step =>
  (machine) =>
    machine.write({ entries: entries(from, to, term) });
const putBig =
  (index: number, term: number): Step =>
  (machine) =>
    machine.write({ entries: [big(index, term)] });
const vote =
  (term: number, name: string | null = null): Step =>
  (machine) =>
    machine.write({ hardState: hardState(term, name) });
const save =
  (index: number): Step =>
  (machine) =>
    machine.save(index);
/** Overwrites entries, as when a deposed leader's entries are replaced. */
const replace =
  (term: number, by: readonly Entry[]): Step =>
  (machine) =>
    machine.write({ hardState: hardState(term), entries: by });
const install =
  (index: number, term: number): Step =>
  (machine) =>
    machine.install(meta(index, term), () =>
      machine.write({ entries: entries(index + 1, index + 2, term) }),
    );

const script: readonly (readonly Step[])[] = [
  [vote(1, "n1"), put(1, 1, 1), 1, put(2, 3, 1), put(4, 4, 1), 1, putBig(5, 1), 2, vote(2), 1],
  [replace(3, [entry(4, 3), zeros(5, 3)]), 1, put(6, 8, 3), save(3), 1, put(9, 9, 3), 2],
  [put(10, 12, 3), 3, putBig(13, 3), save(9), 1, put(14, 14, 3), 4, put(15, 15, 3)],
  [vote(4, "n3"), 2, put(12, 16, 4), 1, save(11), put(17, 17, 4), 6, put(18, 20, 4), 1],
  [install(30, 5), 1, put(21, 21, 4), vote(5, "n2"), 9, put(33, 34, 5), 1],
  [replace(6, [zeros(34, 6), big(35, 6)]), 1, save(33), put(36, 37, 6), 8, save(36), 2],
  [put(38, 38, 6), 9, vote(7), put(39, 40, 7), 1, vote(8, "n1"), replace(9, [entry(39, 9)]), 9],
  [putBig(40, 9), save(39), 1, putBig(41, 9), 1, putBig(42, 9), 3, save(41), put(43, 44, 9), 1],
  [install(50, 9), 1, vote(10), 2, putBig(45, 9), 9, put(53, 53, 9), 1, save(52), put(54, 54, 9)],
  [
    replace(11, [entry(53, 11), zeros(54, 11)]),
    2,
    vote(12),
    1,
    save(53),
    put(55, 55, 11),
    4,
    vote(13, "n2"),
    9,
  ],
];

/** Runs the first `rows` of the script, and counts what was tried. */
export function crashEverywhere(rows: number) {
  const steps = script.slice(0, rows).flat();
  const machine = new StorageModel();
  let states = 0;
  let points = 0;
  const here = () => {
    points++;
    for (const crash of ["powerCut", "kill", "failSync"] as const) {
      states += everyPath((random) => afterCrash(machine, crash, random));
    }
  };
  here();
  for (const step of steps) {
    if (typeof step === "function") {
      step(machine);
      here();
    }
    for (let left = step; typeof left === "number" && left > 0; left--) {
      if (machine.scheduler.waiting.length === 0) break;
      machine.scheduler.step();
      here();
    }
  }
  const writes = steps.filter((step) => typeof step === "function").length;
  return { writes, points, states, unfinished: machine.scheduler.waiting };
}

function afterCrash(
  machine: StorageModel,
  crash: "powerCut" | "kill" | "failSync",
  random: Random,
): void {
  const disk = machine.disk.fork(() => {});
  disk[crash](random);
  const rig = openRig(disk);
  const { saved } = rig.storage;
  machine.check(saved, disk);

  // Crash during recovery. After a kill, some recovered data may not be durable yet, but it was not
  // acknowledged either.
  const repair = openRig(disk);
  for (;;) {
    for (const lose of [loseAll, loseNothing]) {
      const copy = repair.disk.fork(() => {});
      copy.powerCut(lose);
      const again = openRig(copy).storage.saved;
      machine.check(again, copy);
      if (crash === "powerCut") expect(summary(again)).toBe(summary(saved));
    }
    if (repair.scheduler.waiting.length === 0) break;
    repair.scheduler.step();
  }

  // After a write barrier, the node may act on the recovered state, so it must be durable.
  let isReady = false;
  rig.storage.wal.write(null, () => {
    isReady = true;
  });
  rig.scheduler.settle();
  expect(isReady).toBe(true);
  rig.disk.powerCut(loseAll);
  const again = openRig(rig.disk);
  expect(summary(again.storage.saved)).toBe(summary(saved));
  expectWritable(again);
}

/** Checks that the storage accepts a new write, and reads it back after a power cut. */
function expectWritable(rig: Rig): void {
  const { saved, wal } = rig.storage;
  const term = saved.hardState.term + 1;
  const next = (saved.entries.at(-1) ?? saved.base).index + 1;
  wal.write(write({ hardState: hardState(term), entries: [entry(next, term)] }), () => {});
  rig.scheduler.settle();
  rig.disk.powerCut(loseAll);
  const after = openRig(rig.disk).storage.saved;
  const expected = [...saved.entries, entry(next, term)];
  expect(summary(after)).toBe(summary({ ...after, hardState: hardState(term), entries: expected }));
}
