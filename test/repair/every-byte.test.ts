/**
 * One bit of any byte on one node's disk flips while the node is down: with the others' help it
 * must come back whole, whatever that byte was, and nothing may be lost or read wrongly (W2, W10,
 * S8).
 */
import { describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { sized } from "../support/sized.ts";
import { flippedBitsHeal, heals, whole } from "./healing.ts";

test("there are some segments and two snapshots to be damaged", () => {
  const count = (pattern: RegExp) => [...whole.keys()].filter((name) => pattern.test(name)).length;
  expect(count(/^wal-/)).toBeGreaterThan(1);
  expect(count(/^snapshot-/)).toBe(2);
  expect(count(/^identity/)).toBe(1);
});

/** `REPAIR_BYTES=Infinity` tries every byte. */
const BYTES = Number(process.env["REPAIR_BYTES"] ?? sized(60, 2_200));

test(`a flipped bit in any of ${BYTES} bytes heals`, { timeout: 3_600_000 }, () => {
  const total = [...whole.values()].reduce((sum, { length }) => sum + length, 0);
  expect(flippedBitsHeal(BYTES)).toBe(Math.min(BYTES, total));
});

describe("what is cut off, lost or exchanged heals", () => {
  const names = [...whole.keys()].filter((name) => name !== "identity.json");

  test.each(names)("%s is gone", (name) => {
    const rest = new Map(whole);
    rest.delete(name);
    heals(`gone/${name}`, rest);
  });

  test.each([...whole.keys()])("%s is cut off, anywhere", (name) => {
    const bytes = must(whole.get(name) ?? null, "a file");
    for (let length = 0; length < bytes.length; length += 307) {
      // A last append that is missing entirely cannot be noticed: it is as if it never was.
      heals(`cut/${name}/${length}`, new Map([...whole, [name, bytes.slice(0, length)]]));
    }
  });

  test("the whole log is gone, and all snapshots are gone", () => {
    for (const pattern of [/^wal-/, /^snapshot-/]) {
      heals(String(pattern), new Map([...whole].filter(([name]) => !pattern.test(name))));
    }
  });
});
