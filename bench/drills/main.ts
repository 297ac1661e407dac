/**
 * `make drills`: injects faults into Quorate and etcd under a steady load, and prints the failed
 * requests and the longest pause of each client, and the elections in each system.
 * docs/BENCHMARKS.md has the method and variables.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { isProxyMissing } from "../../test/support/example-proxy.ts";
import { until } from "../../test/support/until.ts";
import { ETCD, QUORATE, ServerCluster, type ServerKind } from "../etcd/cluster.ts";
import { prepareAll } from "../etcd/programs.ts";
import { type Fault, FAULTS } from "./faults.ts";
import { clientLoad, etcdLoad, type Load, proxyLoad, type StopLoad } from "./loads.ts";
import { IS_ISOLATED, NameServer, restartIsolated } from "./names.ts";
import {
  BASELINE,
  ETCD_CLIENT,
  figuresOf,
  type Outcome,
  OWN_CLIENT,
  reportOf,
  type Result,
} from "./report.ts";

const ROUNDS = Number(process.env["ROUNDS"] || 1);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] || 23_000);
/** The load runs this long before the fault, and after it. */
const MARGIN_MS = 3_000;

/** A load without a client's name is not reported. */
type Loads = readonly (readonly [client: string | null, start: Load])[];

const LOADS: Readonly<Record<ServerKind["name"], Loads>> = {
  quorate: [
    [OWN_CLIENT, clientLoad],
    ["nginx", proxyLoad("nginx")],
    ["HAProxy", proxyLoad("haproxy")],
    [ETCD_CLIENT, etcdLoad],
  ],
  // Consul takes no part in the drills.
  consul: [],
  // Both systems get the same number of requests.
  etcd: [BASELINE, null, null, null].map((client) => [client, etcdLoad]),
};

async function drill(fault: Fault, cluster: ServerCluster, names: NameServer): Promise<Result[]> {
  await cluster.ready();
  await until("a write is acknowledged", () => cluster.write(0));
  const leader = await cluster.leader();
  // Quorate's client starts with its first endpoint, so the leader there is the worst case.
  const urls = [...cluster.urls.slice(leader), ...cluster.urls.slice(0, leader)];
  const loads = LOADS[cluster.kind.name];
  const stops: StopLoad[] = [];
  const faultFailures: Outcome[] = [];
  const onOutcomes = (all: readonly Outcome[]): void => {
    for (const outcome of all) if (outcome.error !== null) faultFailures.push(outcome);
  };
  let [from, to, firstTerm] = [0, 0, 0];
  let outcomes: (readonly Outcome[])[];
  try {
    for (const [, start] of loads) stops.push(await start(urls));
    await sleep(fault.warmUpMs ?? MARGIN_MS);
    firstTerm = await cluster.term();
    const target = { cluster, leader: await cluster.leader(), names, onOutcomes };
    from = Date.now();
    await fault.inject(target);
    await sleep(MARGIN_MS);
    to = Date.now();
  } finally {
    outcomes = await Promise.all(stops.map((stop) => stop()));
  }
  const elections = (await cluster.term()) - firstTerm;
  console.error(`  ${cluster.kind.name}: ${elections} elections`);
  return loads.flatMap(([client, start], at) => {
    if (client === null) return [];
    const own = [...(outcomes[at] ?? []), ...(start === etcdLoad ? faultFailures : [])];
    const figures = figuresOf(own, from, to);
    console.error(`  ${client}: ${own.length} requests, longest pause ${figures.pauseMs} ms`);
    // Quorate's client lists the error of each attempt. The first one is enough here.
    for (const [error, { length }] of Map.groupBy(own, (each) => each.error?.split(";")[0])) {
      if (error !== undefined) console.error(`    ${length} failed: ${error}`);
    }
    return { fault, client, elections, ...figures };
  });
}

const faults = FAULTS.filter(({ name }) => ONLY.test(name));
if (faults.length === 0) throw new Error(`no fault matches ONLY=${ONLY.source}`);
if (!(ROUNDS >= 1)) throw new Error("ROUNDS must be a number of at least 1");
const missing = (["nginx", "haproxy"] as const).filter(isProxyMissing);
if (missing.length > 0) throw new Error(`the drills need ${missing.join(" and ")} in PATH`);

const names = new NameServer();
// The namespace has no network, so the programs are built before it is entered.
if (IS_ISOLATED) await names.listen();
else prepareAll(["etcd", "load"]);
const isolationError = IS_ISOLATED ? null : restartIsolated();

// Ctrl-C must run the exit handler that removes the cgroups.
process.once("SIGINT", () => process.exit(130));

const results: Result[] = [];
for (const fault of faults) {
  const obstacle =
    fault.options?.domain !== undefined && isolationError !== null
      ? `cannot create a namespace: ${isolationError}`
      : ((await fault.missing?.()) ?? null);
  if (obstacle !== null) {
    console.error(`skipped: ${fault.name}: ${obstacle}`);
    continue;
  }
  for (let round = 1; round <= ROUNDS; round++) {
    console.error(`${fault.name}: round ${round} of ${ROUNDS}`);
    for (const kind of [QUORATE, ETCD]) {
      const cluster = new ServerCluster(kind, PORT, fault.options);
      try {
        results.push(...(await drill(fault, cluster, names)));
      } finally {
        await cluster.stop();
      }
    }
  }
}
const { table, missed } = reportOf(results);
console.log(table);
for (const line of missed) console.error(line);
