/**
 * Reports latency and CPU time against their targets: `node bench/targets.ts`, and the last part of
 * `make bench`. Tests count steps instead, because these figures depend on the machine.
 */
import { LONG_TASK_MS, cpuTimeMs } from "../src/server/process/event-loop-monitor.ts";
import { rulesOfFormat } from "../src/core/kv/rules.ts";
import { longHistory } from "../test/verify/checker/long-history.ts";
import { checkWitness } from "../test/verify/checker/witness.ts";
import { peerTargets } from "../test/verify/fuzz/peer-targets.ts";
import { fuzzAll } from "../test/verify/fuzz/runner.ts";
import { storageTargets } from "../test/verify/fuzz/storage-targets.ts";
import { call, put } from "../test/support/client.ts";
import { Cluster, type ClusterOptions } from "../test/support/cluster.ts";
import { apply } from "../test/core/kv/fixtures.ts";
import * as large from "../test/core/kv/large-stores.ts";
import { collect } from "../test/support/memory-in-use.ts";

/** Scales the size of the data sets. */
const SCALE = Number(process.env["SCALE"] ?? 1);
const ONE_WAY_MS = 50;

/** Prints a figure as soon as it is known. */
export function report(what: string, ms: number, targetMs: number): void {
  const figures = `${ms.toFixed(1).padStart(8)} ms, target ${String(targetMs).padStart(5)} ms`;
  console.info(`${what.padEnd(52)}${figures}${ms > targetMs ? "  MISSED" : ""}`);
}

function processorMsOf(step: () => unknown): number {
  const before = cpuTimeMs();
  step();
  return cpuTimeMs() - before;
}

async function elapsedMsOf(request: () => Promise<unknown>): Promise<number> {
  const before = performance.now();
  await request();
  return performance.now() - before;
}

/** The longest step of each kind. */
function storeSteps(): void {
  const runs = [
    ["keys", 300_000, large.manyKeys],
    ["keys on one lease", 100_000, large.manyKeysOnOneLease],
    ["leases", 100_000, large.manyLeases],
  ] as const;
  const targets: Record<string, number> = { freeze: 10, "list a page": 20, "list no keys": 20 };
  for (const [name, size, run] of runs) {
    const count = Math.round(size * SCALE);
    const longest = new Map<string, number>();
    collect();
    run(count, (kind, step) => {
      longest.set(kind, Math.max(processorMsOf(step), longest.get(kind) ?? 0));
    });
    for (const [kind, ms] of longest) {
      report(`${count} ${name}: ${kind}`, ms, targets[kind] ?? LONG_TASK_MS);
    }
  }
}

function otherWork(): void {
  const store = large.filled(Math.round((SCALE * rulesOfFormat(1).txnKeysMax) / 2));
  const read = (count: number) => processorMsOf(() => apply(store, large.readsOfAll(count)));
  report("a transaction that reads many keys", read(1), LONG_TASK_MS);
  report("a transaction that reads too much", read(127), LONG_TASK_MS);
  apply(store, large.DELETE_ALL);
  report("a transaction that reads deleted keys", read(127), LONG_TASK_MS);

  const turns = Math.ceil(10 * SCALE);
  const tallies = fuzzAll([...peerTargets, ...storageTargets], { seed: "bench", turns });
  const slowestMs = Math.max(...tallies.map((tally) => tally.slowestMs));
  report("the slowest damaged input of any decoder", slowestMs, LONG_TASK_MS);

  const history = longHistory(Math.round(100_000 * SCALE));
  const checkMs = processorMsOf(() => checkWitness(history));
  report(`checking a history of ${history.length} operations`, checkMs, 8_000);
}

async function withCluster(
  options: ClusterOptions,
  measure: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const cluster = await Cluster.start(options);
  try {
    await measure(cluster);
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
}

async function distantWrites(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  const delay = { minMs: ONE_WAY_MS, maxMs: ONE_WAY_MS };
  for (const { proxy } of cluster.members) proxy?.slowDown(delay);
  const times: number[] = [];
  for (let at = 0; at < 20; at++) times.push(await elapsedMsOf(() => put(leader, "k", "v")));
  const what = `the fastest write, ${2 * ONE_WAY_MS} ms round trip`;
  report(what, Math.min(...times), 3.5 * ONE_WAY_MS);
}

/** Requests that would take seconds if the node did not refuse them early. */
async function costlyRequests(cluster: Cluster): Promise<void> {
  const { url } = await cluster.leader();
  await call(`${url}/v1/auth`, { method: "PUT", body: { enabled: true, password: "root" } });
  const password = `a${"\u0301".repeat(20_000)}${"\u0327".repeat(20_000)}`;
  const requests = [
    ["a very long password", "auth/authenticate", JSON.stringify({ name: "root", password })],
    ["a million messages", "auth/status", "{}".repeat(1_000_000)],
    ["a million filters", "watch", `{"create_request":{"filters":[${"0,".repeat(1_000_000)}0]}}`],
  ] as const;
  for (const [what, path, body] of requests) {
    const send = async () => (await fetch(`${url}/v3/${path}`, { method: "POST", body })).text();
    report(`refusing ${what}`, await elapsedMsOf(send), 1_000);
  }
}

export async function reportTargets(): Promise<void> {
  await withCluster({ partitionable: true, settings: { "election-ms": 2_000 } }, distantWrites);
  await withCluster({ size: 1 }, costlyRequests);
  storeSteps();
  otherWork();
}

if (import.meta.main) await reportTargets();
