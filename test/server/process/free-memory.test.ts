/** When a node collects garbage to stay within its memory. */
import { expect, test } from "vitest";
import { freeMemory } from "../../../src/server/process/free-memory.ts";

const MIB = 1024 * 1024;

/** A process with the default allowance for garbage. All sizes are in MiB. */
function processOf(limit: number, live: number) {
  const seen = { allocated: live, peak: live, collections: 0 };
  const free = freeMemory((4 + limit / 16) * MIB, {
    allocatedBytes: () => seen.allocated * MIB,
    freeBytes: () => (limit - seen.allocated) * MIB,
    collectGarbage() {
      seen.allocated = live;
      seen.collections += 1;
    },
  });
  const work = (steps: number, garbage: number) => {
    for (let step = 0; step < steps; step++) {
      seen.allocated += garbage;
      seen.peak = Math.max(seen.peak, seen.allocated);
      free.check();
    }
    return seen;
  };
  return { free, work };
}

test.for([1, 7, 30, 60])("garbage in steps of %i MiB never fills the memory", (garbage) => {
  for (let limit = 256; limit < 100_000; limit = Math.ceil(limit * 1.1)) {
    expect(processOf(limit, limit * 0.6).work(limit, garbage).peak).toBeLessThan(limit);
  }
});

test("a node with free memory leaves collections to V8", () => {
  expect(processOf(4_096, 1_000).work(1_000, 1).collections).toBe(0);
});

test("a nearly full node collects only when there may be enough garbage", () => {
  expect(processOf(256, 240).work(100, 1)).toMatchObject({ collections: 10, peak: 250 });
});

test("garbage counts as free for a large result, but the allowance for it does not", () => {
  const { free, work } = processOf(256, 100);
  work(50, 1);
  expect([free.has(136 * MIB), free.has(137 * MIB)]).toEqual([true, false]);
});

test("the checks of a large read do not postpone collections", () => {
  const { free, work } = processOf(256, 150);
  for (let slice = 0; slice < 100; slice++) {
    work(1, 1);
    free.has(0);
  }
  expect(work(0, 0)).toEqual(processOf(256, 150).work(100, 1));
});
