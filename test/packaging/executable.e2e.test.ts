/** The single executable, which contains Node.js and the chunks of the bundle. */
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { machineMemoryBytes } from "../../src/server/process/heap-limit.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { until } from "../support/until.ts";

const MIB = 1024 ** 2;
const run = promisify(execFile);
const folder = mkdtempSync(join(tmpdir(), "quorate-executable-"));
const executable = join(folder, "quorate");

/** The options of an application beside the executable. None of them may apply to it. */
const NODE_OPTIONS = "--require missing-tracer --max-old-space-size=64 --inspect=0";

/** Runs in another process, because Vitest has no `import.meta.resolve`. */
async function build(target: string, env = process.env): Promise<void> {
  const module = new URL("../../dev/release/executable.ts", import.meta.url).href;
  const code = `const { buildExecutable } = await import(${JSON.stringify(module)});
    await buildExecutable(process.argv[1], { arch: process.arch, node: process.execPath });`;
  await run(process.execPath, ["--input-type=module", "--eval", code, target], { env });
}

beforeAll(() => build(folder), 120_000);
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts a node in an empty folder, without Node.js in the path. */
async function startNode(file: string, flagsFor: (client: string, peer: string) => string[]) {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const [url, cwd, temporary] = [`http://${client}`, temporaryFolder(), temporaryFolder()];
  const env = { PATH: "", TMPDIR: temporary, QUORATE_ENDPOINTS: url, NODE_OPTIONS };
  const options = { cwd, env };
  const node = spawn(file, flagsFor(client, peer), { ...options, stdio: "ignore" });
  onTestFinished(() => void node.kill("SIGKILL"));
  const isReady = async () => (await fetch(`${url}/readyz`).catch(() => null))?.ok === true;
  await until("the node is ready", isReady);
  const quorate = async (line: string) => (await run(executable, line.split(" "), options)).stdout;
  return { node, url, temporary, options, quorate };
}

test("the executable runs a node and the commands without any other file", async () => {
  const { node, url, temporary, quorate } = await startNode(executable, serveFlags);
  await quorate("put greeting hello");
  expect(await quorate("get greeting --raw")).toBe("hello");
  expect(await quorate("list -o table")).toMatch(/greeting +hello/);
  expect(await quorate("history greeting --diff")).toContain("+hello");
  await quorate("backup saved.backup");
  expect(await quorate("history greeting --from saved.backup")).toContain("greeting");
  await quorate("certs create n1=127.0.0.1");
  for (const path of ["/ui", "/docs/swagger-ui-bundle.js", "/openapi.json"]) {
    expect([path, (await fetch(url + path)).status]).toEqual([path, 200]);
  }
  node.kill("SIGTERM");
  expect(await once(node, "exit")).toEqual([0, null]);
  expect(readdirSync(temporary)).toEqual([]);
});

test("under the name etcd, the executable takes etcd's flags and hashes passwords", async () => {
  const etcd = join(temporaryFolder(), "etcd");
  symlinkSync(executable, etcd);
  expect((await run(etcd, ["--version"])).stdout).toMatch(/^etcd Version: 3\./);
  const { url, quorate } = await startNode(etcd, (client, peer) => [
    `--listen-client-urls=http://${client}`,
    `--advertise-client-urls=http://${client}`,
    `--listen-peer-urls=http://${peer}`,
  ]);
  const post = (path: string, body: object) => {
    return fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  };
  await post("kv/put", { key: btoa("greeting"), value: btoa("hello") });
  expect(await quorate("get greeting --raw")).toBe("hello");
  expect((await post("auth/user/add", { name: "app", password: "a secret" })).status).toBe(200);
});

function serveFlags(client: string, peer: string): string[] {
  return ["serve", "--data-dir=data", `--client-listen=${client}`, `--peer-listen=${peer}`];
}

test.each([
  ["suits the memory", "", Math.floor(machineMemoryBytes() / MIB)],
  ["follows --node-options", "--max-old-space-size=300", 300],
])("the heap of a node %s", async (_, limit, heapMib) => {
  // On SIGUSR2, Node.js writes a report into the working directory.
  const given = `--node-options=${limit} --report-on-signal`;
  const { node, options } = await startNode(executable, (client, peer) => {
    return [...serveFlags(client, peer), given];
  });
  node.kill("SIGUSR2");
  const report = await until("the report is complete", () => {
    const name = readdirSync(options.cwd).find((each) => each.startsWith("report."));
    const text = name === undefined ? "" : readFileSync(join(options.cwd, name), "utf8");
    return text.endsWith("\n}\n") && JSON.parse(text);
  });
  // The limit includes the young generation.
  const youngMib = report.javascriptHeap.memoryLimit / MIB - heapMib;
  expect(youngMib).toSatisfy((mib: number) => mib >= 0 && mib <= 192);
  expect(report.environmentVariables.UV_THREADPOOL_SIZE).toBe("16");
});

test("the program after -- gets NODE_OPTIONS, and all its arguments", async () => {
  const { options } = await startNode(executable, serveFlags);
  const words = ["--node-options=--no-warnings", "", "--", "é"];
  const program = ["/bin/sh", "-c", 'printf "%s\\n" "$NODE_OPTIONS" "$@"', "sh", ...words];
  const args = ["lock", "job", "--node-options=--no-deprecation", "--", ...program];
  const { stdout, stderr } = await run(executable, args, options);
  expect([stdout, stderr]).toEqual([[NODE_OPTIONS, ...words, ""].join("\n"), ""]);
});

test("the executable passes on the exit code and the message of a command", async () => {
  await expect(run(executable, ["gte", "key"])).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining("unknown command 'gte'"),
  });
});

test("a build in another folder and environment has the same bytes", {
  timeout: 120_000,
}, async () => {
  const other = temporaryFolder();
  await build(other, { NODE_OPTIONS: "--stack-trace-limit=5" });
  const digestOf = (file: string) => createHash("sha256").update(readFileSync(file)).digest("hex");
  expect(digestOf(join(other, "quorate"))).toBe(digestOf(executable));
});
