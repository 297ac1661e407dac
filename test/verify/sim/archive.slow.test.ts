/** A few seeds of the archive's simulation. `make sim-archive` runs many. */
import { expect, test } from "vitest";
import { sized } from "../../support/sized.ts";
import { ArchiveRun } from "./archive-run.ts";

/**
 * A peer filled a gap that was a rollback. A replay skipped the parts that followed a rollback. A
 * slow listing from before a stop made the node see a gap. A rollback lost its only label. So
 * did a backup that was dated before all others.
 */
const REGRESSIONS = ["31", "55", "240", "220", "468"];
const SEEDS = [...Array.from({ length: sized(2, 30) }, (_, at) => String(at + 1)), ...REGRESSIONS];

test.for(SEEDS)("restores are complete, and the archive heals (seed %s)", async (seed) => {
  expect((await new ArchiveRun(seed).run()).exact).toBeGreaterThan(0);
});

test.for(SEEDS.slice(0, sized(3, 30)))("bursts leave no gap (seed %s)", async (seed) => {
  await expect(new ArchiveRun(seed).runBursts()).resolves.toBeUndefined();
});

test("a seed always produces the same run", async () => {
  const runs = [new ArchiveRun("1"), new ArchiveRun("1")];
  for (const run of runs) await run.run();
  expect(runs[0].lines).toEqual(runs[1].lines);
});
