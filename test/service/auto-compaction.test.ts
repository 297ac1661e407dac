/** Compaction on etcd's schedules, with a real store and a simulated clock. */
import { expect, test } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import type { CompactionPolicy } from "../../src/service/auto-compaction.ts";
import { startCompaction } from "../../src/service/compaction.ts";
import { ManualClock } from "../core/watch/fixtures.ts";
import { putOf } from "./lab.ts";
import { testJobs } from "../support/jobs.ts";

const MINUTE = 60;

function nodeWith(autoCompaction: CompactionPolicy) {
  const store = new KvStore();
  const leaders = { self: "n1", leader: "n1" };
  const clock = new ManualClock();
  const scheduler = new Scheduler(clock);
  const node = { submit: ([bytes]: Uint8Array[]) => store.apply(bytes, 0), clusterTime: () => 0 };
  startCompaction(
    { node, store, leaders, scheduler, retention: null, autoCompaction } as never,
    testJobs(clock),
  );
  // Without ticks, jobs run a little late. This offset includes the run of each second.
  clock.pass(500);
  /** Lets time pass, with one write each second if `isBusy`. */
  const pass = (seconds: number, isBusy = true) => {
    for (let second = 0; second < seconds; second++) {
      if (isBusy) store.apply(encodeCommand(putOf("a", "b")), 0);
      clock.pass(1_000);
    }
  };
  return { store, leaders, pass };
}

test("periodic compaction keeps between one and two periods of history", () => {
  const { store, pass } = nodeWith({ mode: "periodic", keep: MINUTE * 1_000 });
  pass(MINUTE);
  for (let second = 0; second < 5 * MINUTE; second++) {
    pass(1);
    expect(store.revision - store.compactRevision).toBeGreaterThanOrEqual(MINUTE);
    expect(store.revision - store.compactRevision).toBeLessThanOrEqual(2 * MINUTE + 2);
  }
});

test("periodic compaction continues when there are no writes", () => {
  const { store, pass } = nodeWith({ mode: "periodic", keep: MINUTE * 1_000 });
  pass(10);
  pass(3 * MINUTE, false);
  expect(store.compactRevision).toBe(store.revision);
});

test("a follower proposes no compaction, and compacts as soon as it becomes the leader", () => {
  const { store, leaders, pass } = nodeWith({ mode: "periodic", keep: MINUTE * 1_000 });
  leaders.leader = "n2";
  pass(3 * MINUTE);
  expect(store.compactRevision).toBeLessThanOrEqual(1);
  leaders.leader = "n1";
  pass(1);
  expect(store.revision - store.compactRevision).toBe(MINUTE + 1);
});

test("compaction by revision runs every five minutes", () => {
  const { store, pass } = nodeWith({ mode: "revision", keep: 10 });
  pass(5 * MINUTE - 1);
  expect(store.compactRevision).toBeLessThanOrEqual(1);
  pass(1);
  const first = store.revision - 10;
  expect(store.compactRevision).toBe(first);
  pass(5 * MINUTE - 1);
  expect(store.compactRevision).toBe(first);
});
