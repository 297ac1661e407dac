/** Histograms and meters: totals since startup, and rates over the last seconds. */
import { describe, expect, test } from "vitest";
import { Histogram } from "../../src/lib/histogram.ts";
import { Meter } from "../../src/lib/sliding-window.ts";

describe("durations in a histogram", () => {
  test("are counted in cumulative buckets with inclusive bounds", () => {
    const histogram = new Histogram(1);
    for (const ms of [0, 0.5, 1, 1.001, 2, 3, 4, 4.1, 1e12]) histogram.observe(0, ms);
    const buckets = histogram.cumulative(4);
    expect(buckets).toEqual([
      { boundMs: 1, count: 3 },
      { boundMs: 2, count: 5 },
      { boundMs: 4, count: 7 },
      { boundMs: 8, count: 8 },
    ]);
    expect(histogram.count).toBe(9);
    expect(histogram.sumMs).toBeCloseTo(1e12 + 15.601, 2);
  });

  test.each([0.02, 0.3, 1, 3.1, 77, 5_000])(
    "of %d ms yield a p99 estimate that is accurate to 25 percent",
    (ms) => {
      const histogram = new Histogram(1);
      for (let count = 0; count < 100; count++) histogram.observe(500, ms);
      histogram.observe(500, 60_000);
      const { p99Ms } = histogram.recent(1_500);
      expect(p99Ms).toBeGreaterThanOrEqual(ms);
      expect(p99Ms).toBeLessThanOrEqual(1.25 * ms + 1 / 64);
    },
  );

  test("drop out of the sliding window without a timer", () => {
    const histogram = new Histogram(1);
    expect(histogram.recent(0)).toEqual({ perSecond: 0, p99Ms: null });
    for (let at = 0; at < 60_000; at += 10) histogram.observe(at, 1);
    expect(histogram.recent(60_000).perSecond).toBeCloseTo(100);
    expect(histogram.recent(62_000).perSecond).toBeCloseTo(100 / 3);
    expect(histogram.recent(64_000)).toEqual({ perSecond: 0, p99Ms: null });
    expect(histogram.count).toBe(6_000);
  });
});

test("a meter reports a recent rate and a total", () => {
  const meter = new Meter();
  meter.add(100, 30);
  meter.add(1_900, 60);
  expect(meter.perSecond(1_950)).toBeCloseTo(10);
  expect(meter.perSecond(2_000)).toBeCloseTo(30);
  expect(meter.total).toBe(90);
});
