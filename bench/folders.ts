/**
 * `node bench/folders.ts`: measures `quorate push` and `quorate pull` beside `quorate export`, on
 * three nodes, with files of 1 KB. It runs the built program. `FILES` lists the numbers of files.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { QuorateClient } from "../src/client/index.ts";
import { end, residentMiB, startCluster } from "./cluster.ts";
import { median } from "./median.ts";

interface Cost {
  readonly seconds: number;
  readonly peakMiB: number;
}

const COUNTS = (process.env["FILES"] ?? "10000,100000").split(",").map(Number);
const ROUNDS = 5;
const CHANGES = 200;
const FILES_PER_FOLDER = 1_000;
const PROGRAM = join(import.meta.dirname, "..", "dist", "quorate.js");
const PRINT_PEAK =
  "data:text/javascript,process.on('exit',()=>console.error(process.resourceUsage().maxRSS))";
/** The unit of the CPU times in `/proc`. */
const TICK_MS = 10;

const cluster = await startCluster();
const client = new QuorateClient({ endpoints: cluster.urls });
const env = { ...process.env, QUORATE_ENDPOINTS: cluster.urls.join(), QUORATE_TIMEOUT: "1m" };
// The directory for temporary files may be in memory, where a sync costs nothing.
const parent = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));

function nameOf(at: number): string {
  return `service-${Math.floor(at / FILES_PER_FOLDER)}/${at}.conf`;
}

async function costOf(args: readonly string[]): Promise<Cost> {
  const startedAt = performance.now();
  const line = ["-c", 'exec "$@" > /dev/null', "sh", process.execPath, "--import", PRINT_PEAK];
  const { stderr } = await promisify(execFile)("sh", [...line, PROGRAM, ...args], { env });
  return { seconds: (performance.now() - startedAt) / 1_000, peakMiB: Number(stderr) / 1024 };
}

function rangeOf(values: readonly number[], digits: number): string {
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)];
  return `${middle.toFixed(digits)} (${low.toFixed(digits)} to ${high.toFixed(digits)})`;
}

function cpuMsOf(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}

async function measureUnchanged(commands: Record<string, readonly string[]>): Promise<void> {
  const costs = new Map<string, Cost[]>(Object.keys(commands).map((name) => [name, []]));
  for (let round = 0; round < ROUNDS; round++) {
    for (const [name, args] of Object.entries(commands)) costs.get(name)?.push(await costOf(args));
  }
  const exports = costs.get("export") ?? [];
  for (const [name, runs] of costs) {
    const seconds = runs.map((run) => run.seconds);
    const ratios = seconds.map((each, round) => each / (exports[round]?.seconds ?? Number.NaN));
    const peak = Math.max(...runs.map((run) => run.peakMiB)).toFixed(0);
    console.info(`  ${name}: ${rangeOf(seconds, 2)} s, ${rangeOf(ratios, 2)} times, ${peak} MiB`);
  }
}

async function measureWatch(pull: readonly string[], prefix: string): Promise<void> {
  const args = [PROGRAM, ...pull, "--watch"];
  const child = spawn(process.execPath, args, { env, stdio: ["ignore", "pipe", "inherit"] });
  const rounds = createInterface(child.stdout)[Symbol.asyncIterator]();
  try {
    await rounds.next();
    const pid = child.pid ?? 0;
    const cpuBeforeMs = cpuMsOf(pid);
    const delays: number[] = [];
    for (let change = 0; change < CHANGES; change++) {
      const startedAt = performance.now();
      await client.put(prefix + nameOf(change), "changed");
      assert.match((await rounds.next()).value, /"updated":1,/);
      delays.push(performance.now() - startedAt);
    }
    const cpuMs = ((cpuMsOf(pid) - cpuBeforeMs) / CHANGES).toFixed(1);
    const delay = `${rangeOf(delays, 1)} ms from the put to the file`;
    console.info(`  one change: ${delay}, ${cpuMs} ms of CPU time, ${residentMiB(pid)} MiB`);
  } finally {
    await end(child, "SIGTERM");
  }
}

try {
  for (const count of COUNTS) {
    const [source, target] = [join(parent, `${count}-source`), join(parent, `${count}-target`)];
    const prefix = `files-${count}/`;
    for (let at = 0; at < count; at++) {
      const file = join(source, nameOf(at));
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, `setting = ${at}\n`.padEnd(1_000, "#"));
    }
    const push = ["push", source, prefix, "--delete", "--yes", "--no-atomic"];
    const pull = ["pull", prefix, target, "--delete"];
    console.info(`${count} files`);
    for (const args of [push, pull]) {
      const { seconds, peakMiB } = await costOf(args);
      console.info(`  first ${args[0]}: ${seconds.toFixed(1)} s, ${peakMiB.toFixed(0)} MiB`);
    }
    assert.equal(await client.count({ prefix }), count);
    const exported = ["export", prefix];
    await measureUnchanged({ export: exported, "unchanged push": push, "unchanged pull": pull });
    await measureWatch(pull, prefix);
  }
} finally {
  await client.close();
  await cluster.stop();
  rmSync(parent, { recursive: true, force: true });
}
