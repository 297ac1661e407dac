/** Nodes and commands where the system refuses calls, or where Node.js has changed inside. */
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CliProcess } from "../../cli/run.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/until.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const preload = (code: string) => ({
  NODE_OPTIONS: `--import="data:text/javascript,${encodeURIComponent(code)}"`,
});

const SANDBOX = preload(`
  import fs from "node:fs";
  import os from "node:os";
  import { syncBuiltinESMExports } from "node:module";
  const refuse = () => { throw Object.assign(new Error("refused"), { code: "EPERM" }); };
  const names = "uptime hostname userInfo homedir totalmem networkInterfaces";
  for (const name of names.split(" ")) os[name] = refuse;
  process.memoryUsage = Object.assign(() => refuse(), { rss: refuse });
  process.constrainedMemory = process.cpuUsage = process.threadCpuUsage = refuse;
  const keyboard = { isTTY: true, setRawMode: refuse };
  if (process.argv.includes("top")) Object.assign(process.stdin, keyboard);
  process.report.getReport = fs.statfsSync = refuse;
  for (const [api, name] of [[fs, "readFileSync"], [fs, "readdirSync"], [fs, "writeFileSync"]]) {
    const call = api[name];
    api[name] = (path, ...rest) => /^.(proc|sys)\\b/.test(path) ? refuse() : call(path, ...rest);
  }
  const { readdir } = fs.promises;
  fs.promises.readdir = async (path, ...rest) =>
    /^.proc/.test(path) ? refuse() : readdir(path, ...rest);
  syncBuiltinESMExports();`);

const SMALL_HEAP = "--max-old-space-size=256 --max-semi-space-size=1";

async function serve(
  env: Record<string, string>,
  more: readonly string[] = [],
  dataDir = temporaryFolder(),
) {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ["--data-dir", dataDir, "--client-listen", client, "--peer-listen", peer];
  const node = new CliProcess(["serve", ...flags, ...more], { env });
  onTestFinished(() => node.signal("SIGKILL"));
  return { node, url: `http://${client}` };
}

async function whenReady(node: CliProcess): Promise<void> {
  await until(
    "the node starts",
    () => node.stdout.includes("ready to serve") || node.stderr !== "",
  );
  expect(node.stderr).toBe("");
}

test("a node and commands work although the system refuses all that is optional", async () => {
  const backups = ["--backup-to", join(temporaryFolder(), "backups"), "--status-seconds", "1"];
  const { node, url } = await serve(SANDBOX, backups);
  await whenReady(node);
  for (const args of [["put", "a", "\ufffd"], ["lock", "job", "--", "true"], ["status"]]) {
    const { ended } = new CliProcess(["-e", url, ...args], { env: SANDBOX });
    expect(await ended).toMatchObject({ code: 0, stderr: "" });
  }
  const top = new CliProcess(["-e", url, "top"], { env: SANDBOX, terminal: true, input: "q" });
  expect(await top.ended).toMatchObject({ code: 0, stderr: "" });
  for (const path of ["/metrics", "/v1/overview"]) {
    expect([path, (await fetch(url + path)).status]).toEqual([path, 200]);
  }
  node.signal("SIGTERM");
  expect((await node.ended).code).toBe(0);
});

test("a node warns once, and serves, in a folder that refuses chmod", async () => {
  const env = preload(`import fs from "node:fs";
    import { syncBuiltinESMExports } from "node:module";
    fs.chmodSync = () => { throw Object.assign(new Error("refused"), { code: "EPERM" }); };
    syncBuiltinESMExports();`);
  const folder = temporaryFolder();
  chmodSync(folder, 0o777);
  const { node } = await serve(env, [], folder);
  await whenReady(node);
  expect(node.stdout.match(/has mode 0777, which cannot be changed/g)).toHaveLength(1);
});

test("a relative path in a removed working directory is refused in one line", async () => {
  const path = JSON.stringify(temporaryFolder());
  const env = preload(`import fs from "node:fs";
    fs.mkdirSync(${path}, { recursive: true }), process.chdir(${path}), fs.rmdirSync(${path});`);
  expect(await new CliProcess(["serve"], { env }).ended).toMatchObject({
    code: 2,
    stderr: "quorate: the working directory cannot be read: change to another one\n",
  });
});

test("a memory limit of 256 MiB gives a quarter of what an empty node leaves", async () => {
  const { NODE_OPTIONS } = preload("process.constrainedMemory = () => 2 ** 28");
  // In a real container of this size, V8 chooses a small young generation itself.
  const { node, url } = await serve({ NODE_OPTIONS: `${NODE_OPTIONS} ${SMALL_HEAP}` });
  await whenReady(node);
  await until("the quota is 54 MiB", async () => {
    return (await (await fetch(`${url}/v1/status`)).json()).space.quota === 54 * 2 ** 20;
  });
});

test.each(["parser", "_parent", "_httpMessage"])(
  "a node refuses to start on a Node.js without socket.%s",
  async (name) => {
    const { node } = await serve(
      preload(`import { Socket } from "node:net";
        Object.defineProperty(Socket.prototype, "${name}", { get() {}, set() {} });`),
    );
    const { code, stdout } = await node.ended;
    expect([code, stdout]).toEqual([1, expect.stringContaining(`lacks socket.${name}, which`)]);
  },
);
