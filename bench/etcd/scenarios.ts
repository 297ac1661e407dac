/** What `make bench NAME=etcd` measures, and the goals. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ServerCluster } from "./cluster.ts";
import { measureFarMember, measureSlowFollower, readAtFollower } from "./follower.ts";
import {
  type Benchmark,
  type Load,
  runBenchmark,
  runLightLoad,
  runLoad,
  warmUpWrites,
} from "./loads.ts";
import { straceMissing } from "./slow-syncs.ts";
import { compactedMiB, frozenLeaderMs, idlePercent, killedLeaderMs, restartMs } from "./states.ts";

const SECONDS = Number(process.env["SECONDS"] ?? 2);
const OBJECTS = Number(process.env["OBJECTS"] ?? 20_000);
const LARGE_OBJECTS = Number(process.env["LARGE_OBJECTS"] ?? 150_000);
export const KEYS = Number(process.env["KEYS"] ?? 1_000_000);
export const KEYS_SECONDS = Number(process.env["KEYS_SECONDS"] ?? 60);

export type Figure =
  | "rate"
  | "cpu"
  | "p50"
  | "p99"
  | "p999"
  | "longest"
  | "time"
  | "memory"
  | "idle"
  | "put"
  | "read"
  | "event"
  | "requestCpu"
  | "commandCpu";
export type Figures = Partial<Record<Figure, number>>;
type Measure = (cluster: ServerCluster) => Promise<Figures>;

export interface Scenario {
  readonly name: string;
  readonly measure: Measure;
  /** The figures to print, each with its goal as a multiple of etcd's figure, or null. */
  readonly goals: Partial<Record<Figure, number | null>>;
  /** Returns why this machine cannot run the scenario, or null if it can. */
  missing?(): Promise<string | null>;
}

/** Scenarios that share one cluster of each server. */
export interface Stage {
  readonly name: string;
  /** Whether Consul takes part if it is installed, and the figures go into the HTTP table. */
  readonly isHttp?: boolean;
  readonly hasTls?: boolean;
  /** The delay between nodes. */
  readonly roundTripMs?: number;
  /** The delay to the member that a scenario moves away. */
  readonly farRoundTripMs?: number;
  /** Replaces the default election timeouts, which differ. */
  readonly electionMs?: number;
  /** Whether each round starts with empty clusters, and no round warms them up. */
  readonly isFresh?: boolean;
  /** The least number of rounds, for figures that vary much. */
  readonly roundsMin?: number;
  /** Each round runs these in order. */
  readonly scenarios: readonly Scenario[];
}

const NO_GOALS = { rate: null };

function scenario(name: string, measure: Measure, goals: Scenario["goals"]): Scenario {
  return { name, measure, goals };
}

function prefixed(prefix: string, scenarios: readonly Scenario[]): readonly Scenario[] {
  return scenarios.map((each) => ({ ...each, name: `${prefix}: ${each.name}` }));
}

/** `perSecond` is roughly etcd's rate on two cores. It scales the count to about `SECONDS`. */
function benchmark(work: Benchmark["work"], clients: number, perSecond: number): Measure {
  const count = Math.ceil(perSecond * SECONDS);
  return (cluster) => runBenchmark(cluster, { work, clients, count });
}

function load(work: Load["work"], clients: number, ...flags: readonly string[]): Measure {
  return (cluster) => runLoad(cluster, { work, clients, seconds: SECONDS, flags });
}

/** `create` fills each cluster once. `after` makes another measurement wait for that. */
function dataSet(fill: Measure) {
  const created = new WeakMap<ServerCluster, Figures>();
  const create: Measure = async (cluster) => {
    const figures = created.get(cluster) ?? (await fill(cluster));
    created.set(cluster, figures);
    return figures;
  };
  const after = (measure: Measure): Measure => {
    return (cluster) => create(cluster).then(() => measure(cluster));
  };
  return { create, after };
}

const memory: Measure = async ({ residentMiB }) => ({ memory: residentMiB });
export const restart: Measure = async (cluster) => ({ time: await restartMs(cluster) });

/** The loads on a set of Kubernetes objects, which the first of them creates. */
function kubernetes(objects: number, bytes: number, updates: number) {
  const flags = [`--objects=${objects}`, `--object-bytes=${bytes}`, `--updates=${updates}`];
  const { create, after: withObjects } = dataSet(load("create", 64, ...flags));
  return {
    create,
    update: withObjects(load("update", 64, ...flags)),
    list: withObjects(load("list", 1, ...flags)),
    mixed: withObjects(load("mixed", 20, ...flags)),
    memory: withObjects(memory),
    compacted: withObjects(async (cluster) => {
      await load("update", 64, ...flags)(cluster);
      return { memory: await compactedMiB(cluster) };
    }),
    restartAfter: (quietMs: number) =>
      withObjects(async (cluster) => {
        await sleep(quietMs);
        return restart(cluster);
      }),
  };
}

const small = kubernetes(OBJECTS, 4_096, Math.ceil(2_500 * SECONDS));
const large = kubernetes(LARGE_OBJECTS, 15_000, Math.ceil(LARGE_OBJECTS / 10));

const writeAtFollower: Measure = (cluster) =>
  runLoad(cluster, { work: "write", clients: 64, seconds: SECONDS, isAtFollower: true });

/** As in a real cluster, the kind of load changes, and each round meets a restarted follower. */
const SMALL: Stage = {
  name: "small data",
  scenarios: [
    scenario("Put, 1 client", benchmark("put", 1, 700), { rate: 0.9, cpu: 1.15 }),
    scenario("Put, 64 clients", benchmark("put", 64, 7_000), { rate: 1.5, cpu: 0.65 }),
    scenario("Put, 1,000 clients", benchmark("put", 1_000, 10_000), { rate: 1.55, cpu: 0.6 }),
    scenario("Range, 1 client", benchmark("range", 1, 1_800), { rate: 1.2, cpu: 0.7 }),
    scenario("Range, 64 clients", benchmark("range", 64, 12_000), { rate: 1.65, cpu: 0.46 }),
    scenario("Range, 1,000 clients", benchmark("range", 1_000, 15_000), { rate: 1.55, cpu: 0.4 }),
    scenario("Fan-out", load("fan-out", 1_000), { rate: 1.5 }),
    ...prefixed("Kubernetes", [
      scenario("updates", small.update, { rate: 1.6, cpu: 0.7 }),
      scenario("lists", small.list, { rate: 1.5, cpu: 0.6 }),
      scenario("updates during lists", small.mixed, { p99: 1 }),
      scenario("memory", small.memory, { memory: 1.3 }),
      scenario("restart", small.restartAfter(0), { time: 1.25 }),
    ]),
  ],
};

const HTTP: Stage = {
  name: "HTTP",
  isHttp: true,
  scenarios: prefixed("HTTP", [
    scenario("POST, 64 clients", load("write", 64), { rate: 1.4, p99: 1.5 }),
    scenario("GET, 64 clients", load("read", 64), { rate: 1.7 }),
    scenario("POST at a follower", writeAtFollower, NO_GOALS),
    scenario("POST, 1 client", load("write", 1), NO_GOALS),
    scenario("GET, 1,000 clients", load("read", 1_000), { rate: null, p99: 1.5 }),
    scenario("GET without keep-alive", load("read", 64, "--keep-alive=false"), { rate: 1 }),
    scenario("1,000 new connections", load("arrive", 256, "--arrivals=1000"), { p99: 2 }),
  ]),
};

const FIRST_CALLS = 500;
const PAUSE_SECONDS = 20;

const firstCalls: Measure = async (cluster) => {
  const { rate = Number.NaN } = await load("first-calls", 1, `--calls=${FIRST_CALLS}`)(cluster);
  return { time: (FIRST_CALLS / rate) * 1_000 };
};

/** Shows whether a node loses its optimized code or its heap size while it is idle. */
const burstAfterPause: Measure = async (cluster) => {
  await runLoad(cluster, { work: "write", clients: 64, seconds: 3 * SECONDS });
  await sleep(PAUSE_SECONDS * 1_000);
  return load("write", 64)(cluster);
};

const NEW_CLUSTER: Stage = {
  name: "new cluster",
  isHttp: true,
  isFresh: true,
  scenarios: prefixed("HTTP", [
    scenario(`first ${FIRST_CALLS} calls`, firstCalls, { time: null }),
    scenario("POST after a pause", burstAfterPause, NO_GOALS),
  ]),
};

function light(nodes: "new" | "warm", goal: number | null): Scenario {
  const goals = { put: goal, read: goal, event: goal, requestCpu: goal };
  return scenario(`Light, ${nodes} nodes`, (cluster) => runLightLoad(cluster, nodes), goals);
}

/** Most clusters get a few requests a second, so V8 optimizes their code late. */
const LIGHT: Stage = {
  name: "light load",
  isFresh: true,
  scenarios: [light("new", null), light("warm", 1.5)],
};

const { after: onWarmNodes } = dataSet(warmUpWrites);
/** Keeps most of the work after a start out of the memory of a nearly empty member. */
const STARTED_MS = 5_000;
const SLOW_SYNC_MS = 30;

export const startedMemory: Measure = async (cluster) => {
  await sleep(STARTED_MS);
  return memory(cluster);
};

function watchDelay(perSecond: number, secondsMin: number, goals: Scenario["goals"]): Scenario {
  const seconds = Math.max(SECONDS, secondsMin);
  const puts = { work: "watch-delay", clients: perSecond, seconds } as const;
  const measure = onWarmNodes((cluster) => runLoad(cluster, puts));
  return scenario(`Watch delay, ${perSecond.toLocaleString("en")} writes a second`, measure, goals);
}

/** The nodes hold one key, until the first scenario that needs warm nodes. */
const WAITS: Stage = {
  name: "waits on loopback",
  isFresh: true,
  scenarios: [
    scenario("Nearly empty: memory", startedMemory, { memory: null }),
    scenario("Nearly empty: restart", restart, { time: null }),
    // A p99 needs at least 1,000 puts, which would take 50 seconds at this rate.
    watchDelay(20, 10, { p50: 1.5 }),
    watchDelay(200, 6, { p50: 1.5, p99: 2 }),
    watchDelay(2_000, 4, { p50: 1.5, p99: 2 }),
    {
      name: "Slow follower",
      measure: onWarmNodes((cluster) => measureSlowFollower(cluster, SLOW_SYNC_MS)),
      goals: { put: null, event: null },
      missing: straceMissing,
    },
  ],
};

const FAR_MEMBER: Stage = {
  name: "one far member",
  isFresh: true,
  farRoundTripMs: 40,
  scenarios: [scenario("Far member", onWarmNodes(measureFarMember), { put: 1.15, event: 1.15 })],
};

const LARGE: Stage = {
  name: "large data",
  isFresh: true,
  scenarios: prefixed("Large", [
    scenario("creates", large.create, { rate: 1.1 }),
    scenario("updates", large.update, { rate: 2 }),
    scenario("lists", large.list, { rate: 4 }),
    scenario("updates during lists", large.mixed, { p99: 1 }),
    scenario("memory", large.memory, { memory: 1.1 }),
    scenario("restart after a quiet minute", large.restartAfter(60_000), { time: 2 }),
  ]),
};

const manyKeys = dataSet(load("fill-keys", 8, `--keys=${KEYS}`));

const steadyPuts: Measure = async (cluster) => {
  const puts = { work: "overwrite-keys", clients: 2_000, flags: [`--keys=${KEYS}`] } as const;
  // The keys were created in transactions, so the code for single puts is still cold.
  await runLoad(cluster, { ...puts, seconds: 5 });
  return runLoad(cluster, { ...puts, seconds: KEYS_SECONDS });
};

const MANY_KEYS: Stage = {
  name: "a million keys",
  isFresh: true,
  scenarios: prefixed("Million keys", [
    scenario("load", manyKeys.create, { rate: 1.2 }),
    scenario("2,000 puts a second", manyKeys.after(steadyPuts), { p999: 0.5, longest: 0.5 }),
    scenario("memory", manyKeys.after(memory), { memory: 1.1 }),
    scenario("restart", manyKeys.after(restart), { time: 0.8 }),
  ]),
};

const MUTUAL_TLS: Stage = {
  name: "mutual TLS",
  hasTls: true,
  scenarios: prefixed("Mutual TLS", [
    scenario("put, 64 clients", benchmark("put", 64, 6_000), { rate: 1.3 }),
    scenario("range, 64 clients", benchmark("range", 64, 12_000), { rate: 1.3 }),
    scenario("HTTP/1.1 get", load("read", 64), NO_GOALS),
    scenario("HTTP/2 get", load("read", 64, "--http2"), NO_GOALS),
  ]),
};

const DISTANCE: Stage = {
  name: "distance",
  roundTripMs: 20,
  scenarios: prefixed("Distance", [
    scenario("put", load("paced-put", 100), { p50: 1.1 }),
    scenario("range", load("paced-range", 100), { p50: 0.75 }),
  ]),
};

/** `perSecond` scales the count, as in `benchmark`. */
function followerRange(clients: number, perSecond: number): Measure {
  return (cluster) => readAtFollower(cluster, { clients, count: Math.ceil(perSecond * SECONDS) });
}

const FOLLOWER: Stage = {
  name: "reads at a follower",
  scenarios: prefixed("Follower", [
    scenario("range, 1 client", followerRange(1, 1_000), { rate: 1 }),
    scenario("range, 64 clients", followerRange(64, 10_000), { rate: 1 }),
  ]),
};

const DISTANT_FOLLOWER: Stage = {
  name: "reads at a distant follower",
  roundTripMs: 10,
  scenarios: [scenario("Follower: range, 10 ms apart", followerRange(1, 100), { p50: 0.62 })],
};

const idle: Measure = async (cluster) => ({ idle: await idlePercent(cluster) });
const killedLeader: Measure = async (cluster) => ({ time: await killedLeaderMs(cluster) });
const frozenLeader: Measure = async (cluster) => ({ time: await frozenLeaderMs(cluster) });
/** Election timeouts are random, so a few failovers say little. */
const FAILOVER_ROUNDS = 15;

/** With this timeout, both servers send a heartbeat every 100 ms. */
const EQUAL_FAILOVER: Stage = {
  name: "failover at equal timeouts",
  electionMs: 1_000,
  roundsMin: FAILOVER_ROUNDS,
  scenarios: prefixed("Failover", [
    scenario("frozen leader, equal timeouts", frozenLeader, { time: null }),
    scenario("killed leader, equal timeouts", killedLeader, { time: 0.1 }),
  ]),
};

const DEFAULT_FAILOVER: Stage = {
  name: "failover at default timeouts",
  roundsMin: FAILOVER_ROUNDS,
  scenarios: prefixed("Failover", [
    scenario("frozen leader", frozenLeader, { time: null }),
    scenario("killed leader", killedLeader, { time: 0.1 }),
  ]),
};

const AT_REST: Stage = {
  name: "at rest",
  isFresh: true,
  scenarios: [
    scenario("Idle CPU, share of a core", idle, { idle: null }),
    scenario("Kubernetes: memory after a compaction", small.compacted, { memory: 0.8 }),
  ],
};

export const STAGES: readonly Stage[] = [
  SMALL,
  HTTP,
  NEW_CLUSTER,
  LIGHT,
  WAITS,
  FAR_MEMBER,
  MUTUAL_TLS,
  DISTANCE,
  FOLLOWER,
  DISTANT_FOLLOWER,
  EQUAL_FAILOVER,
  DEFAULT_FAILOVER,
  AT_REST,
  MANY_KEYS,
  LARGE,
];
