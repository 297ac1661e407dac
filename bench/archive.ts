/**
 * `make bench NAME=archive`: measures what the log archive costs. Three clusters take turns under
 * full write load, and each round compares them with the one that has no archive. The log is
 * archived every second, so that the work falls within a short load.
 */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { cpuSeconds } from "./child.ts";
import { type BenchCluster, startCluster } from "./cluster.ts";
import { load, put } from "./load.ts";
import { median, percentile } from "./median.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 7);
const SECONDS = Number(process.env["SECONDS"] ?? 3);
const WRITERS = 64;
/** The last part of a load is written within this time, and counts toward its CPU. */
const DRAIN_MS = 1_100;

interface Run {
  readonly perSecond: number;
  readonly cpuPerWrite: number;
}

async function measure({ urls, pids }: BenchCluster): Promise<Run> {
  const cpu = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const before = cpu();
  const options = { urls: urls.slice(0, 1), connections: WRITERS, seconds: SECONDS, request: put };
  const { perSecond, errors } = await load(options);
  if (errors > 0) throw new Error(`${errors} writes failed`);
  await sleep(DRAIN_MS);
  return { perSecond, cpuPerWrite: (cpu() - before) / (perSecond * SECONDS) };
}

const folder = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));
const archiveTo = (name: string) => ({ "backup-to": join(folder, name), "backup-log-every": "1s" });
const recipient = await identityToRecipient(await generateIdentity());
const setups = Object.entries({
  none: {},
  plain: archiveTo("plain"),
  encrypted: { ...archiveTo("encrypted"), "backup-recipient": recipient },
});
const clusters: { name: string; cluster: BenchCluster; runs: Run[] }[] = [];
try {
  for (const [name, settings] of setups) {
    clusters.push({ name, cluster: await startCluster({ settings }), runs: [] });
  }
  for (const { cluster } of clusters) await measure(cluster);
  for (let round = 0; round < ROUNDS; round++) {
    const first = round % clusters.length;
    for (const { cluster, runs } of [...clusters.slice(first), ...clusters.slice(0, first)]) {
      runs.push(await measure(cluster));
    }
  }
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const baseline = clusters[0]?.runs ?? [];
  const rows = clusters.map(({ name, runs }) => {
    const ratios = (of: keyof Run) => runs.map((run, at) => run[of] / (baseline[at]?.[of] ?? 0));
    const rates = ratios("perSecond");
    return {
      archive: name,
      parts: files.filter((file) => file.startsWith(name) && file.endsWith(".log")).length,
      "writes/s": median(runs.map(({ perSecond }) => perSecond)),
      rate: median(rates).toFixed(2),
      quartiles: [25, 75].map((percent) => percentile(rates, percent).toFixed(2)).join(" to "),
      CPU: median(ratios("cpuPerWrite")).toFixed(2),
    };
  });
  console.table(rows);
} finally {
  await Promise.all(clusters.map(({ cluster }) => cluster.stop()));
  rmSync(folder, { recursive: true, force: true });
}
