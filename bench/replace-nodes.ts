/** `node bench/replace-nodes.ts`: write latency while every node of a cluster is replaced. */
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster } from "../test/support/cluster.ts";
import { NodeReplacement } from "../test/integration/replace-nodes.ts";
import { median } from "./median.ts";

const WINDOW_MS = 1_000;
/** Time to warm up the JIT compiler of all processes. */
const WARM_MS = 5_000;
const BEFORE_MS = 10_000;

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

  const before = median(writers.p99s({ from, to: changesFrom, windowMs: WINDOW_MS }));
  const during = median(writers.p99s({ from: changesFrom, to: changesTo, windowMs: WINDOW_MS }));
  const seconds = (changesTo - changesFrom) / 1_000;
  console.info(
    `${writers.written.length} writes; medians of the p99 of each second: before ` +
      `${before.toFixed(0)} ms, in ${seconds.toFixed(0)} s of changes ${during.toFixed(0)} ms`,
  );
} finally {
  await cluster[Symbol.asyncDispose]();
}
