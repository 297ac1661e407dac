/**
 * `node bench/undo.ts`: deletes a prefix on three nodes, and measures the time and the peak memory
 * of the `quorate undo` that brings it back. `KEYS` is their number (default 100,000, of 1 KB).
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { QuorateClient } from "../src/client/index.ts";
import { startCluster } from "./cluster.ts";
import { fill } from "./fill.ts";

const KEYS = Number(process.env["KEYS"] ?? 100_000);
const MAIN = join(import.meta.dirname, "..", "src", "main.ts");
const PRINT_PEAK =
  "data:text/javascript,process.on('exit',()=>console.error(process.resourceUsage().maxRSS))";

const cluster = await startCluster();
const client = new QuorateClient({ endpoints: cluster.urls, timeoutMs: 60_000 });
try {
  await fill(cluster.urls[0] as string, KEYS);
  const { revision, deleted } = await client.deletePrefix("fill/");
  const undo = ["undo", "fill/", "--to", String(revision - 1), "--yes", "-e", cluster.urls.join()];
  const startedAt = performance.now();
  const args = ["--import", PRINT_PEAK, MAIN, ...undo];
  const { stderr: peakKiB } = await promisify(execFile)(process.execPath, args);
  const seconds = (performance.now() - startedAt) / 1_000;
  assert.equal(await client.count({ prefix: "fill/" }), deleted);
  const peak = Math.round(Number(peakKiB) / 1024);
  console.info(`${deleted} keys: ${seconds.toFixed(1)} s, peak memory of the command ${peak} MiB`);
} finally {
  await client.close();
  await cluster.stop();
}
