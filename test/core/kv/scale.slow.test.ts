/**
 * The work of one store step does not grow with the amount of data. `make bench` times the same
 * steps.
 */
import { expect, test } from "vitest";
import { workOf } from "../../support/work-done.ts";
import { manyKeys, manyKeysOnOneLease, manyLeases, type Meter } from "./large-stores.ts";

/** Enough to fill a chunk of a snapshot and a batch of leases. */
const SMALL = 2_500;
const LARGE = 4 * SMALL;
/**
 * The tolerance for short steps whose work varies. It is far below one code block per added item.
 */
const SLACK = 2_000;

/** The most work in one step, for each kind. Counting is slow, so frequent kinds are sampled. */
function largestSteps(run: typeof manyKeys, count: number): Map<string, number> {
  const largest = new Map<string, number>();
  const seen = new Map<string, number>();
  run(count, (kind, step) => {
    const at = seen.get(kind) ?? 0;
    seen.set(kind, at + 1);
    if (at > 2 && !Number.isInteger(Math.log2(at) / 2)) return step();
    largest.set(kind, Math.max(largest.get(kind) ?? 0, workOf(step)));
  });
  return largest;
}

test.each([
  ["keys", manyKeys],
  ["keys on one lease", manyKeysOnOneLease],
  ["leases", (count: number, meter: Meter) => manyLeases(count, meter, 1_000)],
])("with four times as many %s, the work of each step less than doubles", (_, run) => {
  const small = largestSteps(run, SMALL);
  for (const [kind, work] of largestSteps(run, LARGE)) {
    expect(work, kind).toBeLessThan(2 * (small.get(kind) ?? 0) + SLACK);
  }
});
