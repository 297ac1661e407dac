/** The whole script of crashes.ts. */
import { expect, test } from "vitest";
import { crashEverywhere } from "./crashes.ts";

test("every crash, at every step, in every state of the disk", () => {
  const { writes, points, states, unfinished } = crashEverywhere();
  expect(unfinished).toEqual([]);
  expect(writes).toBeGreaterThanOrEqual(50);
  expect(points).toBeGreaterThan(100);
  expect(states).toBeGreaterThan(4000);
});
