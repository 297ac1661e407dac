/** A leader lease is not trusted after the machine was suspended. */
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, test } from "vitest";
import type { Millis } from "../../../src/lib/clock.ts";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { SuspendDetector } from "../../../src/core/driver/suspend-detector.ts";

const LEASE_MS = 500;
let now = 0;
let sleptMs = 0;
let watch: SuspendDetector;

beforeEach(() => {
  [now, sleptMs] = [1_000, 77_000];
  const runtime = { now: () => now as Millis, nowWithSuspend: () => now + sleptMs };
  watch = new SuspendDetector(runtime, LEASE_MS);
});

function mayHaveSuspended(): boolean {
  return watch.mayHaveSuspended(now as Millis);
}

test("jitter between the two clocks is not mistaken for a suspend", () => {
  for (const more of [0, 9, -9, 0]) {
    now += 10_000;
    sleptMs += more;
    expect(mayHaveSuspended()).toBe(false);
  }
});

test("leader leases are not trusted for one lease duration after a suspend", () => {
  sleptMs += 60_000;
  expect(mayHaveSuspended()).toBe(true);
  now += LEASE_MS - 1;
  expect(mayHaveSuspended()).toBe(true);
  now += 1;
  expect(mayHaveSuspended()).toBe(false);
  sleptMs += 100;
  expect(mayHaveSuspended()).toBe(true);
});

test("the real clocks report no suspend on a running machine", async () => {
  const real = new SuspendDetector(nodeClock, LEASE_MS);
  for (let round = 0; round < 40; round++) {
    expect(real.mayHaveSuspended(nodeClock.now())).toBe(false);
    await sleep(5);
  }
});
