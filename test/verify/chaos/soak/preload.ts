/** Preloaded into the nodes of a soak run: shifts their clocks, and reports their memory. */
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapCodeStatistics } from "node:v8";
import { collect } from "../../../support/memory-in-use.ts";

let aheadMs = Number(process.env["SOAK_CLOCK_AHEAD_MS"] ?? 0);
const uptimeMs = Number(process.env["SOAK_UPTIME_MS"] ?? 0);

const [wallClock, monotonicClock] = [Date.now, performance.now.bind(performance)];
performance.now = () => monotonicClock() + uptimeMs;
Date.now = () => wallClock() + aheadMs;
globalThis.Date = new Proxy(Date, {
  construct: (real, args, target) =>
    Reflect.construct(real, args.length === 0 ? [Date.now()] : args, target),
});

/** The live memory without compiled code, which grows until all paths are optimized. */
async function liveBytes(): Promise<{ heap: number; buffers: number }> {
  // Finalizers run after a collection.
  collect();
  await sleep(100);
  // This kind of collection also shrinks the heap, which makes resident memory comparable.
  collect({ type: "major", flavor: "last-resort" });
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  const { heapUsed, external } = process.memoryUsage();
  return { heap: heapUsed - codeBytes, buffers: external };
}

process.on("message", (message: { aheadMs: number } | { measure: true }) => {
  if ("measure" in message) return void liveBytes().then((bytes) => process.send?.(bytes));
  ({ aheadMs } = message);
  process.send?.("set");
});
process.channel?.unref();
