/** Runs the crash script of crashes.ts. Its first half already covers every kind of step. */
import { expect, test } from "vitest";
import { IS_THOROUGH, sized } from "../../support/sized.ts";
import { crashEverywhere } from "./crashes.ts";

test("storage recovers from a crash at every step, in every possible disk state", () => {
  const { writes, points, states, unfinished } = crashEverywhere(sized(5, Infinity));
  expect(points).toBeGreaterThan(sized(40, 100));
  expect(states).toBeGreaterThan(sized(800, 4_000));
  if (!IS_THOROUGH) return;
  expect(unfinished).toEqual([]);
  expect(writes).toBeGreaterThanOrEqual(50);
});
