/** A few seeds of the archive's simulation. `make sim-archive` runs many. */
import { expect, test } from "vitest";
import { sized } from "../../support/sized.ts";
import { ArchiveRun } from "./archive-run.ts";

const SEEDS = Array.from({ length: sized(3, 30) }, (_, at) => String(at + 1));

test.for(SEEDS)("restores are complete, and the archive heals (seed %s)", async (seed) => {
  const run = new ArchiveRun(seed);
  await run.run();
  expect(run.sometimes.counts.get("a restore was exact")).toBeGreaterThan(0);
});

test.for(SEEDS)("bursts leave no gap (seed %s)", async (seed) => {
  await expect(new ArchiveRun(seed).runBursts()).resolves.toBeUndefined();
});

test("a seed always produces the same run", async () => {
  const runs = [new ArchiveRun("1"), new ArchiveRun("1")];
  for (const run of runs) await run.run();
  expect(runs[0].lines).toEqual(runs[1].lines);
});
