/**
 * Crashes at every step of setting damaged files aside, in every disk state that can result. The
 * next start must either find the damage again or be recovering. It must never trust a log that is
 * too short.
 */
import { describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { Random } from "../../../src/lib/random.ts";
import { Prng } from "../../support/prng.ts";
import { KvStore, type KvResult } from "../../../src/core/kv/store.ts";
import { type NodeIdentity, readIdentity } from "../../../src/core/driver/identity.ts";
import { openOrRepair, type RepairResult } from "../../../src/core/driver/repair.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { DamageError, StorageError } from "../../../src/core/storage/storage-error.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { everyPath } from "../../verify/sim/exhaustive.ts";
import { readOrReplace } from "../../verify/sim/open-data.ts";
import { DiskScheduler } from "../storage/fixtures.ts";
import { type Files, populatedCluster } from "./cluster.ts";

const VOTERS = ["n1", "n2", "n3"] as NodeId[];
const loseAll: Random = { below: (bound) => bound - 1 };

const intact: Files = must(populatedCluster().disks[0] ?? null, "three");
const original = must(readIdentity(diskOf(intact)), "the identity file is missing");
const segments = [...intact.keys()].filter((name) => name.startsWith("wal-"));
const middle = new RegExp(must(segments[segments.length >> 1] ?? null, "some"));
let names = 0;

function diskOf(files: Files): SimDisk {
  const disk = new SimDisk(() => {});
  for (const [name, bytes] of files) disk.corrupt(name, bytes.slice());
  return disk;
}

/** One node startup on a copy of the disk, which the test advances operation by operation. */
class Start {
  readonly scheduler = new DiskScheduler();
  readonly disk: SimDisk;
  result: RepairResult<KvResult> | StorageError | null = null;

  constructor(disk: SimDisk, voters: readonly NodeId[] = VOTERS) {
    this.disk = disk.fork(this.scheduler.schedule);
    const newIncarnation = () => `new-${++names}`;
    const fresh = { ...original, incarnation: newIncarnation(), joined: false };
    readOrReplace(this.disk, fresh, (found) => {
      const options = {
        ...optionsOf(this.disk, voters),
        newIncarnation,
        canRebuild: () => voters.length > 2,
      };
      const identity = { ...must(found, "the identity file is missing"), voters: voters.length };
      openOrRepair({ ...options, identity }, (result) => {
        this.result = result;
      });
    });
  }

  /** Completes the startup, and returns the node's identity. */
  finish(): NodeIdentity {
    this.scheduler.settle();
    const { result } = this;
    if (result === null || result instanceof StorageError) throw new Error(String(result));
    return result.identity;
  }
}

function optionsOf(disk: SimDisk, voters: readonly NodeId[]) {
  return {
    raft: {
      id: "n1" as NodeId,
      bootstrap: configurationOf({ voters }),
      heartbeatMs: 50,
      electionMs: 300,
      leaseMs: 0,
      tickMs: 10,
      appendEntriesMax: 100,
      appendBytesMax: 1e6,
      window: { bytes: 1e6, messages: 10 },
      applyEntriesMax: 100,
      logBytesMax: 1e6,
      unappliedEntriesMax: 100,
      unappliedBytesMax: 1e6,
    },
    random: new Prng("crash"),
    snapshots: { entries: 100, logBytes: 1e6, trailingEntries: 0 },
    segmentBytesMax: 1_500,
    disk,
    runtime: {
      now: () => 0 as Millis,
      nowWithSuspend: () => 0,
      defer: () => {},
      after: () => () => {},
      labelWork: () => {},
    },
    transport: { send: () => {}, sendSnapshot: () => {} },
    machine: new KvStore(),
    onChange: () => {},
    onConfiguration: () => {},
    onSnapshot: () => {},
  };
}

/** Flips a bit in the middle of each matching file, or deletes it. */
function damaged(pattern: RegExp, how: "flip" | "lose"): Files {
  const files = new Map(intact);
  for (const [name, bytes] of intact) {
    if (!pattern.test(name)) continue;
    const changed = bytes.slice();
    const at = changed.length >> 1;
    changed[at] = (changed[at] ?? 0) ^ 8;
    if (how === "lose") files.delete(name);
    else files.set(name, changed);
  }
  return files;
}

describe.each([
  ["a damaged segment", middle, "flip"],
  ["damage in all segments", /^wal-/, "flip"],
  ["a lost log", /^wal-/, "lose"],
  ["lost snapshots", /^snapshot-/, "lose"],
  ["a damaged identity", /^identity/, "flip"],
] as const)("%s", (_what, pattern, how) => {
  test("leaves the node in the recovering state after a crash at any step of the repair", () => {
    const start = new Start(diskOf(damaged(pattern, how)));
    let states = 0;
    const here = () => {
      for (const crash of ["powerCut", "kill"] as const) {
        states += everyPath((random) => {
          const disk = start.disk.fork(() => {});
          disk[crash](random);
          afterCrash(disk);
        });
      }
    };
    here();
    while (start.scheduler.waiting.length > 0) {
      start.scheduler.step();
      here();
    }
    expect(start.finish().since).toBe(null);
    expect(states).toBeGreaterThan(10);
  });
});

function afterCrash(disk: SimDisk): void {
  const start = new Start(disk);
  const identity = start.finish();
  expect(identity.since).toBe(null);
  expect(identity.incarnation).not.toBe(original.incarnation);
  const { opened } = start.result as RepairResult<KvResult>;
  expect(opened.raft.core.recovering?.request.incarnation).toBe(identity.incarnation);
  // The recovering identity must be durable before the node sends anything.
  let isReady = false;
  opened.wal.write({ number: 1, hardState: null, reset: null, entries: [] }, () => {
    isReady = true;
  });
  start.scheduler.settle();
  expect(isReady).toBe(true);
  start.disk.powerCut(loseAll);
  const again = new Start(start.disk).finish();
  expect(again).toMatchObject({ since: null, incarnation: identity.incarnation });
}

test("an intact directory is unchanged at startup, except for a new segment", () => {
  const start = new Start(diskOf(intact));
  expect(start.finish()).toEqual(original);
  const isNew = (name: string) => !intact.has(name);
  expect(start.disk.list().filter((name) => !isNew(name))).toEqual(
    [...intact.keys()].filter((name) => !name.endsWith(".mark")),
  );
  expect(start.disk.list().filter(isNew)).toEqual([
    expect.stringMatching(/\.mark$/),
    expect.stringMatching(/^wal-\d+\.log$/),
  ]);
});

test("only the most recent set of damaged files is kept on disk", () => {
  const first = new Start(diskOf(damaged(/^wal-/, "flip")));
  first.finish();
  const setAside = () => first.disk.list().filter((name) => name.endsWith(".damaged"));
  const before = setAside();
  expect(before).toEqual(segments.map((name) => `${name}.damaged`));
  const { opened } = first.result as RepairResult<KvResult>;
  opened.wal.write({ number: 1, hardState: null, reset: null, entries: [] }, () => {});
  first.scheduler.settle();
  const [log] = first.disk.list().filter((name) => /^wal-\d+\.log$/.test(name));
  const name = must(log ?? null, "no new log was created");
  first.disk.corrupt(name, new Uint8Array(700).fill(1));
  const second = new Start(first.disk);
  second.finish();
  expect(second.disk.list().filter((each) => each.endsWith(".damaged"))).toEqual([
    `${name}.damaged`,
  ]);
});

test("a recovering node that loses its log again gets a new incarnation", () => {
  const first = new Start(diskOf(damaged(/^wal-/, "flip")));
  const recovering = first.finish();
  // The node may have completed recovery meanwhile without recording that.
  for (const name of first.disk.list()) {
    if (name.startsWith("wal-")) first.disk.corrupt(name, null);
  }
  const again = new Start(first.disk).finish();
  expect(again.since).toBe(null);
  expect(again.incarnation).not.toBe(recovering.incarnation);
});

test.each([1, 2])(
  "in a cluster of %i, recovery is impossible and startup changes nothing",
  (count) => {
    const disk = diskOf(damaged(middle, "flip"));
    const before = disk.list().map((name) => [name, disk.read(name)]);
    const start = new Start(disk, VOTERS.slice(0, count));
    start.scheduler.settle();
    const { result } = start;
    expect(result).toBeInstanceOf(DamageError);
    expect(start.disk.list().map((name) => [name, start.disk.read(name)])).toEqual(before);
  },
);
