/** An idle node collects the garbage of a compaction or a burst, once. */
import { constants, PerformanceObserver } from "node:perf_hooks";
import { expect, test } from "vitest";
import {
  IDLE_CHECKS,
  IdleCollector,
  LIGHT_LOAD_CHECKS,
  SHRINK_CHECKS,
  START_CHECKS,
} from "../../../src/server/process/idle-collector.ts";
import { startCollection } from "../../../src/server/process/garbage-collection.ts";
import { eventually } from "../../support/until.ts";

const MIB = 1024 * 1024;

function startingNodeWith(dataBytes: number) {
  const node = { activeMs: 0, allocatedBytes: 0, dataBytes, operations: 0, collections: [] };
  const collector = new IdleCollector({
    activeMs: () => node.activeMs,
    allocatedBytes: () => node.allocatedBytes,
    dataBytes: () => node.dataBytes,
    operations: () => node.operations,
    collect: (options) => node.collections.push(options),
  });
  /** Returns the number of collections so far. */
  const run = (checks: number, { activeMs = 0, allocated = 0, operations = 0 } = {}) => {
    for (let check = 0; check < checks; check++) {
      node.activeMs += activeMs;
      node.allocatedBytes += allocated;
      node.operations += operations;
      collector.step();
    }
    return node.collections.length;
  };
  return { node, run };
}

/** A node that has left its start behind, without a collection. */
function nodeWith(dataBytes: number) {
  const started = startingNodeWith(dataBytes);
  started.run(START_CHECKS, { operations: 1 });
  return started;
}

test("a small node shrinks its heap once, in the first quiet second of its start", () => {
  const { node, run } = startingNodeWith(MIB);
  expect(run(1, { activeMs: 900, allocated: 10 * MIB })).toBe(0);
  expect(run(1, { activeMs: 20, operations: 20 })).toBe(0);
  expect(run(1)).toBe(1);
  run(1_000);
  expect(node.collections).toEqual([{ shrinksHeap: true }]);
});

test("the shrink at the start frees the garbage of loading, so no other collection follows", () => {
  const { node, run } = startingNodeWith(MIB);
  run(1, { activeMs: 900, allocated: 40 * MIB });
  run(1_000);
  expect(node.collections).toEqual([{ shrinksHeap: true }]);
});

test("a node that serves requests throughout its start keeps its optimized code", () => {
  const { run } = startingNodeWith(MIB);
  run(START_CHECKS, { activeMs: 20, operations: 20 });
  expect(run(1_000)).toBe(0);
});

test("a node with a large heap does not shrink it at the start", () => {
  const { node, run } = startingNodeWith(200 * MIB);
  node.allocatedBytes = 250 * MIB;
  expect(run(1_000)).toBe(0);
});

test("a compaction triggers one garbage collection once the node is idle", () => {
  const { node, run } = nodeWith(200 * MIB);
  node.dataBytes = 100 * MIB;
  expect(run(100, { activeMs: 900 })).toBe(0);
  expect(run(IDLE_CHECKS - 1)).toBe(0);
  expect(run(1)).toBe(1);
  expect(run(SHRINK_CHECKS - 1)).toBe(1);
});

test("a burst of requests is followed by one collection, and later the heap shrinks", () => {
  const { node, run } = nodeWith(200 * MIB);
  expect(run(10, { activeMs: 900, allocated: 10 * MIB })).toBe(0);
  run(IDLE_CHECKS + SHRINK_CHECKS - 1);
  expect(node.collections).toEqual([{ shrinksHeap: false }]);
  run(1_000);
  expect(node.collections).toEqual([{ shrinksHeap: false }, { shrinksHeap: true }]);
});

test("the heap shrinks only after the last client has become quiet", () => {
  const { node, run } = nodeWith(200 * MIB);
  run(10, { activeMs: 900, allocated: 10 * MIB });
  expect(run(IDLE_CHECKS)).toBe(1);
  expect(run(2 * SHRINK_CHECKS, { activeMs: 20, operations: 20 })).toBe(1);
  expect(run(SHRINK_CHECKS - 1)).toBe(1);
  run(1);
  expect(node.collections.at(-1)).toEqual({ shrinksHeap: true });
});

test("under light load, a node frees garbage, and shrinks its heap once idle", () => {
  const { node, run } = nodeWith(200 * MIB);
  node.dataBytes = 100 * MIB;
  expect(run(LIGHT_LOAD_CHECKS - 1, { operations: 1 })).toBe(0);
  run(1_000, { operations: 1 });
  expect(node.collections).toEqual([{ shrinksHeap: false }]);
  run(1_000);
  expect(node.collections).toEqual([{ shrinksHeap: false }, { shrinksHeap: true }]);
});

test("light load and a small delete from a large store trigger no garbage collection", () => {
  const { node, run } = nodeWith(4_000 * MIB);
  node.dataBytes -= 50 * MIB;
  expect(run(1_000, { activeMs: 20, allocated: 2 * MIB })).toBe(0);
});

test.each([true, false])(
  "a collection finishes without further allocation (shrinks: %s)",
  async (shrinksHeap) => {
    const kinds: number[] = [];
    const observer = new PerformanceObserver((list) => {
      kinds.push(...list.getEntries().map(({ detail }) => detail.kind));
    });
    observer.observe({ entryTypes: ["gc"] });
    try {
      startCollection({ shrinksHeap });
      await eventually(() => expect(kinds).toContain(constants.NODE_PERFORMANCE_GC_MAJOR));
    } finally {
      observer.disconnect();
    }
  },
);
