/** Numbered steps in messages. */
import { expect, test } from "vitest";
import { numberedSteps, stepsOnLines } from "../../src/lib/text.ts";

test("each step gets its own line, and a name with a number stays as it is", () => {
  const advice = `It failed. ${numberedSteps(["Stop it", "Start it"])}`;
  expect(stepsOnLines(advice)).toBe("It failed\n  1. Stop it\n  2. Start it");
  const other = 'there is no key "Acme Inc. (1) copy"';
  expect(stepsOnLines(other)).toBe(other);
});
