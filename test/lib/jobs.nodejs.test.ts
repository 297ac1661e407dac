/** The runner of background jobs. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { testJobs } from "../support/jobs.ts";

beforeEach(
  () => void vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "setImmediate"] }),
);
afterEach(() => void vi.useRealTimers());

test("runs of an asynchronous job do not overlap", async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const step = vi.fn(() => promise);
  testJobs().every("a slow job", 100, step).run();
  await vi.advanceTimersByTimeAsync(550);
  expect(step).toHaveBeenCalledTimes(1);
  resolve();
  await vi.advanceTimersByTimeAsync(100);
  expect(step).toHaveBeenCalledTimes(2);
});

test("stop() cancels every job and calls every onStop callback", async () => {
  const jobs = testJobs();
  const [step, stop] = [vi.fn(), vi.fn()];
  const job = jobs.every("a job", 100, step);
  jobs.onStop(stop);
  jobs.stop();
  job.run();
  await vi.advanceTimersByTimeAsync(500);
  expect(step).not.toHaveBeenCalled();
  expect(stop).toHaveBeenCalledTimes(1);
});
