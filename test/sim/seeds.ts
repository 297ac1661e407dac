/** Tests of the simulator for given seeds. */
import { expect, test } from "vitest";
import { scenarioOf } from "./cluster.ts";
import { runScenario, traceHash } from "./run.ts";

export function testSeeds(seeds: readonly number[]): void {
  test.each(seeds)("seed %i: no acknowledged write is lost, no read is stale", async (seed) => {
    const run = await runScenario(scenarioOf(String(seed)), { trace: false });
    if (run.kind === "failure") throw new Error([run.error, ...run.lines].join("\n"));
    expect(run.result.answered).toBeGreaterThan(0);
  });
}

/** Returns the hash of the history. */
export async function expectRepeatable(seed: string): Promise<unknown> {
  const hash = await traceHash(scenarioOf(seed));
  expect(await traceHash(scenarioOf(seed))).toBe(hash);
  return hash;
}
