/** Simulates the log archive: `make sim-archive SEEDS=500`, or one seed with `FROM=17 SEEDS=1`. */
import { parseArgs } from "node:util";
import { ArchiveRun } from "./archive-run.ts";

const { values } = parseArgs({
  options: { seeds: { type: "string", default: "500" }, from: { type: "string", default: "1" } },
});
const totals = { seeds: 0, exact: 0, refused: 0, restores: 0, rollbacks: 0, stops: 0, forks: 0 };
for (; totals.seeds < Number(values.seeds); totals.seeds++) {
  const seed = String(Number(values.from) + totals.seeds);
  let run = new ArchiveRun(seed);
  try {
    await run.runBursts();
    run = new ArchiveRun(seed);
    for (const [name, count] of Object.entries(await run.run())) totals[name] += count;
  } catch (error) {
    console.log(`${run.lines.join("\n")}\n\nseed ${seed} failed`, error);
    process.exit(1);
  }
}
console.log(JSON.stringify(totals));
