/** Renewal and retries on a simulated machine, which can sleep and whose wall clock can be set. */
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Caller } from "../../src/client/transport/caller.ts";
import { now } from "../../src/client/clock.ts";
import { Election } from "../../src/client/locks/election.ts";
import { QuorateError } from "../../src/client/error.ts";
import { HttpClient } from "../../src/client/transport/http-client.ts";
import { Leases } from "../../src/client/locks/leases.ts";
import { acquireLock } from "../../src/client/locks/lock-acquisition.ts";

const TTL_MS = 60_000;
const HOUR_MS = 3_600_000;

let uptimeAheadMs = os.uptime() * 1_000;
vi.useFakeTimers();
vi.spyOn(os, "uptime").mockImplementation(() => (performance.now() + uptimeAheadMs) / 1_000);
syncBuiltinESMExports();
afterAll(() => void vi.useRealTimers());

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

function suspend(ms: number): void {
  uptimeAheadMs += ms;
  vi.setSystemTime(Date.now() + ms);
}

function failure(code: string): QuorateError {
  return new QuorateError(code, { code, outcome: "unknown", retryable: true, status: 504 });
}

/** A cluster that grants everything. `renew` answers the renewals. */
function cluster(ttlMs = TTL_MS) {
  const granted = { id: 1, ttl_ms: ttlMs, token: 1, key: "k" };
  const renew = vi.fn(async (_options) => granted);
  const call = async ({ method }, options) => (method === "PUT" ? renew(options) : granted);
  const closed = new AbortController().signal;
  return {
    caller: { call, closed, reserveConnection: () => undefined } as unknown as Caller,
    renew,
  };
}

/** Each returns a signal that aborts on a loss. */
const holders = {
  async lock(caller: Caller, ttlMs = TTL_MS) {
    const lock = await acquireLock(caller, "l", { ttlMs });
    onTestFinished(() => lock.release());
    return lock.signal;
  },
  async leadership(caller: Caller, ttlMs = TTL_MS) {
    const leadership = await new Election(caller, "e").campaign("me", { ttlMs });
    onTestFinished(() => leadership.resign());
    return leadership.signal;
  },
  async lease(caller: Caller, ttlMs = TTL_MS) {
    const ended = new AbortController();
    const lease = await new Leases(caller).grant(ttlMs);
    lease.keepAlive(ended.signal).catch((error: unknown) => ended.abort(error));
    onTestFinished(() => ended.abort());
    return ended.signal;
  },
};

describe.each([
  ["lock", "LOCK_LOST", "LOCK_HELD"],
  ["leadership", "LOCK_LOST", "LOCK_HELD"],
  ["lease", "LEASE_LOST", "LEASE_NOT_FOUND"],
] as const)("a %s", (kind, code, gone) => {
  const hold = holders[kind];

  test("is renewed at a third of its TTL, and retried until just before it expires", async () => {
    const { caller, renew } = cluster();
    renew.mockRejectedValue(failure("COMMIT_TIMEOUT"));
    const lost = await hold(caller);
    await pass(19_990);
    expect(renew).toHaveBeenCalledTimes(0);
    await pass(20);
    expect(renew).toHaveBeenCalledTimes(1);
    await pass(36_980);
    expect([lost.aborted, renew.mock.calls.length]).toEqual([false, 13]);
    await pass(20);
    expect(lost.reason).toMatchObject({ code, cause: { code: "COMMIT_TIMEOUT" } });
    expect(vi.getTimerCount()).toBe(0);
  });

  test(`is lost without retries on ${gone}`, async () => {
    const { caller, renew } = cluster();
    renew.mockRejectedValue(failure(gone));
    const lost = await hold(caller);
    await pass(20_010);
    expect([lost.aborted, renew.mock.calls.length]).toEqual([true, 1]);
  });

  test.each([
    ["between renewals", 1_000],
    ["during a hanging renewal", 21_000],
  ])("is lost after a long suspend %s, even if the clock is set back", async (_, afterMs) => {
    const { caller, renew } = cluster();
    renew.mockReturnValue(new Promise(() => {}));
    const lost = await hold(caller);
    await pass(afterMs);
    suspend(TTL_MS);
    vi.setSystemTime(Date.now() - HOUR_MS);
    await pass(100);
    expect(lost.reason).toMatchObject({ code });
  });

  test("is renewed after each short suspend, with a timeout that the client accepts", async () => {
    const { caller, renew } = cluster(30 * HOUR_MS);
    const lost = await hold(caller, 30 * HOUR_MS);
    for (const count of [1, 2, 3]) {
      suspend(12 * HOUR_MS);
      await pass(100);
      expect(renew).toHaveBeenCalledTimes(count);
    }
    expect(lost.aborted).toBe(false);
    expect(renew.mock.calls[0][0].timeoutMs).toBeLessThanOrEqual(300_000);
  });

  test.each([HOUR_MS, -HOUR_MS])("survives a jump of the wall clock by %i ms", async (ms) => {
    const { caller, renew } = cluster();
    const lost = await hold(caller);
    vi.setSystemTime(Date.now() + ms);
    await pass(TTL_MS + 1_000);
    expect([lost.aborted, renew.mock.calls.length]).toEqual([false, 3]);
  });
});

test("throwIfLost notices a suspend before any timer runs", async () => {
  const lock = await acquireLock(cluster().caller, "l", { ttlMs: TTL_MS });
  suspend(TTL_MS);
  expect(() => lock.throwIfLost()).toThrow("may be lost");
});

test("LEASE_NOT_FOUND is reported even if it arrives after the TTL", async () => {
  const { caller, renew } = cluster();
  renew.mockImplementation(async () => {
    await Promise.resolve();
    suspend(TTL_MS);
    throw failure("LEASE_NOT_FOUND");
  });
  const lost = await holders.lease(caller);
  await pass(TTL_MS);
  expect(lost.reason).toMatchObject({ code: "LEASE_NOT_FOUND" });
});

test("keepAlive resolves on abort, and leaves no timer", async () => {
  const { caller, renew } = cluster();
  const stop = new AbortController();
  const keeping = (await new Leases(caller).grant(TTL_MS)).keepAlive(stop.signal);
  stop.abort();
  await keeping;
  expect([vi.getTimerCount(), renew.mock.calls.length]).toEqual([0, 0]);
});

test("suspends that are too short to detect add up", () => {
  const before = now();
  for (let count = 0; count < 1_000; count++) {
    suspend(10);
    now();
  }
  expect(now() - before).toBeGreaterThan(8_900);
});

test("a write is not retried after a suspend that outlasts its idempotency key", async () => {
  const request = vi.spyOn(HttpClient.prototype, "request").mockImplementation(async () => {
    suspend(HOUR_MS);
    throw failure("NO_ANSWER");
  });
  const caller = new Caller({ endpoints: ["http://127.0.0.1:1"], timeoutMs: 5_000 });
  const failed = caller.call({ kind: "write", method: "PUT", path: "/" }).catch((error) => error);
  await pass(5_000);
  expect(await failed).toMatchObject({ outcome: "unknown" });
  expect(request).toHaveBeenCalledTimes(1);
});

test.each(["ordinary", "releases"])(
  "a waiting write of the lane %s is not sent after a suspend that outlasts its timeout",
  async (connectionLane) => {
    const request = vi.spyOn(HttpClient.prototype, "request");
    request.mockReset().mockReturnValue(new Promise(() => {}));
    const endpoints = ["http://127.0.0.1:1"];
    const caller = new Caller({ endpoints, timeoutMs: 5_000, maxConnections: 1 });
    void caller.call({ kind: "once", method: "PUT", path: "/" }, { connectionLane });
    const waiting = caller.call({ kind: "write", method: "PUT", path: "/" }, { connectionLane });
    const failed = waiting.catch((error) => error);
    suspend(HOUR_MS);
    await pass(5_000);
    expect(request).toHaveBeenCalledTimes(1);
    expect(await failed).toMatchObject({ outcome: "not_applied" });
  },
);
