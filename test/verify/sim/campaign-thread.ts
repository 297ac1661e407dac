/** A campaign's worker thread. It runs seeds until the time is up or a seed fails. */
import { cpuTimeMs } from "../../../src/server/process/event-loop-monitor.ts";
import { parentPort, workerData } from "node:worker_threads";
import { must } from "../../../src/lib/assert.ts";
import { NO_TOTALS, type RareCount, type Report, type SeedShare, sum } from "./campaign.ts";
import { type Scenario, scenarioOf } from "./cluster.ts";
import { type Failure, runScenario, traceHash } from "./run.ts";

/** Every Nth seed runs twice more, to check that it is deterministic. */
const DETERMINISM_CHECK_EVERY = 50;
const REPORT_MS = 1_000;

const port = must(parentPort, "not running in a worker thread");
const { base, from, end, step, seconds } = workerData as SeedShare;
const endsAt = cpuTimeMs() + seconds * 1_000;
let reportAt = performance.now() + REPORT_MS;
let totals = NO_TOTALS;
let rare: RareCount[] = [];

function postReport(report: Report): void {
  port.postMessage(report);
}

function postProgress(): void {
  postReport({ kind: "progress", totals, rare });
  totals = NO_TOTALS;
  rare = [];
  reportAt = performance.now() + REPORT_MS;
}

/** Returns null if two runs of the scenario produce the same trace. */
async function checkDeterminism(scenario: Scenario): Promise<Failure | null> {
  if ((await traceHash(scenario)) === (await traceHash(scenario))) return null;
  return {
    kind: "failure",
    scenario,
    error: "AssertionError: the same seed produced two different histories",
    lines: [],
  };
}

for (let seed = from; seed < end && cpuTimeMs() < endsAt; seed += step) {
  const scenario = scenarioOf(`${base}${seed}`);
  const run = await runScenario(scenario, { trace: false });
  if (run.kind === "failure") {
    postReport(run);
    break;
  }
  const isTwice = seed % DETERMINISM_CHECK_EVERY === 0;
  const difference = isTwice ? await checkDeterminism(scenario) : null;
  if (difference !== null) {
    postReport(difference);
    break;
  }
  totals = sum(totals, { ...run.result, seeds: 1, twice: isTwice ? 1 : 0 });
  rare.push(...run.result.rare);
  if (performance.now() >= reportAt) postProgress();
}
postProgress();
