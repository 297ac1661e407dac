/** A benchmark cluster: one process per node on loopback, with empty data directories. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../test/support/cluster.ts";
import { PROGRAM } from "../test/support/node-process.ts";

/** A running cluster of the benchmark. */
export interface BenchCluster {
  /** Client URLs, the leader's first. */
  readonly urls: readonly string[];
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

/** Starts three nodes with the default timeouts, and waits until every node is ready. */
export async function startCluster({
  settings = {},
  program = PROGRAM,
} = {}): Promise<BenchCluster> {
  // The directory for temporary files may be in memory, where a sync costs nothing.
  const parent = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));
  const cluster = await Cluster.start({
    settings,
    program,
    parent,
    standalone: true,
    stopped: true,
  });
  for (const member of cluster.members) member.start({ "log-level": "warn" }, ["election-ms"]);
  await cluster.ready();
  const leader = await cluster.leader();
  const members = [leader, ...cluster.members.filter((member) => member !== leader)];
  return {
    urls: members.map(({ url }) => url),
    pids: members.map(({ process }) => process.pid),
    stop: async () => {
      await cluster[Symbol.asyncDispose]();
      rmSync(parent, { recursive: true, force: true });
    },
  };
}

/** Resident memory of a process, in MiB. */
export function residentMiB(pid: number): number {
  const kib = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
  return Math.round(Number(kib) / 1024);
}

/** Sends the signal, and waits until the process exits. */
export async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await once(child, "exit");
}
