/** The fair division of a limited resource among clients. */
import { expect, test } from "vitest";
import { FairShares } from "../../src/lib/fair-shares.ts";

/** Takes one unit at a time until refused, and returns the count. */
function takeAll(shares: FairShares, who: string): number {
  let count = 0;
  for (; shares.hasRoom(who); count++) shares.take(who);
  return count;
}

test.each([
  [3, 2],
  [11, 10],
  [12_288, 11_170],
])("with %i units in total, one client gets at most %i, leaving some for others", (max, most) => {
  const shares = new FairShares(max);
  expect(takeAll(shares, "greedy")).toBe(most);
  expect(shares.hasRoom("other")).toBe(true);
  expect(takeAll(shares, "other")).toBeGreaterThan(0);
  expect(shares.taken).toBeLessThanOrEqual(max);
});

test("released units are available to other clients", () => {
  const shares = new FairShares(10);
  shares.take("a", 9);
  expect(shares.hasRoom("b", 2)).toBe(false);
  shares.release("a", 1);
  expect(shares.hasRoom("b", 2)).toBe(true);
  shares.release("a", 8);
  expect(shares.taken).toBe(0);
});
