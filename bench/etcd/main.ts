/**
 * `make bench-etcd`: compares three nodes of Quorate with three of etcd, running alternately. It
 * prints the medians of `ROUNDS` rounds and their ratios, as Markdown. Only the ratios carry over
 * to other machines. An extra first round warms up both, and is not counted.
 *
 * docs/BENCHMARKS.md lists the variables. The HTTP scenarios compare Quorate's own API with etcd's
 * JSON gateway. All others use gRPC for both servers.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "../median.ts";
import { until } from "../../test/support/until.ts";
import { ETCD, QUORATE, ServerCluster } from "./cluster.ts";
import { prepareAll } from "./programs.ts";
import { missedGoals, type Result, tablesOf } from "./report.ts";
import { type Figure, type Figures, type Scenario, type Stage, STAGES } from "./scenarios.ts";
import { Certificates } from "./tls.ts";

const ROUNDS = Number(process.env["ROUNDS"] || 5);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] ?? 23_000);
/** After a pause, nodes may elect another leader. */
const SETTLE_MS = 1_000;

interface Sample {
  readonly cluster: ServerCluster;
  readonly scenario: Scenario;
  readonly figures: Figures;
}

/** Runs the scenarios on one cluster while the other is paused. */
async function runOn(
  cluster: ServerCluster,
  other: ServerCluster,
  scenarios: readonly Scenario[],
): Promise<readonly Sample[]> {
  if (scenarios.length === 0) return [];
  other.signal("SIGSTOP");
  cluster.signal("SIGCONT");
  await sleep(SETTLE_MS);
  await cluster.ready();
  await until("a write is acknowledged", () => cluster.write(0));
  const samples: Sample[] = [];
  for (const scenario of scenarios) {
    const figures = await scenario.measure(cluster);
    samples.push({ cluster, scenario, figures });
    const values = Object.entries(figures).map(([name, value]) => `${name} ${value.toFixed(1)}`);
    progress(`  ${cluster.kind.name}, ${scenario.name}: ${values.join(", ")}`);
  }
  return samples;
}

async function measure(stage: Stage, tls: Certificates | null): Promise<readonly Result[]> {
  const { repeated, once, roundTripMs = 0 } = stage;
  const quorate = new ServerCluster(QUORATE, PORT, { tls, roundTripMs });
  const etcd = new ServerCluster(ETCD, PORT + 20, { tls, roundTripMs });
  const samples: Sample[] = [];
  try {
    for (let round = 0; round <= ROUNDS && repeated.length > 0; round++) {
      progress(`${stage.name}: ${round === 0 ? "warming up" : `round ${round} of ${ROUNDS}`}`);
      const both = [
        ...(await runOn(quorate, etcd, repeated)),
        ...(await runOn(etcd, quorate, repeated)),
      ];
      if (round > 0) samples.push(...both);
    }
    if (once.length > 0) progress(`${stage.name}: single runs`);
    samples.push(...(await runOn(quorate, etcd, once)));
    // Two clusters with large data may not fit in memory together.
    await quorate.stop();
    samples.push(...(await runOn(etcd, quorate, once)));
  } finally {
    for (const cluster of [quorate, etcd]) await cluster.stop();
  }
  return [...repeated, ...once].map((scenario) => {
    const of = (cluster: ServerCluster) =>
      mediansOf(samples.filter((each) => each.cluster === cluster && each.scenario === scenario));
    return { scenario, quorate: of(quorate), etcd: of(etcd) };
  });
}

function mediansOf(samples: readonly Sample[]): Figures {
  const names = Object.keys(samples[0]?.figures ?? {}) as Figure[];
  const values = (name: Figure) => samples.map(({ figures }) => figures[name] ?? Number.NaN);
  return Object.fromEntries(names.map((name) => [name, median(values(name))]));
}

function progress(line: string): void {
  process.stderr.write(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${line}\n`);
}

const selected = (scenarios: readonly Scenario[]) =>
  scenarios.filter(({ name }) => ONLY.test(name));
const stages = STAGES.map((stage) => {
  return { ...stage, repeated: selected(stage.repeated), once: selected(stage.once) };
}).filter(({ repeated, once }) => repeated.length + once.length > 0);
if (stages.length === 0) throw new Error(`no scenario matches ONLY=${ONLY.source}`);
if (!(ROUNDS >= 1)) throw new Error("ROUNDS must be a number of at least 1");
prepareAll();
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
  console.log(tablesOf(results));
  for (const line of missedGoals(results)) progress(line);
}
