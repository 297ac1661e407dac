/** Runs the load programs: etcd's `benchmark`, and the one in `load/`. */
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { KEY, type ServerCluster } from "./cluster.ts";
import { programOf } from "./programs.ts";

const run = promisify(execFile);

export interface Measured {
  /** Operations per second. */
  readonly rate: number;
  /** In milliseconds. */
  readonly p50: number;
  readonly p99: number;
  /** Only `runLoad` measures these two. */
  readonly p999?: number;
  readonly longest?: number;
  /** The CPU time of all servers per operation, in microseconds. */
  readonly cpu: number;
}

/** The median times of a light load, and the CPU time of all servers per request, in ms. */
type LightTimes = Readonly<Record<"put" | "read" | "event" | "requestCpu", number>>;

/** The median and the shortest times of puts and events at a follower, in ms. */
export type FollowerTimes = Readonly<
  Record<"put" | "event" | "shortestPut" | "shortestEvent", number>
>;

/** What a load program reports: its figures, and the number of operations. */
type Counted<Figures> = Figures & { readonly count: number };

const ONE_NODE_WORKS = [
  "write",
  "read",
  "first-calls",
  "guess",
  "arrive",
  "fill-keys",
  "overwrite-keys",
] as const;

export interface Load {
  /** See load/main.go. `ONE_NODE_WORKS` go to the leader, and the others to all nodes. */
  readonly work:
    | (typeof ONE_NODE_WORKS)[number]
    | "create"
    | "update"
    | "list"
    | "mixed"
    | "fan-out"
    | "watch-delay"
    | "warm-up-writes"
    | "paced-put"
    | "paced-range";
  readonly clients: number;
  readonly seconds: number;
  readonly flags?: readonly string[];
  /** Sends an HTTP load to a follower instead of the leader. */
  readonly isAtFollower?: boolean;
}

async function endpointsOf(cluster: ServerCluster, { work, isAtFollower }: Load): Promise<string> {
  if (!ONE_NODE_WORKS.some((each) => each === work)) return cluster.urls.join(",");
  const leader = await cluster.leader();
  return cluster.urls[isAtFollower === true ? cluster.after(leader) : leader] as string;
}

export async function runLoad(cluster: ServerCluster, load: Load): Promise<Measured> {
  return runAt<Omit<Measured, "cpu">>(cluster, await endpointsOf(cluster, load), load);
}

/** Runs a load that depends on the nodes' roles. Throws if they may have changed meanwhile. */
export async function underOneLeader<Figures>(
  cluster: ServerCluster,
  load: (leader: number) => Promise<Figures>,
): Promise<Figures> {
  const term = await cluster.term();
  const figures = await load(await cluster.leader());
  if ((await cluster.term()) !== term) throw new Error("an election took place during the load");
  return figures;
}

const LIGHT = { work: "light", clients: 15, seconds: 15 } as const;
/** Keeps the compilation and garbage collection after the warm-up out of the CPU time. */
const WARM_UP_PAUSE_MS = 2_000;

/** Puts at the leader, and reads and watches at a follower. Throws if the leader changes. */
export function runLightLoad(cluster: ServerCluster, nodes: "new" | "warm"): Promise<LightTimes> {
  return underOneLeader(cluster, async (leader) => {
    const endpoints = leaderAndFollower(cluster, leader);
    if (nodes === "warm") {
      await runAt(cluster, endpoints, { ...LIGHT, work: "warm-up" });
      await sleep(WARM_UP_PAUSE_MS);
    }
    const { cpu, ...times } = await runAt<Omit<LightTimes, "requestCpu">>(
      cluster,
      endpoints,
      LIGHT,
    );
    return { ...times, requestCpu: cpu / 1_000 };
  });
}

/** Puts at the node after the leader, and then watches there for puts at the leader. */
export function runFollowerLoad(cluster: ServerCluster, leader: number): Promise<FollowerTimes> {
  const load = { work: "at-follower", clients: 15, seconds: 5 };
  return runAt<FollowerTimes>(cluster, leaderAndFollower(cluster, leader), load);
}

/** Gives every node puts to serve, and events to send. */
export async function warmUpWrites(cluster: ServerCluster): Promise<Measured> {
  const figures = await runLoad(cluster, { ...LIGHT, work: "warm-up-writes" });
  await sleep(WARM_UP_PAUSE_MS);
  return figures;
}

function leaderAndFollower(cluster: ServerCluster, leader: number): string {
  return [leader, cluster.after(leader)].map((at) => cluster.urls[at]).join(",");
}

function runAt<Figures>(
  cluster: ServerCluster,
  endpoints: string,
  { work, clients, seconds, flags = [] }: Omit<Load, "work"> & { readonly work: string },
) {
  const args = [
    `--endpoints=${endpoints}`,
    `--clients=${clients}`,
    `--duration=${seconds}s`,
    `--api=${cluster.kind.name}`,
    `--authorization=${cluster.authorization}`,
    ...cluster.clientFlags,
    ...flags,
    work,
  ];
  return measured(cluster, async () => {
    return JSON.parse((await run(programOf("load"), args)).stdout) as Counted<Figures>;
  });
}

export interface Benchmark {
  readonly work: "put" | "range";
  readonly clients: number;
  /** The number of requests, because the tool has no time limit option. */
  readonly count: number;
  /** The index of the node that gets the requests. The default is the leader. */
  readonly at?: number;
}

export async function runBenchmark(
  cluster: ServerCluster,
  { work, clients, count, at }: Benchmark,
): Promise<Measured & { readonly shortest: number }> {
  const put = ["put", "--key-size=10", "--val-size=256", "--key-space-size=10000"];
  const args = [
    `--endpoints=${cluster.urls[at ?? (await cluster.leader())]}`,
    `--conns=${Math.min(8, clients)}`,
    `--clients=${clients}`,
    ...cluster.clientFlags,
    ...(work === "put" ? put : ["range", KEY]),
    `--total=${count}`,
  ];
  return measured(cluster, async () => {
    const { stdout } = await run(programOf("benchmark"), args, { maxBuffer: 2 ** 27 });
    const errors = stdout.indexOf("Error distribution");
    if (errors >= 0) throw new Error(stdout.slice(errors));
    const number = (pattern: RegExp) => Number(pattern.exec(stdout)?.[1]);
    const rate = number(/Requests\/sec:\s+([\d.]+)/);
    const [p50, p99] = [number(/50% in ([\d.]+)/), number(/99% in ([\d.]+)/)];
    const shortest = 1_000 * number(/Fastest:\s+([\d.]+)/);
    return { count, rate, shortest, p50: 1_000 * p50, p99: 1_000 * p99 };
  });
}

async function measured<Figures>(cluster: ServerCluster, work: () => Promise<Counted<Figures>>) {
  const { cpuSeconds } = cluster;
  const { count, ...figures } = await work();
  const cpu = ((cluster.cpuSeconds - cpuSeconds) * 1e6) / count;
  return { ...figures, cpu };
}
