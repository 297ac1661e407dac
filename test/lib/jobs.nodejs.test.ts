/** The runner of recurring work. */
import { setImmediate as othersHaveRun } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { ManualClock } from "../core/watch/fixtures.ts";
import { testJobs } from "../support/jobs.ts";

function setUp() {
  const clock = new ManualClock();
  return { clock, jobs: testJobs(clock) };
}

test.each([20, 101, 1_001, 60_000])("jobs keep their rates with a tick every %i ms", (tickMs) => {
  const { clock, jobs } = setUp();
  const runs = new Map([50, 250, 1_000, 5_000].map((ms) => [ms, []]));
  for (const [ms, times] of runs) jobs.every("a job", ms, () => void times.push(clock.now()));
  const start = clock.now();
  while (clock.now() - start < 60_000) {
    clock.pass(tickMs);
    jobs.runDue();
  }
  for (const [ms, times] of runs) {
    const delays = times.map((time, count) => time - start - (count + 1) * ms);
    expect(times.length).toBeGreaterThanOrEqual(60_000 / ms - 1);
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...delays)).toBeLessThanOrEqual(150);
  }
});

test("while Raft ticks, jobs run only in its ticks", () => {
  const { clock, jobs } = setUp();
  const step = vi.fn();
  for (const ms of [250, 500, 1_000]) jobs.every("a job", ms, step);
  for (let tick = 0; tick < 100; tick++) {
    const { length } = step.mock.calls;
    clock.pass(101);
    expect(step).toHaveBeenCalledTimes(length);
    jobs.runDue();
  }
  expect(step).toHaveBeenCalledTimes(70);
});

test("a shorter interval applies at the next tick, without a burst of runs", () => {
  const { clock, jobs } = setUp();
  const step = vi.fn();
  let ms = 10_000;
  jobs.every("a job", () => ms, step);
  clock.pass(5_000);
  ms = 50;
  jobs.runDue();
  clock.pass(75);
  expect(step).toHaveBeenCalledTimes(2);
});

test("runs of an asynchronous job do not overlap", async () => {
  const { clock, jobs } = setUp();
  const { promise, resolve } = Promise.withResolvers<void>();
  const step = vi.fn(() => promise);
  jobs.every("a slow job", 1_000, step).run();
  clock.pass(5_500);
  expect(step).toHaveBeenCalledTimes(1);
  resolve();
  await othersHaveRun();
  clock.pass(1_000);
  expect(step).toHaveBeenCalledTimes(2);
});

test("stop() cancels every job and calls every onStop callback", () => {
  const { clock, jobs } = setUp();
  const [step, stop] = [vi.fn(), vi.fn()];
  const job = jobs.every("a job", 100, step);
  jobs.onStop(stop);
  jobs.stop();
  job.run();
  clock.pass(500);
  jobs.runDue();
  expect(step).not.toHaveBeenCalled();
  expect(stop).toHaveBeenCalledTimes(1);
});
