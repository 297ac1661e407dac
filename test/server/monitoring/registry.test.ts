/** Caching of the Prometheus response, which needs no authentication. */
import { afterEach, expect, test, vi } from "vitest";
import { gauge, Metrics } from "../../../src/server/monitoring/registry.ts";

afterEach(() => void vi.useRealTimers());

test("repeated scrapes share a cached response until it expires", async () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  const metrics = new Metrics();
  let readings = 0;
  metrics.register({ readings: gauge("How often it was read.", () => ++readings) }, null);
  const first = await metrics.text();
  expect(Buffer.from(first).toString()).toContain("\nreadings 1\n");
  expect(await metrics.text()).toBe(first);
  vi.advanceTimersByTime(1_000);
  expect(Buffer.from(await metrics.text()).toString()).toContain("\nreadings 2\n");
});
