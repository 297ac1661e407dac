/** The simulator with more seeds. `make sim` tries new ones. */
import { expect, test } from "vitest";
import { expectRepeatable, testRegressions, testSeeds } from "./seeds.ts";

testSeeds([3, ...Array.from({ length: 16 }, (_, at) => 5 + at)]);
testRegressions("regressions/long");

test("each seed has its own history, which is the same every time", async () => {
  const hashes = new Set();
  for (const seed of ["2", "17", "a seed can be any text"])
    hashes.add(await expectRepeatable(seed));
  expect(hashes.size).toBe(3);
});
