/** Lease expiry on the leader. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Guard, UNGUARDED } from "../../src/lib/guard.ts";
import { startExpiry } from "../../src/service/leases.ts";
import { eventually } from "../support/until.ts";
import { ManualClock } from "../core/watch/fixtures.ts";
import { keyFor, Lab, putOf, within } from "./lab.ts";
import { testJobs } from "../support/jobs.ts";

test("leases do not expire during a CORRUPT alarm, and expire once it is disarmed", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { service, store } = await lab.leader();
  const alarm = { kind: "corrupt", member: "1", neededBytes: 0 } as const;
  lab.stopClock();
  await service.write({ ...putOf("k", "v"), lease: { kind: "ttl", ttlMs: 100 } }, within());
  await service.alarms.change({ ...alarm, isOn: true }, within());
  lab.resumeClock();
  const overdueAt = store.clusterTime + 1_000;
  await eventually(() => expect(service.clusterTime).toBeGreaterThan(overdueAt));
  expect(store.get(keyFor("k"))).not.toBeNull();
  await service.alarms.change({ ...alarm, isOn: false }, within());
  await eventually(() => expect(store.get(keyFor("k"))).toBeNull());
});

test("the leader does not propose an expiry again while it waits for the commit", () => {
  const clock = new ManualClock();
  const applied: (() => void)[] = [];
  const node = {
    clusterTime: () => clock.now(),
    submit: (_, done) => done({ index: 1, term: 1 }),
    whenApplied: (_, done) => applied.push(done),
  };
  const leaders = { self: "n1", leader: "n1", now: { term: 1 } };
  const store = { guard: UNGUARDED, alarms: [], leases: { size: 1, due: () => [7] } };
  const countAfterChecks = () => {
    clock.pass(500);
    return applied.length;
  };
  startExpiry({ node, store, leaders }, testJobs(clock));
  expect(countAfterChecks()).toBe(1);
  applied[0]();
  expect(countAfterChecks()).toBe(2);
  // The entry of an earlier term may have been replaced.
  leaders.now.term = 3;
  expect(countAfterChecks()).toBe(3);
});

test("an exception while the leases are read is reported, and expiry continues", () => {
  const clock = new ManualClock();
  const report = vi.fn();
  const due = vi.fn(() => {
    throw new Error("a bug");
  });
  const node = { clusterTime: () => clock.now(), submit: vi.fn() };
  const leaders = { self: "n1", leader: "n1", now: { term: 1 } };
  const store = { guard: new Guard({ failStop: vi.fn(), report }), alarms: [], leases: { due } };
  startExpiry({ node, store, leaders }, testJobs(clock));
  clock.pass(1_000);
  expect(report).toHaveBeenCalled();
  due.mockReturnValue([7]);
  clock.pass(1_000);
  expect(node.submit).toHaveBeenCalledOnce();
});
