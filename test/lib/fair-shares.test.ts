/** Who may have how much of what all clients need. */
import { expect, test } from "vitest";
import { FairShares } from "../../src/lib/fair-shares.ts";

/** Takes one at a time, for as long as it may. Returns how many that were. */
function takeAll(shares: FairShares, who: string): number {
  let count = 0;
  for (; shares.hasRoom(who); count++) shares.take(who);
  return count;
}

test.each([
  [3, 2],
  [11, 10],
  [12_288, 11_170],
])("of %i, one alone has %i, and another finds the rest", (max, most) => {
  const shares = new FairShares(max);
  expect(takeAll(shares, "greedy")).toBe(most);
  expect(shares.hasRoom("other")).toBe(true);
  expect(takeAll(shares, "other")).toBeGreaterThan(0);
  expect(shares.taken).toBeLessThanOrEqual(max);
});

test("what is given back is there for others", () => {
  const shares = new FairShares(10);
  shares.take("a", 9);
  expect(shares.hasRoom("b", 2)).toBe(false);
  shares.release("a", 1);
  expect(shares.hasRoom("b", 2)).toBe(true);
  shares.release("a", 8);
  expect(shares.taken).toBe(0);
});
