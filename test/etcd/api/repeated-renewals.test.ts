/** Which renewals of a keep-alive stream count towards the rate limit. */
import { expect, test } from "vitest";
import { REPEATS_MAX, RepeatedRenewals } from "../../../src/etcd/api/repeated-renewals.ts";
import { ManualClock } from "../../core/watch/fixtures.ts";

const TTL_MS = 30_000;

function start({ hasRoom = true } = {}) {
  const clock = new ManualClock();
  const memory = { bytes: 0 };
  const keep = (bytes: number) => {
    if (!hasRoom) return null;
    memory.bytes += bytes;
    return () => void (memory.bytes -= bytes);
  };
  const repeats = new RepeatedRenewals(clock, { keep });
  /** Requests and answers a renewal. Returns whether it was exempt. */
  const renew = (id: bigint, ttlMs = TTL_MS) => {
    const isExempt = repeats.onRequest(id);
    repeats.onAnswer(id, ttlMs);
    return isExempt;
  };
  return { clock, memory, repeats, renew };
}

test("every regular renewal counts, and the repeats between them do not", () => {
  const { clock, renew } = start();
  for (let round = 0; round < 20; round++) {
    expect(renew(1n)).toBe(false);
    for (let ms = 0; ms < TTL_MS / 3; ms += 500) {
      expect(renew(1n)).toBe(true);
      clock.pass(500);
    }
  }
});

test("a repeat is exempt for as long as its renewal is unanswered", () => {
  const { clock, repeats } = start();
  repeats.onRequest(1n);
  clock.pass(TTL_MS);
  expect(repeats.onRequest(1n)).toBe(true);
});

test("a long lease does not exempt the regular renewals of a short one", () => {
  const { clock, renew } = start();
  renew(1n);
  renew(2n, 3_000);
  clock.pass(1_000);
  expect([renew(1n), renew(2n, 3_000)]).toEqual([true, false]);
});

test("the repeats for a lease that has ended are exempt too", () => {
  const { clock, renew } = start();
  renew(1n, 0);
  renew(2n);
  clock.pass(TTL_MS / 3 - 1);
  expect(renew(1n, 0)).toBe(true);
  clock.pass(1);
  expect(renew(1n, 0)).toBe(false);
});

test("after its first repeats, a flood gains only two renewals a second", () => {
  const { clock, renew } = start();
  let exempt = 0;
  for (let ms = 0; ms < 10_000; ms++) {
    if (renew(1n)) exempt += 1;
    clock.pass(1);
  }
  expect(exempt).toBeGreaterThan(REPEATS_MAX);
  expect(exempt).toBeLessThanOrEqual(REPEATS_MAX + 20);
});

test("an idle lease saves up only a limited number of repeats", () => {
  const { clock, renew } = start();
  renew(1n);
  clock.pass(100_000);
  const results = Array.from({ length: 1_000 }, () => renew(1n));
  expect(results.filter(Boolean)).toHaveLength(REPEATS_MAX);
});

test("a stream that keeps changing its leases holds bounded memory", () => {
  const { clock, memory, renew } = start();
  renew(0n);
  const leaseBytes = memory.bytes;
  for (let id = 1n; id <= 2_000n; id++) {
    renew(id);
    clock.pass(100);
  }
  expect(leaseBytes).toBeGreaterThan(0);
  expect(memory.bytes).toBeLessThanOrEqual(250 * leaseBytes);
});

test("without memory for a lease, its repeats count", () => {
  const { renew } = start({ hasRoom: false });
  expect([renew(1n), renew(1n)]).toEqual([false, false]);
});
