/** How the times behind `isStale` relate to each other, and to the server's. */
import { expect, test } from "vitest";
import * as client from "../../src/client/watch/freshness-times.ts";
import { watchLimits } from "../../src/core/watch/limits.ts";
import * as server from "../../src/http/routes/confirmations.ts";

/** The longest time for which an idle stream does not report its revision. */
const REPORT_MS = watchLimits.progressMs + watchLimits.tickMs;

test("a healthy stream reports its revision before the client replaces it", () => {
  expect(REPORT_MS).toBeLessThan(client.CATCH_UP_MS);
  expect(client.STALE_CATCH_UP_MS).toBeLessThanOrEqual(client.ACTIVE_MS);
  expect(client.ACTIVE_MS).toBeLessThan(watchLimits.progressMs);
});

test("a value stays current although a read takes all of its time", () => {
  const { CONFIRM_INTERVAL_MS, READ_TIMEOUT_MAX_MS, CATCH_UP_MS, STALE_AFTER_MS } = client;
  expect(READ_TIMEOUT_MAX_MS).toBeLessThan(CONFIRM_INTERVAL_MS);
  const ageMs = CONFIRM_INTERVAL_MS + READ_TIMEOUT_MAX_MS + CATCH_UP_MS;
  expect(ageMs).toBeLessThanOrEqual(STALE_AFTER_MS);
});

test("a node's confirmations are not overdue", () => {
  const nextMs = server.CONFIRM_INTERVAL_MS + watchLimits.tickMs;
  expect(nextMs).toBeLessThan(client.CONFIRM_INTERVAL_MS + client.CONFIRM_GRACE_MS);
  expect(server.CONFIRM_SHARE_MS + nextMs).toBeLessThan(client.CONFIRM_AGE_MAX_MS);
});

test("a stream that does not confirm is replaced in time, although one read times out", () => {
  const { CONFIRM_AGE_MAX_MS, READ_TIMEOUT_MAX_MS, ACTIVE_MS, STALE_AFTER_MS } = client;
  expect(CONFIRM_AGE_MAX_MS + READ_TIMEOUT_MAX_MS + ACTIVE_MS).toBeLessThan(STALE_AFTER_MS);
});
