/**
 * Nodes with default settings stay within the memory limit of their containers.
 *
 * Three nodes are rewritten at their quota, with stalled watches, large reads, a paused follower, a
 * restart and a rebuild.
 */
import { describe, expect, onTestFinished, test } from "vitest";
import { PROGRAM } from "../support/node-process.ts";
import { engineMissing } from "./engine.ts";
import { LimitedCluster, NODES } from "./limited-cluster.ts";
import { MemoryLoads, memorySteps } from "./memory-loads.ts";

async function start(mib: number, valueBytes: number) {
  const cluster = await LimitedCluster.create({ mib, program: PROGRAM });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  for (const node of NODES) await cluster.start(node);
  await cluster.ready();
  const loads = new MemoryLoads(cluster, valueBytes, (await cluster.status()).quotaBytes);
  onTestFinished(() => loads[Symbol.dispose]());
  return { cluster, loads };
}

describe.skipIf(engineMissing !== null)(engineMissing ?? "no node is killed", () => {
  test.for([
    [256, 100],
    [256, 10_000],
    [256, 1_000_000],
    [128, 100_000],
  ] as const)("in %i MiB, at the quota, with values of %i bytes", async ([mib, valueBytes]) => {
    const { cluster, loads } = await start(mib, valueBytes);
    expect((await cluster.log(0)).includes("the minimum is 256 MiB")).toBe(mib < 256);
    for (const step of Object.values(memorySteps(cluster, loads))) {
      await step();
      await cluster.ready();
    }
  });

  test("in 256 MiB, by the largest requests or by hundreds of uploads", async () => {
    const { cluster, loads } = await start(256, 1_000_000);
    await loads.write(1);
    await loads.flood(12, 8);
    await loads.flood(300, 1);
    await expect(cluster.ready()).resolves.toBeUndefined();
  });
});
