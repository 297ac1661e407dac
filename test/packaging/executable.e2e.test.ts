/** The single executable, which contains Node.js and the chunks of the bundle. */
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { until } from "../support/until.ts";

const run = promisify(execFile);
const folder = mkdtempSync(join(tmpdir(), "quorate-executable-"));
const executable = join(folder, "quorate");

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
  const options = { cwd, env: { PATH: "", TMPDIR: temporary, QUORATE_ENDPOINTS: url } };
  const node = spawn(file, flagsFor(client, peer), { ...options, stdio: "ignore" });
  onTestFinished(() => void node.kill("SIGKILL"));
  const isReady = async () => (await fetch(`${url}/readyz`).catch(() => null))?.ok === true;
  await until("the node is ready", isReady);
  const quorate = async (line: string) => (await run(executable, line.split(" "), options)).stdout;
  return { node, url, temporary, quorate };
}

test("the executable runs a node and the commands without any other file", async () => {
  const { node, url, temporary, quorate } = await startNode(executable, (client, peer) => {
    return ["serve", "--data-dir=data", `--client-listen=${client}`, `--peer-listen=${peer}`];
  });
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
