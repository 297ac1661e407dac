/** The transient collections behave like Map and Set. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { TransientMap, TransientSet } from "../../src/lib/transient-map.ts";

const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(20)), { minLength: 300, maxLength: 600 });

test("a transient map has the same entries and order as a Map", async () => {
  await fc.assert(
    fc.property(steps, (all) => {
      const map = new TransientMap();
      const model = new Map();
      all.forEach(([isDelete, key], at) => {
        if (at === 100) for (const each of [map, model]) each.clear();
        if (isDelete) return expect(map.delete(key)).toBe(model.delete(key));
        map.set(key, at);
        model.set(key, at);
      });
      expect([...map]).toEqual([...model]);
      expect([map.size, map.has(0), map.get(0)]).toEqual([model.size, model.has(0), model.get(0)]);
    }),
    { numRuns: 20 },
  );
});

test("iteration reflects items that are added or deleted while it runs", () => {
  const visit = (set) => {
    const seen = [];
    set.add(0);
    for (const item of set) {
      seen.push(item);
      set.delete(item);
      if (item >= 1_000) continue;
      set.add(item + 1);
      set.add(item + 2);
      set.delete(item + 1);
    }
    return seen;
  };
  expect(visit(new TransientSet())).toEqual(visit(new Set()));
});
