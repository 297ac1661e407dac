/**
 * `make bench NAME=commands`: measures one command from the package and from the single executable,
 * and a node of that executable. Each figure stands beside that of etcd and of a bare Node.js. It
 * prints the median of `ROUNDS` rounds, and the range of their ratios, as Markdown.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Architecture, buildExecutable } from "../../dev/release/executable.ts";
import { until } from "../../test/support/until.ts";
import { childrenCpuSeconds } from "../child.ts";
import { ETCD, KEY, PROGRAM_ENV, QUORATE, ServerCluster, type ServerKind } from "./cluster.ts";
import { prepareAll, programOf, QUORATE_PROGRAM, serverVersions } from "./programs.ts";
import { type CommandResult, commandTableOf } from "./report.ts";
import { type Figures, restart, startedMemory } from "./scenarios.ts";

const ROUNDS = Number(process.env["ROUNDS"] || 3);
const PORT = Number(process.env["PORT"] ?? 23_000);
/** The kernel reports CPU time in steps of 10 ms, so a command is repeated for this long. */
const REPEAT_MS = 1_500;

/** The least that a server in Node.js can cost. It gives the same response to every request. */
const BARE_NODE: ServerKind = {
  name: "node",
  probes: { readyPath: "/", leader: { path: "/", pattern: /ok/ }, write: { path: "/" } },
  command: ({ at, port }) => {
    const server = 'require("node:http").createServer((_, response) => response.end("ok"))';
    return [process.execPath, "--eval", `${server}.listen(${port + at}, "127.0.0.1")`];
  },
};

function kindOfExecutable(executable: string): ServerKind {
  // The executable replaces both Node.js and the program's file.
  return { ...QUORATE, command: (node) => QUORATE.command(node).toSpliced(0, 2, executable) };
}

/** The mean time and CPU time of a command. Throws if the command fails. */
function measureCommand(program: string, ...args: readonly string[]): Figures {
  const run = (): unknown => execFileSync(program, args, { env: PROGRAM_ENV, stdio: "pipe" });
  // The first run fills the caches.
  run();
  const startedAt = performance.now();
  const cpuBefore = childrenCpuSeconds();
  let runs = 0;
  for (; performance.now() - startedAt < REPEAT_MS; runs++) run();
  return {
    time: (performance.now() - startedAt) / runs,
    commandCpu: ((childrenCpuSeconds() - cpuBefore) * 1_000) / runs,
  };
}

/** Starts a cluster with one key. Measures its nodes, and then the commands that read the key. */
async function measureCluster(
  kind: ServerKind,
  commandsFor: (url: string) => readonly (readonly [string, ...string[]])[],
): Promise<readonly Figures[]> {
  const cluster = new ServerCluster(kind, PORT);
  try {
    await cluster.ready();
    await until(`${kind.name} acknowledges a write`, () => cluster.write(0));
    const memory = await startedMemory(cluster);
    const start = await restart(cluster);
    const commands = commandsFor(await cluster.leaderUrl());
    return [memory, start, ...commands.map((each) => measureCommand(...each))];
  } finally {
    await cluster.stop();
  }
}

/** Returns the figures of Quorate, etcd and Node.js by the names of the rows. */
async function runRound(executable: string): Promise<Record<string, readonly Figures[]>> {
  const [memory, start, fromPackage, fromExecutable] = await measureCluster(
    kindOfExecutable(executable),
    (url) => [
      [process.execPath, QUORATE_PROGRAM, "get", KEY, "--endpoints", url],
      [executable, "get", KEY, "--endpoints", url],
    ],
  );
  const [etcdMemory, etcdStart, etcdctl] = await measureCluster(ETCD, (url) => [
    [programOf("etcdctl"), "get", KEY, "--endpoints", url],
  ]);
  const [bareMemory, bareStart, emptyScript] = await measureCluster(BARE_NODE, () => [
    [process.execPath, "--eval", ""],
  ]);
  return {
    "Package: get": [fromPackage, etcdctl, emptyScript],
    "Executable: get": [fromExecutable, etcdctl, emptyScript],
    "Executable: restart of a node": [start, etcdStart, bareStart],
    "Executable: memory of a node": [memory, etcdMemory, bareMemory],
  };
}

async function measure(executable: string): Promise<readonly CommandResult[]> {
  const rounds: Record<string, readonly Figures[]>[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    process.stderr.write(`round ${round} of ${ROUNDS}\n`);
    rounds.push(await runRound(executable));
  }
  return Object.keys(rounds[0]).map((name) => {
    const [quorate, etcd, node] = [0, 1, 2].map((at) => rounds.map((round) => round[name][at]));
    return { name, quorate, etcd, node };
  });
}

prepareAll(["etcd", "etcdctl"]);
const folder = mkdtempSync(join(import.meta.dirname, "../../.bench-"));
try {
  const options = { arch: process.arch as Architecture, node: process.execPath };
  const results = await measure(await buildExecutable(folder, options));
  console.log(`Versions: ${serverVersions()}.\n\n${commandTableOf(results)}`);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
