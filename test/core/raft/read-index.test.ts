/** Read rounds (invariant I13): a round confirms only the reads that arrived before it, once. */
import { expect, test } from "vitest";
import { ReadQueue } from "../../../src/core/raft/read-index.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex } from "../../../src/core/raft/types.ts";

const NOW = 5 as Millis;

test("a ReadIndex round confirms only earlier reads, at the commit index of its start", () => {
  const queue = new ReadQueue();
  queue.add(1, false);
  queue.add(2, false);
  queue.startRound(NOW, asIndex(7));
  queue.add(3, false);
  expect([queue.hasRound, queue.hasWaiting]).toEqual([true, true]);
  expect(queue.confirm(0).reads).toEqual([]);
  expect(queue.confirm(1).reads).toEqual([
    { token: 1, index: 7, byLease: false },
    { token: 2, index: 7, byLease: false },
  ]);
  expect(queue.confirm(1).reads).toEqual([]);
  expect(queue.hasWaiting).toBe(true);
});

test("a later ReadIndex round also confirms earlier rounds, each at its own index", () => {
  const queue = new ReadQueue();
  queue.add(1, false);
  queue.startRound(NOW, asIndex(7));
  queue.add(2, false);
  queue.startRound(NOW, asIndex(9));
  expect(queue.confirm(2).reads).toEqual([
    { token: 1, index: 7, byLease: false },
    { token: 2, index: 9, byLease: false },
  ]);
});

test("abandoned reads are reported once, and their round numbers are not reused", () => {
  const queue = new ReadQueue();
  queue.add(1, false);
  queue.startRound(NOW, asIndex(7));
  queue.add(2, false);
  expect(queue.abandon()).toEqual([1, 2]);
  expect(queue.abandon()).toEqual([]);
  expect([queue.hasRound, queue.hasWaiting]).toEqual([false, false]);
  queue.add(3, false);
  queue.startRound(NOW, asIndex(8));
  expect(queue.confirm(1).reads).toEqual([]);
  expect(queue.confirm(2).reads).toEqual([{ token: 3, index: 8, byLease: false }]);
});
