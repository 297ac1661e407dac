/**
 * Compares builds in the fan-out to HTTP watchers: `node bench/fan-out.ts BEFORE AFTER`, where each
 * argument is a `dist/quorate.js`. The builds take turns, so that noise affects both.
 */
import { resolve } from "node:path";
import { startCluster } from "./cluster.ts";
import { median } from "./median.ts";
import { flatOut } from "./watch.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 3);
const SECONDS = Number(process.env["SECONDS"] ?? 2);

/** Returns the events per second of a new cluster. */
async function measure(program: string): Promise<number> {
  const cluster = await startCluster({ program });
  try {
    // Warm up.
    await flatOut(cluster, SECONDS);
    return (await flatOut(cluster, SECONDS)).perSecond;
  } finally {
    await cluster.stop();
  }
}

const builds = process.argv.slice(2).map((program) => ({ program, rates: [] as number[] }));
for (let round = 1; round <= ROUNDS; round++) {
  for (const { program, rates } of builds) {
    process.stderr.write(`round ${round} of ${ROUNDS}: ${program}\n`);
    rates.push(await measure(resolve(program)));
  }
}
const baseline = median(builds[0]?.rates ?? []);
console.table(
  builds.map(({ program, rates }) => ({
    program,
    "events/s": median(rates),
    "of the first": (median(rates) / baseline).toFixed(2),
    rounds: rates.join(", "),
  })),
);
