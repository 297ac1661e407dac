/** Tests of the simulator for given seeds. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type Scenario, scenarioOf } from "./cluster.ts";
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

/** Tests the minimized scenarios in this folder. Each failed once, and is named for its bug. */
export function testRegressions(folder: string): void {
  const path = join(import.meta.dirname, folder);
  test.each(globSync("*.json", { cwd: path }))("%s does not fail any more", async (name) => {
    const scenario = JSON.parse(readFileSync(join(path, name), "utf8")) as Scenario;
    const run = await runScenario(scenario, { trace: false });
    expect(run.kind === "failure" ? run.error : "").toBe("");
  });
}
