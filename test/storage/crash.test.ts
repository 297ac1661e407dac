/** The first half of the script of crashes.ts, which has every kind of step. */
import { expect, test } from "vitest";
import { crashEverywhere } from "./crashes.ts";

test("every crash, at every step, in every state of the disk", () => {
  const { points, states } = crashEverywhere(5);
  expect(points).toBeGreaterThan(40);
  expect(states).toBeGreaterThan(800);
});
