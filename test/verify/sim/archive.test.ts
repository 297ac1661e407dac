/** A few seeds of the archive's simulation. `make sim-archive` runs many. */
import { expect, test } from "vitest";
import { sized } from "../../support/sized.ts";
import { ArchiveRun } from "./archive-run.ts";

/**
 * A leader wrote before it had applied the format. Two misdated backups lost their labels. A clock
 * was wrong twice in a row. The record of a rollback was lost. A part was truncated after its
 * predecessor was pruned. A backup without a label seemed older than it was.
 */
const REGRESSIONS = ["31", "62", "81", "306", "113", "181", "223"];
const SEEDS = [...Array.from({ length: sized(2, 30) }, (_, at) => String(at + 1)), ...REGRESSIONS];

test.for(SEEDS)("restores are exact or refused, and the archive heals (seed %s)", async (seed) => {
  expect((await new ArchiveRun(seed).run()).exact).toBeGreaterThan(0);
});

test("a seed always produces the same run", async () => {
  const runs = [new ArchiveRun("1"), new ArchiveRun("1")];
  for (const run of runs) await run.run();
  expect(runs[0].lines).toEqual(runs[1].lines);
});
