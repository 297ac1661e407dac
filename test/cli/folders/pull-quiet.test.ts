/** The wait before a watcher deletes files ends when the prefix is quiet, or at its limit. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import {
  QUIET_MS,
  QUIET_WAIT_MAX_MS,
  QuietWait,
  SLOW_READ_MS,
} from "../../../src/cli/folders/pull-quiet.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("each change starts the quiet time again", () => {
  const onOver = vi.fn();
  const quiet = new QuietWait(onOver);
  quiet.wait();
  vi.advanceTimersByTime(QUIET_MS - 1);
  quiet.noteChange();
  // The round for this change takes long.
  vi.advanceTimersByTime(QUIET_MS);
  quiet.wait();
  vi.advanceTimersByTime(QUIET_MS - 1);
  expect([quiet.isOver, onOver.mock.calls.length]).toEqual([false, 0]);
  vi.advanceTimersByTime(1);
  expect([quiet.isOver, onOver.mock.calls.length]).toEqual([true, 1]);
  quiet.noteChange();
  expect(quiet.isOver).toBe(false);
});

test("steady changes delay each wait only up to the limit", () => {
  const quiet = new QuietWait(() => {});
  for (let round = 0; round < 2; round++) {
    for (let waitedMs = 0; waitedMs < QUIET_WAIT_MAX_MS; waitedMs += QUIET_MS / 2) {
      expect(quiet.isOver).toBe(false);
      quiet.wait();
      vi.advanceTimersByTime(QUIET_MS / 2);
      quiet.noteChange();
    }
    expect(quiet.isOver).toBe(true);
    quiet.end();
  }
});

test("a wait starts again if the read at its end is slow, as during an election", async () => {
  const quiet = new QuietWait(() => {});
  const isOverAfterRead = async (readMs: number) => {
    quiet.wait();
    vi.advanceTimersByTime(QUIET_MS);
    await quiet.confirm(async () => {
      vi.advanceTimersByTime(readMs);
      return true;
    });
    return quiet.isOver;
  };
  expect(await isOverAfterRead(SLOW_READ_MS + 1)).toBe(false);
  expect(await isOverAfterRead(1)).toBe(true);
});

test("a wait that has ended leaves no timer", () => {
  const quiet = new QuietWait(() => {});
  quiet.wait();
  quiet.end();
  expect(vi.getTimerCount()).toBe(0);
});
