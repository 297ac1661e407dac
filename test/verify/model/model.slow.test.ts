/** A short exploration, so that a change of the Raft core cannot break the checker unnoticed. */
import { expect, test } from "vitest";
import { Explorer } from "./explorer.ts";
import { scenarios } from "./scenarios.ts";

test.each(scenarios)("the first states of the scenario with $name are safe", ({ options }) => {
  const found = new Explorer(options).run({ states: 1_000 });
  expect(found.violation).toBeNull();
  expect(found.states).toBeGreaterThanOrEqual(1_000);
});
