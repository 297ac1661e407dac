/** The clocks that count suspends, where the system refuses the uptime at times. */
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";

const HOUR_MS = 3_600_000;
let isRefused = false;
let uptimeAheadMs = 0;

beforeEach(() => {
  uptimeAheadMs = 100 * HOUR_MS;
  vi.useFakeTimers();
  vi.spyOn(os, "uptime").mockImplementation(() => {
    if (isRefused) throw new Error("refused");
    return (performance.now() + uptimeAheadMs) / 1_000;
  });
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

function suspend(ms: number): void {
  uptimeAheadMs += ms;
  vi.setSystemTime(Date.now() + ms);
}

let copies = 0;
/** Each test needs a module that has not read the uptime yet. */
const freshCopy = (path: string) => import(`../../src/${path}?${++copies}`);

describe.each([
  ["node", async () => (await freshCopy("lib/system.nodejs.ts")).uptimeMs],
  ["client", async () => (await freshCopy("client/clock.ts")).now],
])("the clock of the %s", (_, load) => {
  test.each([true, false])("counts only suspends (first read refused: %s)", async (first) => {
    isRefused = first;
    const now = await load();
    const startedAt = now();
    isRefused = !first;
    expect(now() - startedAt).toBeCloseTo(0);
    suspend(HOUR_MS);
    expect(now() - startedAt).toBeCloseTo(HOUR_MS);
    isRefused = first;
    expect(now() - startedAt).toBeCloseTo(HOUR_MS);
  });

  test("ignores a change of the wall clock while the uptime can be read", async () => {
    isRefused = false;
    const now = await load();
    const startedAt = now();
    vi.setSystemTime(Date.now() + HOUR_MS);
    expect(now() - startedAt).toBeCloseTo(0);
    isRefused = true;
    expect(now() - startedAt).toBeCloseTo(0);
  });
});
