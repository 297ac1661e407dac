/** When a program under a lock gets SIGTERM. */
import { expect, test, vi } from "vitest";
import { LockGuard } from "../../src/cli/child/lock-guard.ts";

test.for<[graceMs: number | undefined, remainingMs: number, isStopped: boolean]>([
  [undefined, 2_100, false],
  [undefined, 1_900, true],
  [60_000, 2_100, false],
  [500, 600, false],
  [500, 400, true],
  [0, 100, false],
])("a grace of %s ms, with %i ms left, stops it: %s", async ([graceMs, remainingMs, isStopped]) => {
  const lock = { remainingMs, signal: new AbortController().signal };
  const tree = { terminate: vi.fn(), killAfter: vi.fn(), awaitExit: vi.fn() };
  await new LockGuard({ lock, ttlMs: 10_000 }, tree, graceMs).close();
  expect(tree.terminate).toHaveBeenCalledTimes(isStopped ? 1 : 0);
});
