/**
 * The revision-based check scales almost linearly, so it can handle the history of a long chaos
 * run.
 */
import { expect, test } from "vitest";
import { workOf } from "../../support/work-done.ts";
import { longHistory } from "./long-history.ts";
import { checkWitness } from "./witness.ts";

function workFor(operations: number): number {
  const history = longHistory(operations);
  return workOf(() => expect(checkWitness(history)).toBeNull());
}

test("checking four times as many operations takes less than six times the work", () => {
  expect(workFor(8_000)).toBeLessThan(6 * workFor(2_000));
});
