/**
 * `node bench/backup.ts`: measures how long a backup blocks the event loop of the node that serves
 * it, under full write load, compared with the same load without a backup. Finally, it restores a
 * backup and compares the state hash.
 *
 * `MEGABYTES` is the size of the state (default 1000, in values of 1 KB), `SECONDS` the duration of
 * the baseline, and `NODES` the size of the cluster (default 3).
 */
import { mkdtempSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { SnapshotScanner } from "../src/core/storage/snapshot-format.ts";
import { Cluster } from "../test/support/cluster.ts";
import { NodeProcess } from "../test/support/node-process.ts";
import { type BenchCluster, residentMiB, startCluster } from "./cluster.ts";
import { fill, VALUE } from "./fill.ts";
import { load, putRequest } from "./load.ts";
import { type LoopDelay, loopDelayOf, withLoopDelay } from "./loop-delay.ts";

const MEGABYTES = Number(process.env["MEGABYTES"] ?? 1_000);
const SECONDS = Number(process.env["SECONDS"] ?? 10);
const NODES = Number(process.env["NODES"] ?? 3);
const KEYS_PER_MEGABYTE = 1_000;
const WRITERS = 64;

/** One row of the table. Times in milliseconds. */
interface Row extends LoopDelay {
  readonly what: string;
  readonly seconds: number;
  readonly writesPerSecond: number;
  readonly writeP99: number;
  readonly memoryMiB: number;
}

interface Copy {
  readonly revision: string;
  readonly bytes: number;
  readonly seconds: number;
}

/** Downloads a backup to a file, and validates it. */
async function backUp(url: string, file: string): Promise<Copy> {
  const startedAt = performance.now();
  const response = await fetch(`${url}/v1/admin/backup`);
  if (!response.ok || response.body === null) throw new Error(await response.text());
  const scanner = new SnapshotScanner();
  const handle = await open(file, "w");
  let bytes = 0;
  for await (const piece of response.body) {
    scanner.push(piece);
    await handle.writeFile(piece);
    bytes += piece.length;
  }
  scanner.finish();
  await handle.close();
  const revision = response.headers.get("quorate-revision") ?? "";
  return { revision, bytes, seconds: (performance.now() - startedAt) / 1_000 };
}

/** The state hash at a revision. */
async function hashAt(url: string, revision: string): Promise<string> {
  const response = await fetch(`${url}/v1/admin/hash?revision=${revision}&timeout=60s`);
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return String((JSON.parse(text) as { hash: unknown }).hash);
}

/** Restores a single node from the file, and returns its hash at the revision. */
async function hashRestored(file: string, revision: string): Promise<string> {
  const restored = await Cluster.start({ size: 1, standalone: true, stopped: true });
  const node = restored.member("n1");
  const flags = ["--name", node.name, "--data-dir", node.dataDir];
  flags.push("--initial-cluster", restored.initialCluster, "--keep-revisions");
  try {
    const { code } = await new NodeProcess(["restore", file, ...flags], { standalone: true })
      .exited;
    if (code !== 0) throw new Error(`restore exited with code ${code}`);
    node.start({ "log-level": "warn" });
    await restored.ready();
    return await hashAt(node.url, revision);
  } finally {
    await restored[Symbol.asyncDispose]();
  }
}

/** Writes to the leader in rounds of one second, until `during` settles. */
async function underWrites(leader: string, during: Promise<unknown>) {
  let isOver = false;
  let writers = 0;
  const ended = during.finally(() => {
    isOver = true;
  });
  const rounds = [];
  while (!isOver) {
    const request = () => putRequest(`busy/${writers++}`, VALUE);
    rounds.push(await load({ urls: [leader], connections: WRITERS, seconds: 1, request }));
  }
  await ended;
  const errors = rounds.reduce((sum, round) => sum + round.errors, 0);
  if (errors > 0) throw new Error(`${errors} writes failed`);
  const sum = rounds.reduce((all, { perSecond }) => all + perSecond, 0);
  return { perSecond: sum / rounds.length, p99: Math.max(...rounds.map(({ p99 }) => p99)) };
}

/** Prints the table. */
async function measure(cluster: BenchCluster, file: string): Promise<void> {
  const [leader = ""] = cluster.urls;
  const rows: Row[] = [];
  const row = async (what: string, at: number, during: () => Promise<unknown>) => {
    const pid = cluster.pids[at] ?? 0;
    await loopDelayOf(pid, dirname(file));
    const startedAt = performance.now();
    const writes = await underWrites(leader, during());
    rows.push({
      what,
      seconds: Math.round((performance.now() - startedAt) / 100) / 10,
      ...(await loopDelayOf(pid, dirname(file))),
      writesPerSecond: Math.round(writes.perSecond),
      writeP99: writes.p99,
      memoryMiB: residentMiB(pid),
    });
  };
  const pause = () => sleep(SECONDS * 1_000);
  const copy = (url: string) => async () => {
    const made = await backUp(url, file);
    console.log(`a backup of ${Math.round(made.bytes / 1e6)} MB in ${made.seconds.toFixed(1)} s`);
  };
  await row("the leader, only writes", 0, pause);
  await row("the leader, with a backup of it", 0, copy(leader));
  const [, follower] = cluster.urls;
  if (follower !== undefined) {
    await row("a follower, only writes", 1, pause);
    await row("a follower, with a backup of it", 1, copy(follower));
  }
  console.table(rows);
}

const folder = mkdtempSync(join(tmpdir(), "quorate-bench-"));
Object.assign(process.env, withLoopDelay(folder));
const cluster = await startCluster({ size: NODES });
try {
  console.log(`filling ${MEGABYTES} MB`);
  await fill(cluster.urls[0] ?? "", MEGABYTES * KEYS_PER_MEGABYTE);
  const file = join(folder, "backup");
  await measure(cluster, file);
  // Take a new backup without load, as the revisions of the earlier ones may be compacted.
  const [leader = ""] = cluster.urls;
  const { revision } = await backUp(leader, file);
  const expected = await hashAt(leader, revision);
  await cluster.stop();
  const found = await hashRestored(file, revision);
  if (found !== expected) throw new Error(`the restored hash is ${found}, not ${expected}`);
  console.log(`restored at revision ${revision}: the hash is equal, ${found}`);
} finally {
  await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
}
