/** The script of crashes.ts. Its first half already has every kind of step. */
import { expect, test } from "vitest";
import { sized } from "../sized.ts";
import { crashEverywhere } from "./crashes.ts";

test("every crash, at every step, in every state of the disk", () => {
  const isWhole = sized(false, true);
  const { writes, points, states, unfinished } = crashEverywhere(isWhole ? Infinity : 5);
  expect(points).toBeGreaterThan(isWhole ? 100 : 40);
  expect(states).toBeGreaterThan(isWhole ? 4_000 : 800);
  if (!isWhole) return;
  expect(unfinished).toEqual([]);
  expect(writes).toBeGreaterThanOrEqual(50);
});
