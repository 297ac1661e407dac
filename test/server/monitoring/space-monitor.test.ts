/** Warnings about low memory or disk space. */
import { testJobs } from "../../support/jobs.ts";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { watchSpace } from "../../../src/server/monitoring/space-monitor.ts";

const FAKED = ["performance", "setTimeout", "clearTimeout", "setImmediate"] as const;
beforeEach(() => void vi.useFakeTimers({ toFake: [...FAKED] }));
afterEach(() => void vi.useRealTimers());

test("low disk space is logged immediately, even right after a cluster-wide warning", () => {
  const lines: string[] = [];
  const headroom = { isLow: false, needed: 9, space: { free: 1, total: 10 }, check() {} };
  const storeStatus = () => ({
    usedBytes: 1,
    usedParts: { keys: 1, history: 0, leases: 0, users: 0 },
    quota: { bytes: 10, isDiskLow: true },
  });
  watchSpace(
    { opened: { headroom }, service: { storeStatus, space: { lastRefusal: null } } } as never,
    {
      log: { warn: (line: string) => void lines.push(line) },
      jobs: testJobs(),
      monitoring: { eventLog: { add() {} } },
    } as never,
  );
  vi.advanceTimersByTime(2_500);
  headroom.isLow = true;
  vi.advanceTimersByTime(2_500);
  expect(lines).toEqual([
    expect.stringMatching(/^the disk of a member is nearly full, /),
    expect.stringMatching(/^this node's disk or its --disk-quota-bytes is nearly used up: /),
  ]);
});
