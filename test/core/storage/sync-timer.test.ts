/** The duration of a sync includes waiting for the disk, but not a stall of the process. */
import { expect, onTestFinished, test, vi } from "vitest";
import { SyncTimer } from "../../../src/core/storage/sync-timer.nodejs.ts";

function setUp() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let stalledMs = 0;
  const timer = new SyncTimer(() => Date.now() + stalledMs);
  return { timer, stall: (ms: number) => (stalledMs += ms) };
}

test("overlapping syncs on a slow disk are measured in full", () => {
  const { timer } = setUp();
  const first = timer.start();
  vi.advanceTimersByTime(703);
  const second = timer.start();
  vi.advanceTimersByTime(2);
  expect(first()).toBe(705);
  vi.advanceTimersByTime(900);
  expect(second()).toBe(902);
});

test("a stall of the process is not counted", () => {
  const { timer, stall } = setUp();
  const stop = timer.start();
  stall(600);
  expect(stop()).toBeLessThanOrEqual(20);
});

test("no timer runs between syncs, and the pause does not count toward the next", () => {
  const { timer } = setUp();
  timer.start()();
  vi.advanceTimersByTime(1_000);
  expect(vi.getTimerCount()).toBe(0);
  const stop = timer.start();
  vi.advanceTimersByTime(300);
  expect(stop()).toBe(300);
});
