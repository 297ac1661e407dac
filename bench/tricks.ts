/**
 * Measures what the tricks of garbage collection gain, by building the program without each:
 * `node bench/tricks.ts MODE [ROUNDS]`. All times are CPU times.
 *
 * These are the modes:
 * - `memory`: an idle node starts a collection, which returns the memory of a compaction. Flags set
 *   the heap's growth between collections, which speeds up writes.
 * - `pause`: `--stress-incremental-marking` moves that collection to the background, which shortens
 *   the longest pause.
 * - `promotion`: `TransientMap` replaces `Map`, and `HiddenField` replaces `WeakMap`, so that less
 *   of each connection reaches the old generation. `HiddenField` helps only on Node.js 22.
 *
 * Other uses of internals are not measured. Their reasons are in heap-limit.ts, v8-flags.ts,
 * garbage-collection.ts and lifetime.ts in src/server/process, and in
 * src/net/listener/nodejs-internals.ts.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import autocannon from "autocannon";
import type { Plugin } from "rolldown";
import { bundle } from "../dev/build/bundle.ts";
import { Cluster, type Member } from "../test/support/cluster.ts";
import { until } from "../test/support/until.ts";
import { cpuSeconds } from "./child.ts";
import { residentMiB } from "./cluster.ts";
import { fill } from "./fill.ts";
import { put } from "./load.ts";
import { median } from "./median.ts";

type Figures = Record<string, number>;
type Variants = Record<string, readonly Plugin[]>;

const KEYS = 200_000;
const REWRITES = 2;
const REQUESTS = 10_000;

function replacement(from: RegExp, to: string, file: string): Plugin {
  const transform = (code: string, id: string): string | null => {
    if (!id.endsWith(`/${file}`)) return null;
    assert.match(code, from);
    return code.replace(from, to);
  };
  return { name: "variant", transform };
}

/** Builds the program with other code in one of its functions for V8. */
function replacing(from: RegExp, to: string, file = "garbage-collection.ts"): readonly Plugin[] {
  return [replacement(from, to, file)];
}

const MEMORY: Variants = {
  shipped: [],
  "without idle collection": replacing(/function startCollection.*/, "$& return;"),
  "blocking idle collection": replacing(
    /function startCollection.*/,
    "$& return collectGarbage();",
  ),
  "without growth flags": replacing(/function gcFlags.*/, "$& return [];", "v8-flags.ts"),
};

/** On SIGURG, the node collects, and saves the longest CPU time between two ticks of a timer. */
function timing(collect: string): readonly Plugin[] {
  const listener = `process.on("SIGURG", () => {
    const now = () => Object.values(process.threadCpuUsage()).reduce((a, b) => a + b) / 1000;
    let [last, longest] = [now(), 0];
    const timer = setInterval(() => { longest = Math.max(longest, now() - last); last = now(); });
    ${collect};
    setTimeout(() => {
      clearInterval(timer);
      process.getBuiltinModule("fs").writeFileSync(process.argv[1] + ".figure", String(longest));
    }, 3000);
  });`;
  return replacing(/$/, listener);
}

const PAUSE: Variants = {
  shipped: timing("startCollection({ shrinksHeap: false })"),
  "blocking idle collection": timing("collectGarbage()"),
};

/** On SIGURG, the node saves how many bytes minor collections have promoted since the last one. */
const COUNTING = replacing(
  /$/,
  `const profiler = new (process.getBuiltinModule("v8").GCProfiler)();
  process.on("SIGURG", () => {
    const oldBytes = ({ heapSpaceStatistics }) =>
      heapSpaceStatistics.find(({ spaceName }) => spaceName === "old_space").spaceUsedSize;
    const bytes = (profiler.stop()?.statistics ?? [])
      .filter(({ gcType }) => gcType === "Scavenge")
      .reduce((sum, it) => sum + Math.max(0, oldBytes(it.afterGC) - oldBytes(it.beforeGC)), 0);
    profiler.start();
    process.getBuiltinModule("fs").writeFileSync(process.argv[1] + ".figure", String(bytes));
  });`,
);

const PROMOTION: Variants = {
  shipped: COUNTING,
  "without TransientMap": [
    ...COUNTING,
    replacement(/.+/s, "export const TransientMap = Map, TransientSet = Set;", "transient-map.ts"),
  ],
  "without HiddenField": [
    ...COUNTING,
    replacement(/.+/s, "export const HiddenField = WeakMap;", "hidden-field.ts"),
  ],
};

/** Runs the variant's listener for SIGURG, and returns the number that it saves. */
async function requestFigure(node: Member): Promise<number> {
  const file = `${node.program}.figure`;
  writeFileSync(file, "");
  node.process.signal("SIGURG");
  await until("the figure is saved", () => readFileSync(file).length > 0);
  return Number(readFileSync(file, "utf8"));
}

async function post(url: string, body: object): Promise<{ revision: number }> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  assert(response.ok, `${url} failed with ${response.status}`);
  return (await response.json()) as { revision: number };
}

/** Rewrites all keys, compacts their history, and leaves the node idle. */
async function measureMemory({ members: [node] }: Cluster): Promise<Figures> {
  const { pid } = node.process;
  for (let pass = 0; pass <= REWRITES; pass++) await fill(node.url, KEYS);
  const { revision } = await post(`${node.url}/v1/txn`, {
    success: [{ put: { key: "last", value: "" } }],
  });
  await post(`${node.url}/v1/admin/compact`, { revision });
  const peakKiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  const loaded = { "CPU ms": 1_000 * cpuSeconds(pid), "peak MiB": peakKiB / 1024 };
  await sleep(25_000);
  const soon = residentMiB(pid);
  await sleep(65_000);
  return { ...loaded, "MiB after 25 s": soon, "MiB after 90 s": residentMiB(pid) };
}

/** Keys are stored in rows, but their leases are objects, which a collection must visit. */
async function measurePause({ members: [node] }: Cluster): Promise<Figures> {
  const pauseWith = async (fields: object): Promise<number> => {
    for (let from = 0; from < KEYS; from += 100) {
      const put = (_: unknown, at: number) => ({
        put: { key: `${from + at}`, value: "", ...fields },
      });
      await post(`${node.url}/v1/txn`, { success: Array.from({ length: 100 }, put) });
    }
    await sleep(3_000);
    return requestFigure(node);
  };
  return {
    "ms without TTLs": await pauseWith({}),
    "ms with TTLs": await pauseWith({ ttl: 3_600 }),
  };
}

/** Writes over open connections, and then over a new connection for each write. */
async function measurePromotion({ members: [node] }: Cluster): Promise<Figures> {
  const promotedBytes = async (options: Partial<autocannon.Options>): Promise<number> => {
    const load = { url: node.url, connections: 50, amount: REQUESTS, requests: [put()] };
    const { errors, non2xx } = await autocannon({ ...load, ...options });
    assert.equal(errors + non2xx, 0);
    return (await requestFigure(node)) / REQUESTS;
  };
  // The first load warms the node up, and its signal starts the count.
  await promotedBytes({});
  return {
    "bytes per write": await promotedBytes({}),
    "bytes per connection": await promotedBytes({ reconnectRate: 1 }),
  };
}

const [mode = "", rounds = 3] = process.argv.slice(2);
const chosen = {
  memory: { builds: MEMORY, measure: measureMemory },
  pause: { builds: PAUSE, measure: measurePause },
  promotion: { builds: PROMOTION, measure: measurePromotion },
}[mode];
assert(chosen, "usage: tricks.ts memory|pause|promotion [ROUNDS]");
const parent = mkdtempSync(join(import.meta.dirname, "..", ".bench-"));

async function run(program: string, measure: typeof measureMemory): Promise<Figures> {
  const settings = { "log-level": "error" };
  const env = { NODE_COMPILE_CACHE: join(parent, "cache"), NODE_EXTRA_CA_CERTS: undefined };
  const cluster = await Cluster.start({
    size: 1,
    program,
    parent,
    settings,
    env,
    standalone: true,
  });
  try {
    return await measure(cluster);
  } finally {
    await cluster.members[0].stop();
    await cluster[Symbol.asyncDispose]();
  }
}

try {
  const variants: { name: string; program: string; runs: Figures[] }[] = [];
  for (const [name, plugins] of Object.entries(chosen.builds)) {
    const program = await bundle(join(parent, String(variants.length)), plugins);
    // The first start fills the compile cache.
    await run(program, async () => ({}));
    variants.push({ name, program, runs: [] });
  }
  for (let round = 0; round < Number(rounds); round++) {
    for (const { program, runs } of variants) runs.push(await run(program, chosen.measure));
  }
  for (const { name, runs } of variants) {
    const cells = Object.keys(runs[0]).map((unit) => {
      const values = runs.map((figures) => Math.round(figures[unit]));
      return `${median(values)} (${Math.min(...values)} to ${Math.max(...values)}) ${unit}`;
    });
    console.log(`${name}: ${cells.join(", ")}`);
  }
} finally {
  rmSync(parent, { recursive: true, force: true });
}
