/** Numbers, sizes and times in the output of commands. */
import { expect, test } from "vitest";
import { pluralize, formatSize, formatDuration } from "../../src/cli/output/units.ts";

test("sizes are formatted in B, kB or MB, and never round to zero", () => {
  const sizes = [1, 8_097, 99_999, 100_000, 1_230_000, 150_400_000];
  expect(sizes.map(formatSize)).toEqual(["1 B", "9 kB", "100 kB", "0.1 MB", "1.2 MB", "150 MB"]);
});

test("nouns are plural unless the count is 1", () => {
  expect([0, 1, 2].map((count) => pluralize(count, "key"))).toEqual(["0 keys", "1 key", "2 keys"]);
  expect(pluralize(2, "watch", "watches")).toBe("2 watches");
});

test("durations are formatted in their largest unit", () => {
  expect([26, 4_973, 316_900, 3_600_000].map(formatDuration)).toEqual([
    "26 ms",
    "4 s",
    "5 min",
    "1 h",
  ]);
});
