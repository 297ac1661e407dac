/** What `make bench-etcd` measures, and the goals. */
import type { ServerCluster } from "./cluster.ts";
import { type Benchmark, type Load, runBenchmark, runLoad } from "./loads.ts";
import { failoverMs, idlePercent, restartMs } from "./states.ts";

const SECONDS = Number(process.env["SECONDS"] ?? 2);
const OBJECTS = Number(process.env["OBJECTS"] ?? 20_000);

export const UNITS = { rate: "/s", cpu: "µs", p99: "ms", time: "ms", memory: "MiB", idle: "%" };
export type Figure = keyof typeof UNITS;
export type Figures = Partial<Record<Figure, number>>;

export interface Scenario {
  readonly name: string;
  readonly measure: (cluster: ServerCluster) => Promise<Figures>;
  /** The figures to print, each with its goal as a multiple of etcd's figure, or null. */
  readonly goals: Partial<Record<Figure, number | null>>;
  /** Runs once before the first round, even if several scenarios share it. */
  readonly prepare?: (cluster: ServerCluster) => Promise<unknown>;
}

/** Scenarios that share a pair of clusters. */
export interface Stage {
  readonly hasTls: boolean;
  readonly lines: readonly Scenario[];
}

const NO_GOALS = { rate: null, cpu: null };

/** `perSecond` is roughly etcd's rate on two cores. It scales the count to about `SECONDS`. */
function benchmark(work: Benchmark["work"], clients: number, perSecond: number) {
  const count = Math.ceil(perSecond * SECONDS);
  return {
    name: `${work}, ${clients.toLocaleString("en")} ${clients === 1 ? "client" : "clients"}`,
    measure: (cluster: ServerCluster) => runBenchmark(cluster, { work, clients, count }),
  };
}

function load(work: Load["work"], clients: number, ...more: readonly string[]) {
  const flags = [`--objects=${OBJECTS}`, ...more];
  return (cluster: ServerCluster) => runLoad(cluster, { work, clients, seconds: SECONDS, flags });
}

const createObjects = load("create", 64);

function kubernetes(
  name: string,
  measure: Scenario["measure"],
  goals: Scenario["goals"],
): Scenario {
  return { name: `Kubernetes: ${name}`, measure, goals, prepare: createObjects };
}

const PLAIN: readonly Scenario[] = [
  { ...benchmark("put", 1, 700), goals: { rate: 1, cpu: 1 } },
  { ...benchmark("put", 64, 7_000), goals: { rate: 1.4, cpu: 0.65 } },
  { ...benchmark("put", 1_000, 10_000), goals: { rate: 1.4, cpu: 0.65 } },
  { ...benchmark("range", 1, 1_800), goals: { rate: 1, cpu: 1 } },
  { ...benchmark("range", 64, 12_000), goals: { rate: 1.6, cpu: 0.5 } },
  { ...benchmark("range", 1_000, 15_000), goals: { rate: 1.4, cpu: 0.5 } },
  { name: "HTTP: put, 64 clients", measure: load("write", 64), goals: NO_GOALS },
  { name: "HTTP: get, 64 clients", measure: load("read", 64), goals: NO_GOALS },
  {
    name: "fan-out to 1,000 watches",
    measure: load("fan-out", 1_000),
    goals: { rate: 1.5, cpu: null },
  },
  kubernetes("updates, watched", load("update", 64), { rate: 1.3, cpu: 0.75 }),
  kubernetes("paged lists", load("list", 1), { rate: 1.5, cpu: 0.5 }),
  kubernetes("updates beside lists", load("mixed", 20), { p99: 0.7 }),
  kubernetes("memory of a node", async ({ residentMiB }) => ({ memory: residentMiB }), {
    memory: 1.2,
  }),
  kubernetes("restart of a follower", async (cluster) => ({ time: await restartMs(cluster) }), {
    time: 1.5,
  }),
];

const MUTUAL_TLS: readonly Scenario[] = [
  { ...benchmark("put", 64, 6_000), goals: { rate: 1.3, cpu: null } },
  { ...benchmark("range", 64, 12_000), goals: { rate: 1.3, cpu: null } },
  { name: "HTTP/1.1 get", measure: load("read", 64), goals: NO_GOALS },
  { name: "HTTP/2 get", measure: load("read", 64, "--http2"), goals: NO_GOALS },
].map((line) => ({ ...line, name: `mutual TLS: ${line.name}` }));

const EMPTY: readonly Scenario[] = [
  {
    name: "an idle node",
    measure: async (cluster) => ({ idle: await idlePercent(cluster, SECONDS) }),
    goals: { idle: null },
  },
  {
    name: "failover",
    measure: async (cluster) => ({ time: await failoverMs(cluster) }),
    goals: { time: null },
  },
];

export const STAGES: readonly Stage[] = [
  { hasTls: false, lines: PLAIN },
  { hasTls: true, lines: MUTUAL_TLS },
  { hasTls: false, lines: EMPTY },
];
