/**
 * Simulates the log archive, and lists the seeds that fail: `make sim-archive SEEDS=500 JOBS=2`.
 * A single seed, as with `FROM=17 SEEDS=1`, also prints what led to its failure.
 */
import { on } from "node:events";
import { parseArgs } from "node:util";
import { Worker } from "node:worker_threads";
import { newArchiveCounter } from "./archive-rare-states.ts";
import type { SeedReport } from "./archive-thread.ts";

/** A run with at least this many seeds must reach every rare state. */
const LONG_SEEDS = 100;

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "500" },
    from: { type: "string", default: "1" },
    jobs: { type: "string", default: "1" },
  },
});
const seeds = Array.from({ length: Number(values.seeds) }, (_, at) => Number(values.from) + at);
const sometimes = newArchiveCounter();
const failed: number[] = [];

function record({ seed, rare, failures }: SeedReport): void {
  sometimes.add(rare);
  if (failures.length > 0) failed.push(seed);
  for (const { error, lines } of failures) {
    if (seeds.length === 1) console.log(`${lines.join("\n")}\n\n${error.stack}`);
    console.log(`seed ${seed} failed: ${error.message}`);
  }
}

/** An exception in a node's background work ends the thread, so a new one runs the other seeds. */
async function runShare(remaining: number[]): Promise<void> {
  while (remaining.length > 0) {
    const worker = new Worker(new URL("./archive-thread.ts", import.meta.url), {
      workerData: remaining,
    });
    try {
      for await (const [report] of on(worker, "message", { close: ["exit"] })) {
        remaining.shift();
        record(report);
      }
      if (remaining.length > 0) throw new Error("the run has stalled");
    } catch (error) {
      record({ seed: remaining.shift(), rare: [], failures: [{ error, lines: [] }] });
    }
  }
}

const shares = Map.groupBy(seeds, (seed) => seed % Number(values.jobs));
await Promise.all([...shares.values()].map(runShare));
const { counts, missing } = sometimes;
const result = { seeds: seeds.length, sometimes: Object.fromEntries(counts), missing };
console.log(JSON.stringify({ ...result, failed: failed.sort((one, other) => one - other) }));
const isComplete = missing.length === 0 || seeds.length < LONG_SEEDS;
if (failed.length > 0 || !isComplete) process.exitCode = 1;
