/** Detection of a leader that has stopped sending heartbeats. */
import { expect, test, vi } from "vitest";
import { LeaderLoss } from "../../../src/service/leader/leader-loss.ts";
import { Guard } from "../../../src/lib/guard.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { ManualClock } from "../../core/watch/fixtures.ts";

test("leader loss detection continues after an exception in one check", () => {
  const clock = new ManualClock();
  const report = vi.fn();
  const scheduler = new Scheduler(clock, undefined, new Guard({ failStop: vi.fn(), report }));
  const status = vi.fn(() => ({ lastContactMs: 101 }));
  status.mockImplementationOnce(() => {
    throw new Error("a bug");
  });
  const deps = { node: { status }, leaders: { leader: "n2" }, scheduler, electionMs: 100 };
  const onSilent = vi.fn();
  new LeaderLoss({ ...deps, clock: scheduler.clock }).whenSilent(onSilent);
  clock.pass(25);
  expect(report).toHaveBeenCalledOnce();
  expect(onSilent).not.toHaveBeenCalled();
  clock.pass(10);
  expect(onSilent).toHaveBeenCalledOnce();
});

test("a node that knows no leader counts as silent only after an election timeout", () => {
  const clock = new ManualClock();
  const scheduler = new Scheduler(clock);
  const startedAt = clock.now();
  const status = () => ({ lastContactMs: clock.now() - startedAt });
  const deps = { node: { status }, leaders: { leader: null }, scheduler, electionMs: 100 };
  const onSilent = vi.fn();
  new LeaderLoss({ ...deps, clock: scheduler.clock }).whenSilent(onSilent);
  clock.pass(100);
  expect(onSilent).not.toHaveBeenCalled();
  clock.pass(25);
  expect(onSilent).toHaveBeenCalledOnce();
});
