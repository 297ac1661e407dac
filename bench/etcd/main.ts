/**
 * `make bench NAME=etcd`: compares three nodes of Quorate with three of etcd, running alternately.
 * It prints the median round of each figure, and the range of all `ROUNDS` ratios, as Markdown. It
 * plots the ratios in `bench-ratios.svg`.
 *
 * docs/BENCHMARKS.md lists the variables. The HTTP scenarios compare Quorate's own API with etcd's
 * JSON gateway, and with Consul if it is installed. All others use gRPC.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { plotOf } from "../../dev/docs/ratio-plot.ts";
import { ratiosIn } from "../../dev/docs/ratios.ts";
import { until } from "../../test/support/until.ts";
import { type ClusterOptions, ETCD, QUORATE, ServerCluster, type ServerKind } from "./cluster.ts";
import { CONSUL } from "./consul.ts";
import { isInstalled, prepareAll, serverVersions } from "./programs.ts";
import { missedGoals, type Result, tablesOf } from "./report.ts";
import { type Figures, type Scenario, type Stage, STAGES } from "./scenarios.ts";
import { Certificates } from "./tls.ts";

const ROUNDS = Number(process.env["ROUNDS"] || 3);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] ?? 23_000);
const PLOT_FILE = join(import.meta.dirname, "../../bench-ratios.svg");
const SETTLE_MS = 1_000;
/** A cluster has settled when it uses less than this share of a core. */
const SETTLED_CPU_SHARE = 0.25;
const SETTLE_CHECKS_MAX = 20;

interface Sample {
  readonly cluster: ServerCluster;
  readonly scenario: Scenario;
  readonly figures: Figures;
}

/** Waits for the work that a pause has postponed, such as an election or a snapshot. */
async function settle(cluster: ServerCluster): Promise<void> {
  for (let check = 0; check < SETTLE_CHECKS_MAX; check++) {
    const before = cluster.cpuSeconds;
    await sleep(SETTLE_MS);
    if (cluster.cpuSeconds - before < (SETTLED_CPU_SHARE * SETTLE_MS) / 1_000) return;
  }
}

/** Runs the scenarios on one cluster while the others are paused. */
async function runOn(
  cluster: ServerCluster,
  others: readonly ServerCluster[],
  scenarios: readonly Scenario[],
): Promise<readonly Sample[]> {
  for (const other of others) other.signal("SIGSTOP");
  cluster.signal("SIGCONT");
  await settle(cluster);
  await cluster.ready();
  await until(`${cluster.kind.name} acknowledges a write`, () => cluster.write(0));
  const samples: Sample[] = [];
  for (const scenario of scenarios) {
    const figures = await scenario.measure(cluster).catch((cause: unknown) => {
      throw new Error(`"${scenario.name}" failed on ${cluster.kind.name}`, { cause });
    });
    samples.push({ cluster, scenario, figures });
    const values = Object.entries(figures).map(([name, value]) => `${name} ${value.toFixed(1)}`);
    progress(`  ${cluster.kind.name}, ${scenario.name}: ${values.join(", ")}`);
  }
  return samples;
}

function kindsOf(stage: Stage): readonly ServerKind[] {
  if (stage.isHttp !== true) return [QUORATE, ETCD];
  if (isInstalled("consul")) return [QUORATE, ETCD, CONSUL];
  progress("Consul is skipped: consul is not on the PATH");
  return [QUORATE, ETCD];
}

function optionsOf(stage: Stage, tls: Certificates | null): ClusterOptions {
  const { roundTripMs = 0, farRoundTripMs = 0, electionMs = null } = stage;
  return { tls, roundTripMs, farRoundTripMs, electionMs };
}

function roundsOf({ roundsMin = 0 }: Stage): number {
  return Math.max(ROUNDS, roundsMin);
}

/** Runs the rounds on one cluster of each server, after one more round that warms them up. */
async function runInTurns(stage: Stage, options: ClusterOptions): Promise<readonly Sample[]> {
  const clusters = kindsOf(stage).map(
    (kind, at) => new ServerCluster(kind, PORT + 20 * at, options),
  );
  const samples: Sample[] = [];
  try {
    const rounds = roundsOf(stage);
    for (let round = 0; round <= rounds; round++) {
      progress(`${stage.name}: ${round === 0 ? "warming up" : `round ${round} of ${rounds}`}`);
      for (const [at, cluster] of clusters.entries()) {
        const taken = await runOn(cluster, clusters.toSpliced(at, 1), stage.scenarios);
        if (round > 0) samples.push(...taken);
      }
    }
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
  return samples;
}

/** Runs each round on a new cluster. Two clusters with large data may not fit in memory. */
async function runFresh(stage: Stage, options: ClusterOptions): Promise<readonly Sample[]> {
  const samples: Sample[] = [];
  const rounds = roundsOf(stage);
  for (let round = 1; round <= rounds; round++) {
    progress(`${stage.name}: round ${round} of ${rounds}`);
    for (const kind of kindsOf(stage)) {
      const cluster = new ServerCluster(kind, PORT, options);
      try {
        samples.push(...(await runOn(cluster, [], stage.scenarios)));
      } finally {
        await cluster.stop();
      }
    }
  }
  return samples;
}

async function measure(stage: Stage, tls: Certificates | null): Promise<readonly Result[]> {
  const runRounds = stage.isFresh === true ? runFresh : runInTurns;
  const samples = await runRounds(stage, optionsOf(stage, tls));
  return stage.scenarios.map((scenario) => {
    const of = (kind: ServerKind) =>
      samples
        .filter((each) => each.cluster.kind === kind && each.scenario === scenario)
        .map(({ figures }) => figures);
    return { stage, scenario, quorate: of(QUORATE), etcd: of(ETCD), consul: of(CONSUL) };
  });
}

function progress(line: string): void {
  process.stderr.write(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${line}\n`);
}

/** Keeps the scenarios that match `ONLY`, and that this machine can run. */
async function selectFrom(stage: Stage): Promise<Stage> {
  const scenarios: Scenario[] = [];
  for (const scenario of stage.scenarios.filter(({ name }) => ONLY.test(name))) {
    const reason = (await scenario.missing?.()) ?? null;
    if (reason === null) scenarios.push(scenario);
    else progress(`"${scenario.name}" is skipped: ${reason}`);
  }
  return { ...stage, scenarios };
}

const selected = await Promise.all(STAGES.map(selectFrom));
const stages = selected.filter(({ scenarios }) => scenarios.length > 0);
if (stages.length === 0) throw new Error(`no scenario to run matches ONLY=${ONLY.source}`);
if (!(ROUNDS >= 3)) throw new Error("ROUNDS must be a number of at least 3");
prepareAll();
const versions = serverVersions();
const results: Result[] = [];
try {
  for (const stage of stages) {
    const tls = stage.hasTls === true ? await Certificates.make({ isMutual: true }) : null;
    try {
      results.push(...(await measure(stage, tls)));
    } finally {
      tls?.remove();
    }
  }
} finally {
  // A failed stage does not discard the earlier ones.
  const tables = tablesOf(results);
  console.log(`Versions: ${versions}.\n\n${tables}`);
  writeFileSync(PLOT_FILE, plotOf(ratiosIn(tables)));
  progress(`the plot is in ${PLOT_FILE}`);
  for (const line of missedGoals(results)) progress(line);
}
