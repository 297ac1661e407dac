/**
 * `make bench NAME=usage`: measures whether `du` on a million keys delays writes, and what the
 * traffic counters and 100 prefix quotas cost a put.
 */
import { QuorateClient } from "../src/client/index.ts";
import { Traffic } from "../src/service/statistics/traffic.ts";
import type { Key } from "../src/core/kv/mvcc/key.ts";
import { Keyspace } from "../src/core/kv/mvcc/keyspace.ts";
import { exceededQuota } from "../src/core/kv/prefix-growth.ts";
import { PrefixQuotas } from "../src/core/kv/prefix-quotas.ts";
import { nodeClock } from "../src/lib/clock.nodejs.ts";
import { cpuSeconds } from "./child.ts";
import { type BenchCluster, startCluster } from "./cluster.ts";
import { writeAtFixedRate } from "./fixed-rate.ts";
import { load, putRequest } from "./load.ts";
import { median } from "./median.ts";

const KEYS = Number(process.env["KEYS"] ?? 1_000_000);
const ROUNDS = Number(process.env["ROUNDS"] ?? 10);
const SECONDS = Number(process.env["SECONDS"] ?? 2);
const DU_ROUNDS = Number(process.env["DU_ROUNDS"] ?? 2);
const QUOTAS = 100;
const KEYS_PER_TXN = 125;
const TXNS_IN_FLIGHT = 8;
const STEPS = 50_000;
/** The quotas are about half used. */
const KEYS_MAX = (2 * KEYS) / QUOTAS + 2_000;
const BYTES_MAX = 400 * KEYS_MAX;
const VALUE = "x".repeat(256);
const PREFIXES = Array.from({ length: QUOTAS }, (_, at) => `bench/${at}/`);

/** Consecutive keys are under different quotas. */
function keyAt(number: number): Key {
  return `bench/${number % QUOTAS}/${number}` as Key;
}

async function fill(client: QuorateClient): Promise<void> {
  let next = 0;
  const write = async () => {
    while (next < KEYS) {
      const keys = Array.from({ length: KEYS_PER_TXN }, () => keyAt(next++));
      await client.txn({ success: keys.map((key) => ({ put: { key, value: "x" } })) });
    }
  };
  await Promise.all(Array.from({ length: TXNS_IN_FLIGHT }, write));
}

/** Writes at a fixed rate, while one client repeats `du` on the same node. */
async function writesDuringDu(url: string, client: QuorateClient, depth: number | null) {
  const writing = new AbortController();
  const writes = writeAtFixedRate({ url, key: "bench/probe", perSecond: 500, seconds: SECONDS });
  void writes.finally(() => writing.abort());
  const times: number[] = [];
  while (!writing.signal.aborted) {
    if (depth === null) break;
    const startedAt = performance.now();
    await client.usage({ prefix: "bench/", depth, limit: 1_000 });
    times.push(performance.now() - startedAt);
  }
  const { p50, p99, longest, errors } = await writes;
  const figures = { "du ms": median(times), "p50 ms": p50, "p99 ms": p99, "longest ms": longest };
  const rounded = Object.entries(figures).map(([name, ms]) => [name, ms.toFixed(1)] as const);
  return { ...Object.fromEntries(rounded), errors };
}

async function measureDu(url: string, client: QuorateClient): Promise<void> {
  const depths = { none: null, [`${QUOTAS} children`]: 1, [`${KEYS} children`]: 2 };
  const rows = [];
  await writesDuringDu(url, client, null);
  for (let round = 0; round < DU_ROUNDS; round++) {
    for (const [du, depth] of Object.entries(depths)) {
      rows.push({ du, ...(await writesDuringDu(url, client, depth)) });
    }
  }
  console.table(rows);
}

let written = KEYS;

/** Every put creates a key, because a write that does not grow its prefix skips the check. */
async function createKeys({ urls, pids }: BenchCluster) {
  const cpu = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const [cpuBefore, writtenBefore] = [cpu(), written];
  const { perSecond, errors } = await load({
    urls: urls.slice(0, 1),
    connections: 64,
    seconds: SECONDS,
    request: () => ({
      ...putRequest("", VALUE),
      setupRequest: (request) => ({ ...request, path: `/v1/kv/${keyAt(written++)}` }),
    }),
  });
  if (errors > 0) throw new Error(`${errors} puts failed`);
  return { perSecond, cpuMicros: (1e6 * (cpu() - cpuBefore)) / (written - writtenBefore) };
}

/** Alternates the order within each pair of runs. Returns the CPU time of a put, in µs. */
async function measurePuts(cluster: BenchCluster, { quotas }: QuorateClient): Promise<number> {
  const run = async (hasQuotas: boolean) => {
    const limits = { maxBytes: BYTES_MAX, maxKeys: KEYS_MAX };
    await Promise.all(
      PREFIXES.map(
        async (each) => await (hasQuotas ? quotas.set(each, limits) : quotas.delete(each)),
      ),
    );
    return createKeys(cluster);
  };
  await run(true);
  const pairs = [];
  for (let round = 0; round < ROUNDS; round++) {
    const isFirst = round % 2 === 0;
    const [one, other] = [await run(isFirst), await run(!isFirst)];
    pairs.push(isFirst ? { limited: one, free: other } : { limited: other, free: one });
  }
  const ratios = pairs.map(({ limited, free }) => limited.perSecond / free.perSecond);
  const cpuMicros = median(pairs.map(({ free }) => free.cpuMicros));
  console.table({
    "puts per second, without quotas": median(pairs.map(({ free }) => free.perSecond)),
    "rate with quotas / without: median": median(ratios).toFixed(3),
    "rate with quotas / without: lowest": Math.min(...ratios).toFixed(3),
    "rate with quotas / without: highest": Math.max(...ratios).toFixed(3),
    "CPU of all nodes per put, µs": cpuMicros.toFixed(1),
  });
  return cpuMicros;
}

function microsPerStep(step: (key: Key) => unknown): number {
  const rounds = Array.from({ length: 3 }, () => {
    const keys = Array.from({ length: STEPS }, (_, at) => keyAt(KEYS + at));
    const startedAt = performance.now();
    for (const key of keys) step(key);
    return (1_000 * (performance.now() - startedAt)) / STEPS;
  });
  return median(rounds);
}

/**
 * Times the added work alone, because the counters cannot be turned off, and because rates vary by
 * more than the cost. One node counts a put, and all three check it.
 */
function measureAddedWork(putMicros: number): void {
  const keyspace = new Keyspace();
  for (let at = 0; at < KEYS; at++) {
    keyspace.put(keyAt(at), Buffer.from("x"), { revision: 2, lease: undefined });
  }
  const limits = { isPerChild: false, bytesMax: BYTES_MAX, keysMax: KEYS_MAX };
  const quotas = new PrefixQuotas(PREFIXES.map((each) => ({ prefix: each as Key, ...limits })));
  const traffic = new Traffic(nodeClock);
  const [actor, value] = [{ client: "127.0.0.1", author: null }, Buffer.from(VALUE)];
  const counting = microsPerStep((key) => {
    traffic.onWrite(actor, { type: "put", key, value, conditions: [], returnPrevious: false });
  });
  // The write makes cached bounds age as they do in a node. Its own time is subtracted.
  const write = (key: Key) => {
    keyspace.get(key);
    keyspace.put("other" as Key, value, { revision: 2, lease: undefined });
  };
  const writing = microsPerStep(write);
  const checking = microsPerStep((key) => {
    exceededQuota(keyspace, quotas, { puts: [{ key, valueBytes: value.length }], deletes: [] });
    write(key);
  });
  const added = counting + 3 * (checking - writing);
  console.table({
    "counting a put, µs": counting.toFixed(2),
    "checking it on one node, µs": (checking - writing).toFixed(2),
    "added to the CPU of a put, % (target: 3)": ((100 * added) / putMicros).toFixed(1),
  });
}

async function measureCluster(): Promise<number> {
  const cluster = await startCluster();
  const [leader = ""] = cluster.urls;
  const client = new QuorateClient({ endpoints: [leader], timeoutMs: 60_000 });
  try {
    await fill(client);
    if (DU_ROUNDS > 0) await measureDu(leader, client);
    return await measurePuts(cluster, client);
  } finally {
    await client.close();
    await cluster.stop();
  }
}

measureAddedWork(await measureCluster());
