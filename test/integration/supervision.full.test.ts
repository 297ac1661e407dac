/** A supervised node whose log output is blocked, or whose data directory or disk fails. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { call, keyUrl, put } from "../support/client.ts";
import { temporaryDirectory } from "../support/cluster.ts";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const folder = temporaryDirectory();
const started: ChildProcess[] = [];
afterAll(() => {
  for (const child of started) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, force: true });
});

/** Shell scripts that run a program with each kind of output. */
const OUTPUTS = {
  "a full pipe": 'mkfifo full; exec 3<>full; head -c 65536 /dev/zero >&3; exec "$@" >full 2>&1',
  "a pipe without a reader": 'mkfifo gone; exec 3<>gone 4>gone 3<&-; exec "$@" >&4 2>&4',
  "a full disk": 'exec "$@" >/dev/full 2>&1',
  "nothing at all": 'exec "$@" >&- 2>&-',
  "the journal of systemd": 'SYSTEMD_EXEC_PID=$$ exec "$@" >journal 2>&1',
} as const;

/** Starts a single-node cluster, and waits until it has accepted a write. */
async function startSingleNode(
  output: keyof typeof OUTPUTS,
  name: string,
  onSpawn = (_pid: number) => {},
) {
  const [client = 0, peer = 0] = await freePorts(2);
  const dataDir = join(folder, name);
  const flags = {
    "data-dir": dataDir,
    "client-listen": `127.0.0.1:${client}`,
    "peer-listen": `127.0.0.1:${peer}`,
    "status-seconds": "1",
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
  const program = [process.execPath, PROGRAM, "serve", ...args];
  const child = spawn("sh", ["-c", OUTPUTS[output], "sh", ...program], {
    cwd: folder,
    env: cleanEnv(),
    stdio: "ignore",
  });
  started.push(child);
  onSpawn(child.pid as number);
  const exited = once(child, "exit");
  const url = `http://127.0.0.1:${client}`;
  const isReady = async () => (await fetch(`${url}/readyz`).catch(() => null))?.ok === true;
  await until(`a node that writes to ${output} is ready`, isReady);
  await put({ url }, "k", "v");
  return { url, dataDir, child, exited };
}

test("a node serves and stops cleanly when its log output is blocked or closed", async () => {
  const ends = [
    ["a full pipe", "SIGTERM"],
    ["a pipe without a reader", "SIGHUP"],
    ["a full disk", "SIGINT"],
    ["nothing at all", "SIGTERM"],
  ] as const;
  const nodes = ends.map(async ([output, signal], at) => {
    const { child, exited } = await startSingleNode(output, `told-${at}`);
    child.kill(signal);
    expect([output, ...(await exited)]).toEqual([output, 0, null]);
  });
  await Promise.all(nodes);
});

test("under systemd, a node survives SIGHUP even with no certificates to reload", async () => {
  const { child, exited } = await startSingleNode("the journal of systemd", "service");
  child.kill("SIGHUP");
  const journal = () => readFileSync(join(folder, "journal"), "utf8");
  await until("the signal is logged", () => journal().includes("no certificates to reload"));
  child.kill("SIGTERM");
  expect(await exited).toEqual([0, null]);
});

test("the systemd unit's reload command does not kill a node that is still starting", async () => {
  const unit = readFileSync(new URL("../../deploy/systemd/quorate.service", import.meta.url));
  const [, script = ""] = /^ExecReload=\/bin\/sh -c "(.*)"$/m.exec(String(unit)) ?? [];
  expect(script).toContain("kill -HUP");
  const loop = `for _ in $(seq 100); do ${script.replaceAll("$$", "$$")}; sleep 0.01; done`;
  let reloads = Promise.resolve<unknown>(null);
  const { child, exited } = await startSingleNode("the journal of systemd", "reloaded", (pid) => {
    reloads = once(
      spawn("sh", ["-c", loop], { env: { ...process.env, MAINPID: `${pid}` } }),
      "exit",
    );
  });
  await reloads;
  child.kill("SIGTERM");
  expect(await exited).toEqual([0, null]);
});

test("a node whose data directory is removed acknowledges no write, and exits", async () => {
  rmSync(join(folder, "full"), { force: true });
  const { url, dataDir, exited } = await startSingleNode("a full pipe", "removed");
  rmSync(dataDir, { recursive: true });
  const write = await call(keyUrl({ url }, "k"), { method: "POST", body: { value: "lost" } }).catch(
    () => null,
  );
  expect(write?.status).not.toBe(200);
  expect(await exited).toEqual([1, null]);
});

test("a second signal forces an exit while the disk hangs", async () => {
  const [client, peer] = await freePorts(2);
  const fifo = join(folder, "never-written");
  execFileSync("mkfifo", [fifo]);
  // Opening the FIFO blocks libuv's only thread, so every later write to the disk hangs.
  const preload = join(folder, "hang.cjs");
  const hang = `require("node:fs").open(${JSON.stringify(fifo)}, () => {})`;
  writeFileSync(preload, `process.on("SIGUSR2", () => { ${hang}; console.log("hanging"); });`);
  const flags = ["--client-listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`];
  const args = ["--require", preload, PROGRAM, "serve", "--data-dir", join(folder, "hung")];
  const child = spawn(process.execPath, [...args, ...flags], {
    env: { ...cleanEnv(), UV_THREADPOOL_SIZE: "1" },
  });
  started.push(child);
  const exited = once(child, "exit");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  await until("the node is ready", () => output.includes("ready to serve"));
  child.kill("SIGUSR2");
  await until("the disk hangs", () => output.includes("hanging"));
  child.kill("SIGTERM");
  await until("the shutdown has begun", () => output.includes("SIGTERM"));
  child.kill("SIGHUP");
  expect(await exited).toEqual([129, null]);
});
