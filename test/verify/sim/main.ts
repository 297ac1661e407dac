/**
 * The simulator's command line.
 *
 * Run many seeds with `npm run sim -- --seconds 60 --jobs 2`. Replay one with `--seed 17 --trace`.
 * Minimize a failing one with `--seed 17 --minimize`, which writes a file for `--scenario`.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { runCampaign, type Totals } from "./campaign.ts";
import { type Scenario, scenarioOf } from "./cluster.ts";
import { failureOf, minimize } from "./minimize.ts";
import { isMode } from "./rare-state-counter.ts";
import { type Failure, runScenario } from "./run.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "20" },
    jobs: { type: "string", default: "1" },
    /** The prefix of all seeds. Pass a commit hash to get different seeds for each commit. */
    base: { type: "string", default: "" },
    from: { type: "string", default: "1" },
    /** Runs this many seeds, however long that takes. */
    seeds: { type: "string" },
    seed: { type: "string" },
    scenario: { type: "string" },
    trace: { type: "boolean", default: false },
    minimize: { type: "boolean", default: false },
  },
});

/** A run of at least this duration must reach every rare state. */
const LONG_SECONDS = 120;
/** So must a run of at least this many seeds of one mode, for the rare states of that mode. */
const MANY_SEEDS = 100;
const PROGRESS_MS = 5_000;
const MINIMIZE_RUNS_MAX = 2_000;
const SCENARIO_FILE = "scenario.json";

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function commit(): string {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
  } catch {
    return "no commit";
  }
}

function printFailure({ scenario, error, lines }: Failure): void {
  const { seed, options, schedule } = scenario;
  print(lines.join("\n"));
  print(`\nseed ${seed} failed at ${commit()}; ${schedule.length} faults planned`);
  print(`options ${JSON.stringify(options)}`);
  print(error);
  process.exitCode = 1;
}

function formatTotals({ seeds, events, simulatedMs, operations }: Totals, seconds: number): string {
  const hours = (simulatedMs / 3_600_000).toFixed(2);
  const rate = Math.round(events / seconds);
  return (
    `${seconds.toFixed(0)} s: ${seeds} seeds, ${events} events (${rate}/s), ` +
    `${hours} simulated hours, ${operations} operations of clients`
  );
}

async function campaign(): Promise<void> {
  const startedAt = performance.now();
  const elapsed = () => (performance.now() - startedAt) / 1_000;
  let reportedAt = startedAt;
  const onProgress = (totals: Totals) => {
    if (!process.stdout.isTTY || performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    print(formatTotals(totals, elapsed()));
  };
  const seconds = Number(values.seconds);
  const { totals, sometimes, failure } = await runCampaign({
    jobs: Number(values.jobs),
    seconds: values.seeds === undefined ? seconds : Number.POSITIVE_INFINITY,
    seeds: Number(values.seeds ?? Number.POSITIVE_INFINITY),
    base: values.base,
    from: Number(values.from),
    onProgress,
  });
  if (failure !== null) return printFailure(failure);
  const { missing, counts } = sometimes;
  const isLong = isMode(values.base) ? totals.seeds >= MANY_SEEDS : seconds >= LONG_SECONDS;
  if (isLong && missing.length > 0) process.exitCode = 1;
  if (process.stdout.isTTY) {
    print(formatTotals(totals, elapsed()));
    print(`${totals.twice} seeds were run twice, and were the same`);
    if (missing.length > 0) print(`never seen: ${missing.join("; ")}`);
    return;
  }
  const simulatedHours = Number((totals.simulatedMs / 3_600_000).toFixed(3));
  const { simulatedMs: _, ...counted } = totals;
  const result = { ...counted, simulatedHours, seconds: Math.round(elapsed()) };
  print(JSON.stringify({ ...result, sometimes: Object.fromEntries(counts), missing }));
}

async function single(scenario: Scenario): Promise<void> {
  const run = await runScenario(scenario, { trace: values.trace });
  if (run.kind === "failure") return printFailure(run);
  if (values.trace) print(run.lines.join("\n"));
  print(JSON.stringify(run.result));
}

async function runMinimizer(scenario: Scenario): Promise<void> {
  const simple = await minimize(scenario, {
    failureOf,
    runsMax: MINIMIZE_RUNS_MAX,
    onSimpler: ({ schedule }, runs) => print(`${runs} runs: ${schedule.length} faults left`),
  });
  writeFileSync(SCENARIO_FILE, `${JSON.stringify(simple, null, 2)}\n`);
  print(`the simplest is in ${SCENARIO_FILE}: npm run sim -- --scenario ${SCENARIO_FILE} --trace`);
  const run = await runScenario(simple, { trace: false });
  if (run.kind === "failure") printFailure(run);
}

function scenarioFromArgs(): Scenario | null {
  if (values.scenario !== undefined) {
    return JSON.parse(readFileSync(values.scenario, "utf8")) as Scenario;
  }
  return values.seed === undefined ? null : scenarioOf(values.seed);
}

const scenario = scenarioFromArgs();
if (scenario === null) await campaign();
else if (values.minimize) await runMinimizer(scenario);
else await single(scenario);
