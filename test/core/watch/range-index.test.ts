/** The interval tree finds the same ranges as a linear scan, with less work. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { RangeIndex } from "../../../src/core/watch/range-index.ts";
import { key } from "../kv/fixtures.ts";
import { workOf } from "../../support/work-done.ts";

const someKey = fc.string({ unit: fc.constantFrom("a", "b", "\xff"), maxLength: 3 }).map(key);
const span = fc.record({ start: someKey, end: fc.option(someKey) });

test("the index finds all overlapping ranges while ranges are added and deleted", async () => {
  const steps = fc.array(fc.tuple(fc.oneof(span, span, fc.nat()), someKey, someKey), {
    size: "medium",
  });
  await fc.assert(
    fc.property(steps, (all) => {
      const index = new RangeIndex();
      const entries = [];
      for (const [step, ...keys] of all) {
        if (typeof step !== "number") entries.push(index.add(step, step));
        else for (const each of entries.splice(step % entries.length, 1)) index.delete(each);
        const [first, last] = keys.toSorted();
        const found = new Set();
        index.visit(first, last, (each) => found.add(each));
        const wanted = entries
          .map(({ value }) => value)
          .filter(({ start, end }) => start <= last && (end === null || end > first));
        expect(found.size === wanted.length && wanted.every((each) => found.has(each))).toBe(true);
      }
    }),
  );
});

test("lookups stay cheap after ranges are inserted in sorted order", () => {
  const index = new RangeIndex();
  for (let at = 10_000; at < 20_000; at++)
    index.add({ start: key(`${at}`), end: key(`${at}~`) }, at);
  const found = [];
  const work = workOf(() => index.visit(key("15000"), key("15000"), (at) => found.push(at)));
  expect(found).toEqual([15_000]);
  expect(work).toBeLessThan(300);
});
