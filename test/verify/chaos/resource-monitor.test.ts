/** The memory check distinguishes a leak from a filling history and from process restarts. */
import { expect, test } from "vitest";
import { growth, type Sample } from "./resource-monitor.ts";

const SECONDS = 3_600;

/** Samples of a node that is killed every minute, and gains 20 MiB as it warms up. */
function samples(count: number, more: (second: number) => number): readonly Sample[] {
  return Array.from({ length: count }, (_, second) => {
    return { atMs: second * 1_000, rssMb: 180 + Math.min(20, second % 60) + more(second) };
  });
}

test("memory growth in the first five minutes is not reported as a leak", () => {
  const full = samples(SECONDS, (second) => Math.min(second, 300) / 3);
  expect(growth(full)).toEqual({ fromMb: 300, toMb: 300, isConclusive: true });
});

test("steady memory growth is reported as a leak", () => {
  const leaking = samples(SECONDS, (second) => second / 60);
  const { fromMb, toMb } = growth(leaking);
  expect(toMb - fromMb).toBeGreaterThan(45);
});

test("the memory leak check is inconclusive for a short run", () => {
  expect(growth(samples(300, (second) => second))).toMatchObject({ isConclusive: false });
  expect(growth([])).toEqual({ fromMb: 0, toMb: 0, isConclusive: false });
});
