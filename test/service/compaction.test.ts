/** Compaction of the history on real nodes. */
import { expect, onTestFinished, test, vi } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { TXN_LENGTH_MAX } from "../../src/core/kv/commands/operation.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { Guard } from "../../src/lib/guard.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import type { HistoryLimits } from "../../src/service/reports/member-settings.ts";
import { startCompaction } from "../../src/service/compaction.ts";
import { ManualClock } from "../core/watch/fixtures.ts";
import { keyFor, Lab, putOf, within } from "./lab.ts";
import { eventually } from "../support/until.ts";
import { testJobs } from "../support/jobs.ts";

const TIMEOUT_MS = 10_000;
/** More keys than the test's commands purge as a side effect. */
const KEYS = 20_000;

test("every node frees compacted history without further writes", async () => {
  const lab = await Lab.start(["n1", "n2", "n3"]);
  onTestFinished(() => lab.close());
  const { service } = await lab.leader();
  const txn = { type: "txn", compares: [], failure: [] } as const;
  for (let at = 0; at < KEYS; at += TXN_LENGTH_MAX) {
    const success = Array.from({ length: TXN_LENGTH_MAX }, (_, i) => ({
      type: "put" as const,
      key: keyFor(`k/${at + i}`),
      value: new Uint8Array(),
      lease: { kind: "none" } as const,
      returnPrevious: false,
    }));
    await service.write({ ...txn, success }, within(TIMEOUT_MS));
  }
  const all = { key: keyFor("k/"), end: keyFor("k0"), returnPrevious: false } as const;
  await service.write({ ...txn, success: [{ type: "delete", ...all }] }, within(TIMEOUT_MS));
  const { revision } = service.storeStatus();
  const last = { key: keyFor("last"), value: new Uint8Array(), conditions: [] } as const;
  await service.write({ type: "put", ...last, returnPrevious: false }, within(TIMEOUT_MS));
  await service.write({ type: "compact", revision: revision + 1 }, within(TIMEOUT_MS));
  await service.whenPurged(within(TIMEOUT_MS));
  expect((await lab.leader()).store["keyspace"]["history"]["count"]).toBe(1);
  for (const { store } of lab.nodes) {
    await eventually(() => expect(store["keyspace"]["history"]["count"]).toBe(1));
  }
});

test("an exception in one compaction check does not stop later checks", () => {
  const clock = new ManualClock();
  const report = vi.fn();
  const scheduler = new Scheduler(clock, undefined, new Guard({ failStop: vi.fn(), report }));
  const compactionDue = () => {
    throw new Error("a bug");
  };
  const store = { compactionDue, purge: () => 0 };
  startCompaction(
    {
      node: { clusterTime: () => 0 },
      leaders: { leader: "n1", self: "n1" },
      store,
      scheduler,
      retention: {},
    },
    testJobs(clock),
  );
  clock.pass(3_500);
  expect(report).toHaveBeenCalledTimes(3);
});

test("compacted history is freed in the scheduler's slices, one at a time", () => {
  const clock = new ManualClock();
  const slices = [];
  const scheduler = { clock, defer: (_what, run) => slices.push(run) };
  const purge = vi.fn((count) => (purge.mock.calls.length < 3 ? count : 0));
  const leaders = { leader: "n2", self: "n1" };
  startCompaction({ leaders, store: { purge }, scheduler }, testJobs(clock));
  clock.pass(3_500);
  for (const expected of [0, 1, 2, 3, 3]) {
    expect(purge).toHaveBeenCalledTimes(expected);
    for (const run of slices.splice(0)) run();
  }
});

test.each([
  ["disk", { ageMs: 300_000, bytesMax: 1_000 }],
  ["quota", { ageMs: 1_000, bytesMax: 1e9, keepsSmallHistory: true }],
])("a leader with a small %s keeps the history of the largest member", (_, retention) => {
  const proposalsWith = (largest: Partial<HistoryLimits>): number => {
    const store = new KvStore();
    store.apply(encodeCommand({ type: "quota", bytes: 100_000, isDiskLow: false }), 1);
    for (let at = 0; at < 20; at++) store.apply(encodeCommand(putOf("k", "x".repeat(900))), 1);
    const clock = new ManualClock();
    const submit = vi.fn();
    const deps = {
      node: { submit, clusterTime: () => clock.now() },
      leaders: { self: "n1", leader: "n1" },
      scheduler: new Scheduler(clock),
      largestLimits: () => ({ ageMs: 0, keepsSmallHistory: false, ...largest }),
    };
    startCompaction({ ...deps, store, retention }, testJobs(clock));
    clock.pass(5_000);
    return submit.mock.calls.length;
  };
  expect(proposalsWith({ historyBytes: 0, quotaBytes: 0 })).toBeGreaterThan(0);
  expect(proposalsWith({ historyBytes: 1e9, quotaBytes: 1e9 })).toBe(0);
});
