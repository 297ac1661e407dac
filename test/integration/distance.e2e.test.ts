/** Nodes that are far from each other. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { put } from "./client.ts";
import { Cluster } from "./cluster.ts";

const ONE_WAY_MS = 50;
const WRITES = 20;

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start({ partitionable: true, settings: { "election-ms": 2_000 } });
});
afterEach(() => cluster[Symbol.asyncDispose]());

test("a write takes one round trip between distant nodes", async () => {
  const leader = await cluster.leader();
  for (const { proxy } of cluster.members) {
    proxy?.slowDown({ minMs: ONE_WAY_MS, maxMs: ONE_WAY_MS });
  }
  const times: number[] = [];
  for (let i = 0; i < WRITES; i++) {
    const startedAt = performance.now();
    await put(leader, `key-${i}`, "v");
    times.push(performance.now() - startedAt);
  }
  // On a busy machine most take longer, but none could take less than two round trips.
  const shortest = Math.min(...times);
  expect(shortest).toBeGreaterThanOrEqual(2 * ONE_WAY_MS - 5);
  expect(shortest).toBeLessThan(3.5 * ONE_WAY_MS);
});
