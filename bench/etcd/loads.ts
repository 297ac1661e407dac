/** Loads both servers by HTTP, with wrk, and by gRPC, with the program `benchmark` of etcd. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import type { ServerCluster } from "./cluster.ts";
import { programOf, wrkPath } from "./programs.ts";

const run = promisify(execFile);

export interface Load {
  /** `guess`: each client sends Quorate up to four wrong passwords a second. */
  readonly work: "write" | "read" | "guess";
  readonly clients: number;
  /** Only the leader gets requests, or all nodes do. */
  readonly target: "leader" | "all";
}

/** Latencies in milliseconds. */
export interface Measured {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  /** The processor time of all servers for one request, in microseconds. */
  readonly cpuMicros: number;
}

interface Counted extends Omit<Measured, "cpuMicros"> {
  readonly count: number;
}

export async function byHttp(cluster: ServerCluster, load: Load, seconds: number) {
  return measured(cluster, async () => {
    const urls = await urlsOf(cluster, load);
    const each = Math.ceil(load.clients / urls.length);
    const script = join(import.meta.dirname, "requests.lua");
    const { kind, authorization } = cluster;
    const env = { ...process.env, SERVER: kind.name, WORK: load.work, AUTH: authorization };
    const outputs = await Promise.all(
      urls.map((url) =>
        run(wrkPath(), ["-t1", `-c${each}`, `-d${seconds}s`, "-s", script, url], { env }),
      ),
    );
    const all = outputs.map(({ stdout }) => resultOf(stdout));
    return {
      count: all.reduce((sum, { count }) => sum + count, 0),
      perSecond: all.reduce((sum, { count, us }) => sum + (count * 1e6) / us, 0),
      p50: Math.max(...all.map(({ p50 }) => p50)) / 1_000,
      p99: Math.max(...all.map(({ p99 }) => p99)) / 1_000,
    };
  });
}

/** The line that `requests.lua` prints. Throws if requests have failed. */
function resultOf(stdout: string) {
  const line = stdout.split("\n").find((text) => text.startsWith("{")) ?? "{}";
  const result = JSON.parse(line) as Record<"count" | "us" | "p50" | "p99" | "errors", number>;
  if (result.errors !== 0) throw new Error(`${result.errors} requests have failed`);
  return result;
}

/** `total`: the number of requests, as the program does not stop after a time. */
export async function byGrpc(cluster: ServerCluster, load: Load, total: number) {
  return measured(cluster, async () => {
    const { clients, work } = load;
    const args = ["--endpoints", (await urlsOf(cluster, load)).join(",")];
    args.push("--conns", String(Math.min(66, clients)), "--clients", String(clients));
    if (work === "write") args.push("put", "--val-size=256", "--key-size=10");
    if (work === "write") args.push("--key-space-size=10000");
    if (work === "read") args.push("range", "key-000001");
    const options = { maxBuffer: 2 ** 27 };
    const { stdout } = await run(programOf("benchmark"), [...args, "--total", `${total}`], options);
    const number = (pattern: RegExp) => Number(pattern.exec(stdout)?.[1]);
    return {
      count: total,
      perSecond: number(/Requests\/sec:\s+([\d.]+)/),
      p50: 1_000 * number(/50% in ([\d.]+)/),
      p99: 1_000 * number(/99% in ([\d.]+)/),
    };
  });
}

async function urlsOf(cluster: ServerCluster, { target }: Load): Promise<readonly string[]> {
  if (target === "all") return cluster.urls;
  return cluster.urls.slice(await cluster.leader()).slice(0, 1);
}

async function measured(cluster: ServerCluster, work: () => Promise<Counted>): Promise<Measured> {
  const before = cluster.cpuSeconds;
  const { count, ...result } = await work();
  return { ...result, cpuMicros: ((cluster.cpuSeconds - before) * 1e6) / count };
}
