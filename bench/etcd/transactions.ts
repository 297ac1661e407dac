/**
 * `make bench NAME=transactions`: the time and memory of one transaction that compares and writes
 * 1,000 or 10,000 keys, through each interface, beside etcd's JSON gateway. Each case gets new
 * clusters, which take turns. It fails if a transaction causes an election.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { QuorateClient } from "../../src/client/index.ts";
import { residentMiB } from "../cluster.ts";
import { median } from "../median.ts";
import { ETCD, PROGRAM_ENV, QUORATE, ServerCluster, type ServerKind } from "./cluster.ts";
import { prepareAll, QUORATE_PROGRAM } from "./programs.ts";

/** Creates the keys under a new prefix. A command resolves to its peak memory, in MiB. */
type Write = (url: string, prefix: string) => Promise<number | void>;

interface Cost {
  readonly ms: number;
  /** The largest growth of a node's resident memory during the write. */
  readonly nodeMiB: number;
  readonly ownMiB: number;
}

const ROUNDS = Number(process.env["ROUNDS"] ?? 5);
const PORT = Number(process.env["PORT"] ?? 23_000);
const COUNTS = [1_000, 10_000];
const VALUE = "x".repeat(256);
const PRINT_PEAK =
  "data:text/javascript,process.on('exit',()=>console.error(process.resourceUsage().maxRSS))";
const ETCD_FLAGS = ["--max-txn-ops", "10000", "--max-request-bytes", String(8 * 2 ** 20)];
const LARGE_ETCD: ServerKind = {
  ...ETCD,
  command: (node) => [...ETCD.command(node), ...ETCD_FLAGS],
};

async function post(url: string, body: object): Promise<void> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  assert.equal(((await response.json()) as { succeeded?: boolean }).succeeded, true);
}

function etcdWrite(names: readonly string[]): Write {
  return (url, prefix) => {
    const keys = names.map((name) => btoa(prefix + name));
    return post(`${url}/v3/kv/txn`, {
      compare: keys.map((key) => ({ key, target: "MOD", mod_revision: 0 })),
      success: keys.map((key) => ({ request_put: { key, value: btoa(VALUE) } })),
    });
  };
}

function quorateWrites(names: readonly string[], folder: string): Record<string, Write> {
  const txnOf = (prefix: string) => ({
    compare: names.map((name) => ({ key: prefix + name, exists: false })),
    success: names.map((name) => ({ put: { key: prefix + name, value: VALUE } })),
  });
  return {
    HTTP: (url, prefix) => post(`${url}/v1/txn`, txnOf(prefix)),
    async client(url, prefix) {
      const client = new QuorateClient({ endpoints: [url] });
      const { succeeded } = await client.txn(txnOf(prefix)).finally(() => client.close());
      assert(succeeded);
    },
    async push(url, prefix) {
      const args = ["--import", PRINT_PEAK, QUORATE_PROGRAM, "push", folder, prefix, "--yes"];
      const env = { ...PROGRAM_ENV, QUORATE_ENDPOINTS: url };
      return Number((await promisify(execFile)(process.execPath, args, { env })).stderr) / 1024;
    },
  };
}

function peakMiB(pid: number): number {
  return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;
}

async function costOf(cluster: ServerCluster, write: Write, prefix: string): Promise<Cost> {
  const [url, term] = [await cluster.leaderUrl(), await cluster.term()];
  // This resets the peak to the current resident memory.
  for (const pid of cluster.pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const before = cluster.pids.map(residentMiB);
  const startedAt = performance.now();
  const ownMiB = (await write(url, prefix)) ?? 0;
  const ms = performance.now() - startedAt;
  assert.equal(await cluster.term(), term, `${cluster.kind.name} had an election`);
  const growths = cluster.pids.map((pid, at) => peakMiB(pid) - (before[at] ?? 0));
  return { ms, nodeMiB: Math.max(...growths), ownMiB };
}

function rangeOf(values: readonly number[]): string {
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)];
  return `${middle.toFixed(2)} (${low.toFixed(2)} to ${high.toFixed(2)})`;
}

/** Resolves to the cells of one row. The first round, on new nodes, counts too. */
async function measure(write: Write, peerWrite: Write): Promise<readonly string[]> {
  const [quorate, etcd] = [
    new ServerCluster(QUORATE, PORT),
    new ServerCluster(LARGE_ETCD, PORT + 20),
  ];
  const [own, peer]: [Cost[], Cost[]] = [[], []];
  try {
    await Promise.all([quorate.ready(), etcd.ready()]);
    for (let round = 0; round < ROUNDS; round++) {
      own.push(await costOf(quorate, write, `release-${round}/`));
      peer.push(await costOf(etcd, peerWrite, `release-${round}/`));
    }
  } finally {
    await Promise.all([quorate.stop(), etcd.stop()]);
  }
  const ratios = own.map(({ ms }, round) => ms / (peer[round]?.ms ?? Number.NaN));
  const times = [own, peer].map((costs) => median(costs.map(({ ms }) => ms)).toFixed(0));
  const growths = [own, peer].map((costs) => Math.max(...costs.map(({ nodeMiB }) => nodeMiB)));
  const ownMiB = Math.max(...own.map((cost) => cost.ownMiB));
  const memory = growths.map((mib) => mib.toFixed(0)).join(" / ");
  return [...times, rangeOf(ratios), memory, ownMiB === 0 ? "" : ownMiB.toFixed(0)];
}

prepareAll(["etcd"]);
console.info("|Figure|Quorate, ms|etcd, ms|Ratio|Growth of a node, MiB|Command, MiB|");
for (const count of COUNTS) {
  const names = Array.from({ length: count }, (_, at) => `service-${at}.yaml`);
  const folder = mkdtempSync(join(tmpdir(), "quorate-bench-"));
  try {
    for (const name of names) writeFileSync(join(folder, name), VALUE);
    for (const [name, write] of Object.entries(quorateWrites(names, folder))) {
      const cells = await measure(write, etcdWrite(names));
      console.info(
        `|Transaction of ${count.toLocaleString("en")} keys: ${name}|${cells.join("|")}|`,
      );
    }
  } finally {
    rmSync(folder, { recursive: true });
  }
}
