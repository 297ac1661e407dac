/**
 * How much data nodes hold, in how much memory, and how long they take to move it.
 *
 * ```
 * make bench NAME=capacity [ONLY=cluster|single] [MIB=256]
 * ```
 *
 * At full size it needs 10 GiB of memory and 20 GiB of disk. It exits with 1 if there was an
 * election, or if a node took more than 1.5 times its data.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { bundle } from "../../dev/build/bundle.ts";
import { until } from "../../test/support/until.ts";
import { generateState } from "./generate.ts";
import { fill, OBJECT_BYTES, overwrite } from "./load.ts";
import { Node, TIMEOUT_MS } from "./node.ts";

const MIB = 1024 * 1024;
const MEMORY_RATIO_MAX = 1.5;
/** With less data, the program's base memory dominates the ratio. */
const RATIO_CHECK_BYTES_MIN = 2048 * MIB;
const PORT = Number(process.env["PORT"] || 7600);
const only = process.env["ONLY"] || null;
const folder = mkdtempSync(join(import.meta.dirname, "../..", ".bench-"));
const running: Node[] = [];

async function timed<Result>(what: string, work: () => Promise<Result>): Promise<Result> {
  const start = performance.now();
  const result = await work();
  console.log(`  ${what}: ${((performance.now() - start) / 1000).toFixed(1)} s`);
  return result;
}

function check(holds: boolean, what: string): void {
  if (holds) return;
  console.log(`  FAILED: ${what}`);
  process.exitCode = 1;
}

/** Compares peak memory with the size of the live values, which excludes history. */
async function reportMemory(nodes: readonly Node[], objects: number): Promise<void> {
  for (const node of nodes) {
    const hasAllKeys = async () => (await node.status()).keys === objects;
    await until(`${node.name} has all keys`, hasAllKeys, TIMEOUT_MS);
    const { history_bytes: history } = await node.status();
    const peak = node.peakBytes();
    const ratio = peak / (objects * OBJECT_BYTES);
    console.log(
      `    ${node.name}: at most ${Math.round(peak / MIB)} MiB resident, ` +
        `${ratio.toFixed(2)} times the data, with ${Math.round(history / MIB)} MiB of history`,
    );
    check(
      ratio < MEMORY_RATIO_MAX || objects * OBJECT_BYTES < RATIO_CHECK_BYTES_MIN,
      `${node.name} took too much memory`,
    );
  }
}

/** Three nodes with default settings. One loses its data, and later lags far behind. */
async function cluster(program: string, objects: number): Promise<void> {
  const names = ["n1", "n2", "n3"];
  const peers = names.map((name, at) => `${name}=http://127.0.0.1:${PORT + 5 + at}`).join(",");
  const nodes = names.map((name, at) => {
    return new Node({
      program,
      folder,
      name,
      port: PORT + at,
      settings: { "initial-cluster": peers },
    });
  });
  running.push(...nodes);
  // The last quarter is written through the log, which a wiped follower then needs too.
  const generated = (objects * 3) / 4;
  await timed("generate three quarters of the data", () => generateState(nodes, generated));
  await timed("start", () => Promise.all(nodes.map((node) => node.start())));
  const { term, leader: leaderName } = await nodes[0].status();
  const leader = nodes[names.indexOf(leaderName)];
  const follower = nodes[(names.indexOf(leaderName) + 1) % names.length];
  const catchUp = async () => {
    const stop = overwrite(leader.url, objects);
    await follower.start();
    const { log } = await leader.status();
    const hasCaughtUp = async () => (await follower.status()).log.applied >= log.committed;
    await until("the follower has caught up", hasCaughtUp, TIMEOUT_MS);
    console.log(`    meanwhile: ${await stop()}`);
  };

  console.log(`    ${await timed("write the rest", () => fill(leader.url, generated, objects))}`);
  await reportMemory(nodes, objects);
  await follower.kill();
  follower.wipe();
  await timed("a wiped follower catches up under load", catchUp);
  await reportMemory(nodes, objects);

  await follower.kill();
  const behind = (await leader.status()).log.last;
  await fill(leader.url, 0, 1024);
  await leader.saveSnapshot();
  // Writes until the leader truncates its log. Otherwise the follower would need no snapshot.
  for (let first = 0; (await leader.status()).log.first <= behind + 1; first += 1024) {
    await fill(leader.url, first % objects, (first % objects) + 1024);
  }
  await timed("a follower with an old state restarts, and gets a snapshot under load", catchUp);
  await reportMemory([follower], objects);
  const elections = (await leader.status()).term - term;
  console.log(`  elections: ${elections}`);
  check(elections === 0, "there was an election");
}

/** One node with a raised quota. */
async function single(program: string, objects: number): Promise<void> {
  const settings = { "quota-bytes": Math.ceil(objects * OBJECT_BYTES * 1.125) };
  const node = new Node({ program, folder, name: "single", port: PORT, settings });
  running.push(node);
  const written = Math.floor(objects / 64);
  await timed("generate the data", () => generateState([node], objects - written));
  await timed("start", () => node.start());
  console.log(
    `    ${await timed("write the rest", () => fill(node.url, objects - written, objects))}`,
  );
  const stop = overwrite(node.url, objects);
  await timed("take a snapshot under load", () => node.saveSnapshot());
  console.log(`    meanwhile: ${await stop()}`);
  await reportMemory([node], objects);
  const { revision } = await node.status();
  await node.kill();
  await timed("restart", () => node.start());
  check((await node.status()).revision >= revision, "writes were lost");
  await reportMemory([node], objects);
}

const SCENARIOS = [
  { name: "cluster", run: cluster, mib: 2048 },
  { name: "single", run: single, mib: 8192 },
];

async function removeNodes(): Promise<void> {
  for (const node of running.splice(0)) {
    await node.kill();
    node.wipe();
  }
}

async function cleanUp(): Promise<void> {
  await removeNodes();
  rmSync(folder, { recursive: true, force: true });
}

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => void cleanUp().then(() => process.exit(1)));
}
try {
  const program = await bundle(join(folder, "program"));
  for (const { name, run, mib: usual } of SCENARIOS) {
    if (only !== null && only !== name) continue;
    const mib = Number(process.env["MIB"] || usual);
    console.log(`${name}: ${mib} MiB in objects of ${OBJECT_BYTES} bytes`);
    await run(program, (mib * MIB) / OBJECT_BYTES);
    await removeNodes();
  }
} finally {
  await cleanUp();
}
