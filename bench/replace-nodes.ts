/** `node bench/replace-nodes.ts`: write latency while every node of a cluster is replaced. */
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster } from "../test/support/cluster.ts";
import type { Writers } from "../test/support/writers.ts";
import { NodeReplacement } from "../test/integration/replace-nodes.ts";
import { median, percentile } from "./median.ts";

const WINDOW_MS = 1_000;
/** Time to warm up the JIT compiler of all processes. */
const WARM_MS = 5_000;
const BEFORE_MS = 10_000;

/** The p99 latency of the writes that ended in each full window, or Infinity if none did. */
function p99s({ acknowledged }: Writers, from: number, to: number): number[] {
  const count = Math.floor((to - from) / WINDOW_MS);
  const windows: number[][] = Array.from({ length: count }, () => []);
  for (const { sentAt, at } of acknowledged) {
    windows[Math.floor((at - from) / WINDOW_MS)]?.push(at - sentAt);
  }
  return windows.map((times) => (times.length === 0 ? Infinity : percentile(times, 99)));
}

const cluster = await Cluster.start();
try {
  const growth = new NodeReplacement(cluster);
  const { writers } = growth;
  await sleep(WARM_MS);
  const from = performance.now();
  await sleep(BEFORE_MS);
  const changesFrom = performance.now();
  await growth.replaceAll();
  const changesTo = performance.now();
  await writers.stop();

  const before = median(p99s(writers, from, changesFrom));
  const during = median(p99s(writers, changesFrom, changesTo));
  const seconds = (changesTo - changesFrom) / 1_000;
  console.info(
    `${writers.acknowledged.length} writes; medians of the p99 of each second: before ` +
      `${before.toFixed(0)} ms, in ${seconds.toFixed(0)} s of changes ${during.toFixed(0)} ms`,
  );
} finally {
  await cluster[Symbol.asyncDispose]();
}
