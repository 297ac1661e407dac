/**
 * `make bench`: measures three nodes on this machine, and a bare Fastify server as the ceiling.
 * Scenarios are interleaved so that noise affects all of them, and medians are reported. The load
 * generator shares the machine with the servers, so compare ratios, not absolute numbers.
 */
import { cpus, loadavg } from "node:os";
import { LONG_TASK_MS } from "../src/server/process/event-loop-monitor.ts";
import { startServer } from "./child.ts";
import { type BenchCluster, residentMiB, startCluster } from "./cluster.ts";
import { syncMs } from "./disk.ts";
import { writeLatency } from "./latency.ts";
import { leaseLines, leases } from "./leases.ts";
import { fillLists, lists, type ListRun, listTable } from "./lists.ts";
import { get, load, type LoadOptions, type LoadResult, put, txn } from "./load.ts";
import { median } from "./median.ts";
import { report, reportTargets } from "./targets.ts";
import { fanOut, type FanOutRun, fanOutTable } from "./watch.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 3);
const SECONDS = Number(process.env["SECONDS"] ?? 2);
const ONE_CLIENT_WRITES = 1_000;
/** The baseline scenario for the column "of writes". */
const WRITES = "writes, leader, 64";

interface Scenario {
  readonly name: string;
  readonly options: Omit<LoadOptions, "seconds">;
}

function scenarios(cluster: BenchCluster, echo: string): readonly Scenario[] {
  const leader = [cluster.urls[0] as string];
  const all = cluster.urls;
  const of = (urls: readonly string[], connections: number, request: LoadOptions["request"]) => ({
    urls,
    connections,
    request,
  });
  return [
    { name: "ceiling: echo of 256 connections", options: of([echo], 256, put) },
    ...[1, 64, 256].map((count) => ({
      name: `writes, leader, ${count}`,
      options: of(leader, count, put),
    })),
    ...[64, 256].map((count) => ({
      name: `writes, all nodes, ${count}`,
      options: of(all, count, put),
    })),
    { name: "transactions of 4, leader, 64", options: of(leader, 64, txn) },
    { name: "reads, leader, 64", options: of(leader, 64, get) },
    { name: "reads, all nodes, 64", options: of(all, 64, get) },
  ];
}

async function reportLoop(url: string): Promise<void> {
  const status = (await (await fetch(`${url}/v1/status`)).json()) as {
    loop_delay_ms: Record<string, number>;
    long_turn: { ms: number; by: string } | null;
  };
  console.info(`event loop delay, ms: ${JSON.stringify(status.loop_delay_ms)}`);
  const { ms, by } = status.long_turn ?? { ms: 0, by: "none" };
  report(`long turn under load: ${by}`, ms, LONG_TASK_MS);
}

async function measure(cluster: BenchCluster, echo: string): Promise<void> {
  const results = new Map<string, LoadResult[]>();
  const plan = scenarios(cluster, echo);
  // Warm up.
  await load({ urls: cluster.urls, connections: 256, request: put, seconds: 2 });
  for (let round = 1; round <= ROUNDS; round++) {
    for (const { name, options } of plan) {
      process.stderr.write(`round ${round} of ${ROUNDS}: ${name}\n`);
      const list = results.get(name) ?? [];
      list.push(await load({ ...options, seconds: SECONDS }));
      results.set(name, list);
    }
  }
  console.table(loadTable(plan, results));
}

function loadTable(plan: readonly Scenario[], results: ReadonlyMap<string, readonly LoadResult[]>) {
  const rate = (list: readonly LoadResult[]) => median(list.map(({ perSecond }) => perSecond));
  const ceiling = rate(results.get((plan[0] as Scenario).name) ?? []);
  const writes = rate(results.get(WRITES) ?? []);
  const percent = (part: number, whole: number) => `${Math.round((100 * part) / whole)} %`;
  return [...results].map(([scenario, list]) => ({
    scenario,
    "per second": Math.round(rate(list)),
    "of ceiling": percent(rate(list), ceiling),
    "of writes": percent(rate(list), writes),
    "p50 ms": median(list.map(({ p50 }) => p50)),
    "p99 ms": median(list.map(({ p99 }) => p99)),
    errors: list.reduce((sum, { errors }) => sum + errors, 0),
  }));
}

/** Measures lists and watches in interleaved rounds. */
async function measureMany(cluster: BenchCluster, echo: string): Promise<void> {
  const listRuns: ListRun[] = [];
  const fanOutRuns: FanOutRun[] = [];
  await fillLists(cluster);
  for (let round = 1; round <= ROUNDS; round++) {
    process.stderr.write(`round ${round} of ${ROUNDS}: lists, watches\n`);
    listRuns.push(await lists(cluster, echo, SECONDS));
    fanOutRuns.push(await fanOut(cluster, SECONDS));
  }
  console.table(listTable(listRuns));
  for (const row of fanOutTable(fanOutRuns)) console.table(row);
}

console.info(
  `${cpus().length} cores, load ${loadavg()[0]?.toFixed(2)}, fsync ${syncMs().toFixed(2)} ms`,
);
const cluster = await startCluster();
const echo = await startServer("echo.ts");
try {
  const one = await writeLatency(cluster.urls[0] as string, ONE_CLIENT_WRITES);
  console.info(`one client: p50 ${one.p50.toFixed(2)} ms, p99 ${one.p99.toFixed(2)} ms`);
  await measure(cluster, echo.url);
  await measureMany(cluster, echo.url);
  console.info(`resident memory, MiB: ${cluster.pids.map(residentMiB).join(", ")}`);
  for (const url of cluster.urls) await reportLoop(url);
} finally {
  echo.child.kill();
  await cluster.stop();
}
for (const line of leaseLines(await leases())) console.info(line);
await reportTargets();
