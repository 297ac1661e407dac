/**
 * Flips one bit of any byte on a stopped node's disk. The node must fully recover from its peers,
 * without losing data or serving a wrong read.
 */
import { describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { sized } from "../../support/sized.ts";
import { testBitFlips, expectRecovery, intactFiles } from "./healing.ts";

test("the fixture has several segments, two snapshots and an identity file", () => {
  const count = (pattern: RegExp) =>
    [...intactFiles.keys()].filter((name) => pattern.test(name)).length;
  expect(count(/^wal-/)).toBeGreaterThan(1);
  expect(count(/^snapshot-/)).toBe(2);
  expect(count(/^identity/)).toBe(1);
});

/** `REPAIR_BYTES=Infinity` tries every byte. */
const BYTES = Number(process.env["REPAIR_BYTES"] ?? sized(60, 2_200));

test(`a node recovers from a flipped bit in any of ${BYTES} bytes`, { timeout: 3_600_000 }, () => {
  const total = [...intactFiles.values()].reduce((sum, { length }) => sum + length, 0);
  expect(testBitFlips(BYTES)).toBe(Math.min(BYTES, total));
});

describe("a node recovers from missing or truncated files", () => {
  const names = [...intactFiles.keys()].filter((name) => name !== "identity.json");

  test.each(names)("%s is missing", (name) => {
    const rest = new Map(intactFiles);
    rest.delete(name);
    expectRecovery(`gone/${name}`, rest);
  });

  test.each([...intactFiles.keys()])("%s is truncated at various lengths", (name) => {
    const bytes = must(intactFiles.get(name) ?? null, "a file");
    for (let length = 0; length < bytes.length; length += 307) {
      // A last append that is entirely missing is undetectable: it looks like it never happened.
      expectRecovery(
        `cut/${name}/${length}`,
        new Map([...intactFiles, [name, bytes.slice(0, length)]]),
      );
    }
  });

  test("all segments, or all snapshots, are missing", () => {
    for (const pattern of [/^wal-/, /^snapshot-/]) {
      expectRecovery(
        String(pattern),
        new Map([...intactFiles].filter(([name]) => !pattern.test(name))),
      );
    }
  });
});
