/** The bundle of `quorate/testing`, with real nodes. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { bundleTesting } from "../../dev/build/testing.ts";
import about from "../../package.json" with { type: "json" };
import { QuorateClient } from "../../src/client/index.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { PROGRAM } from "../support/node-process.ts";
import { eventually, until } from "../support/until.ts";

await bundleTesting(dirname(PROGRAM));
const BUNDLE = join(dirname(PROGRAM), "testing");
const { startCluster } = await import(join(BUNDLE, "index.js"));

/** The temporary directory of the clusters of one test. */
let temporary: string;
beforeEach(() => {
  temporary = temporaryFolder();
  vi.stubEnv("TMPDIR", temporary);
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.useRealTimers();
});

function nodeCount(): number {
  const all = execFileSync("ps", ["-ww", "-eo", "args"], { encoding: "utf8" }).split("\n");
  return all.filter((line) => line.includes(`--data-dir=${temporary}`)).length;
}

function expectNothingLeft(): void {
  expect({ nodes: nodeCount(), files: readdirSync(temporary) }).toEqual({ nodes: 0, files: [] });
}

function clientOf({ endpoints }, options = {}): QuorateClient {
  const client = new QuorateClient({ endpoints, timeoutMs: 60_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

test("a node keeps its compile cache in the package, and starts from it", async () => {
  const cache = join(dirname(PROGRAM), "node_modules/.cache/quorate");
  const start = async () => {
    await (await startCluster({ nodes: 1 })).stop();
    const entries = readdirSync(cache, { recursive: true, withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile());
    const stats = files.map(({ parentPath, name }) => statSync(join(parentPath, name)));
    return stats.reduce((largest, each) => (each.size > largest.size ? each : largest));
  };
  // Node.js replaces a file of the cache if it cannot use it.
  const { ino, mtimeMs } = await start();
  expect(await start()).toMatchObject({ ino, mtimeMs });
  expectNothingLeft();
});

test("killLeader kills each leader in turn, and restart brings the data back", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const client = clientOf(cluster);
  await client.put("color", "blue");
  const before = await client.cluster.status();
  await cluster.killLeader();
  expect(nodeCount()).toBe(2);
  await client.put("color", "green");
  expect((await client.cluster.status()).term).toBeGreaterThan(before.term);
  await cluster.restart();

  await Promise.all([cluster.killLeader(), cluster.killLeader()]);
  expect(nodeCount()).toBe(1);
  await expect(cluster.killLeader()).rejects.toThrow("no leader, because 1 of 3 nodes are running");
  await cluster.restart();
  for (const url of cluster.endpoints) {
    expect(await (await fetch(`${url}/keys/color/`)).json()).toEqual({ value: "green" });
  }
  await Promise.all([cluster.stop(), cluster.stop()]);
  expectNothingLeft();
});

test("leader names the node that leads, and kill ends the node with that index", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const first = await cluster.leader();
  const status = await clientOf({ endpoints: [cluster.endpoints[first]] }).cluster.status();
  expect(status).toMatchObject({ leader: `n${first + 1}` });
  await cluster.kill(first);
  await cluster.kill(first);
  await expect(fetch(`${cluster.endpoints[first]}/version`)).rejects.toThrow();
  expect(await cluster.leader()).not.toBe(first);
  expect(nodeCount()).toBe(2);
  await expect(cluster.pause(first)).rejects.toThrow("is not running: call restart() first");
  await expect(cluster.resume(first)).rejects.toThrow("is not running: call restart() first");
});

test("a paused leader is replaced, and responds only after resume", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const first = await cluster.leader();
  await cluster.pause(first);
  await cluster.pause(first);
  let hasResponded = false;
  const response = fetch(`${cluster.endpoints[first]}/version`).then(() => (hasResponded = true));
  const second = await cluster.leader();
  await clientOf({ endpoints: [cluster.endpoints[second]] }).put("color", "blue");
  expect([second === first, hasResponded]).toEqual([false, false]);
  await cluster.resume(first);
  await response;
  const resumed = clientOf({ endpoints: [cluster.endpoints[first]] });
  expect((await resumed.get("color")).value).toBe("blue");

  await Promise.all([cluster.pause(0), cluster.pause(1)]);
  await expect(cluster.leader()).rejects.toThrow("1 of 3 nodes are running: call resume()");
  await cluster.kill(0);
  await cluster.restart();
  await cluster.pause(await cluster.leader());
  await cluster.stop();
  expectNothingLeft();
});

test("an index that names no node is a TypeError", async () => {
  await using cluster = await startCluster();
  for (const method of [cluster.kill, cluster.pause, cluster.resume]) {
    for (const index of [1, -1, 0.5, "0", undefined, cluster.leader()]) {
      const called = method(index);
      await expect(called).rejects.toThrow(TypeError);
      await expect(called).rejects.toThrow("index must be a whole number from 0 to 0");
    }
  }
  expect(await cluster.leader()).toBe(0);
});

test("one node is the default, and its operations work with fake timers", async () => {
  vi.useFakeTimers();
  await using cluster = await startCluster();
  await cluster.restart();
  expect([cluster.endpoints.length, nodeCount()]).toEqual([1, 1]);
  await cluster.killLeader();
  await expect(cluster.killLeader()).rejects.toThrow("0 of 1 nodes are running");
  await cluster.restart();
  expect(nodeCount()).toBe(1);
});

test("stop ends a restart that is in progress, and refuses later operations", async () => {
  const cluster = await startCluster();
  await cluster.killLeader();
  const restart = expect(cluster.restart()).rejects.toThrow("the cluster has been stopped");
  await Promise.resolve();
  await cluster.stop();
  await restart;
  await expect(cluster.restart()).rejects.toThrow("the cluster has been stopped");
  await expect(cluster.killLeader()).rejects.toThrow("the cluster has been stopped");
  expectNothingLeft();
});

test("a failed restart rejects with the node's message, and can be repeated", async () => {
  await using cluster = await startCluster();
  await cluster.killLeader();
  const { port } = new URL(cluster.endpoints[0]);
  const other = createServer().listen(Number(port), "127.0.0.1");
  await expect(cluster.restart()).rejects.toThrow(`\nport ${port} of 127.0.0.1 is in use`);
  await once(other.close(), "close");
  await cluster.restart();
});

test.for([
  [["--quota-bytes", "much"], '--quota-bytes cannot be "much"'],
  [["--cert-file", "missing.crt", "--key-file", "missing.key"], "missing.crt"],
])("a start with %j rejects, and leaves nothing behind", async ([flags, message]) => {
  await expect(startCluster({ nodes: 2, flags })).rejects.toThrow(message);
  expectNothingLeft();
});

test("flags for the log, a quota and authentication apply", async () => {
  const log = ["--log-level", "error", "--log-format", "pretty"];
  const flags = [...log, "--quota-bytes=64KiB", "--root-password", "correct horse"];
  await using cluster = await startCluster({ flags });
  await expect(clientOf(cluster).get("color")).rejects.toMatchObject({ status: 401 });
  const root = clientOf(cluster, { user: "root", password: "correct horse" });
  await expect(root.put("large", "x".repeat(100_000))).rejects.toMatchObject({ code: "NO_SPACE" });
  await cluster.killLeader();
  expect(nodeCount()).toBe(0);
});

test("with flags for TLS, the endpoints use https", async () => {
  await using cluster = await startCluster({ nodes: 2, flags: ["--auto-tls", "--peer-auto-tls"] });
  expect(cluster.endpoints).toEqual(Array(2).fill(expect.stringMatching(/^https:/)));
});

test("variables of the shell do not reach the nodes", async () => {
  vi.stubEnv("QUORATE_ROOT_PASSWORD", "correct horse");
  vi.stubEnv("QUORATE_CONFIG", "missing.json");
  vi.stubEnv("NODE_OPTIONS", "--require ./missing.cjs");
  await using cluster = await startCluster();
  expect(await clientOf(cluster).get("color")).toBeNull();
});

test("the package asks Yarn to unpack it, because a node cannot start from a zip file", () => {
  expect(about.preferUnplugged).toBe(true);
});

describe("in another process", () => {
  /** Runs a CommonJS program that has `startCluster`. */
  function start(code: string) {
    const bundle = JSON.stringify(join(BUNDLE, "index.cjs"));
    const program = `const { startCluster } = require(${bundle}); (async () => { ${code} })();`;
    const child = spawn(process.execPath, ["--eval", program]);
    onTestFinished(() => void child.kill("SIGKILL"));
    const parent = { child, output: "", closed: once(child, "close") };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (text) => (parent.output += text));
    }
    return parent;
  }

  test("a forgotten stop lets the process exit silently, and leaves nothing behind", async () => {
    const parent = start(`
      const [, other] = await Promise.all([startCluster(), startCluster()]);
      await other.killLeader();
      console.log("done");`);
    expect(await parent.closed).toEqual([0, null]);
    expect(parent.output).toBe("done\n");
    await eventually(expectNothingLeft);
  });

  test.for(["are starting", "are ready"])("nodes that %s end with their parent", async (state) => {
    const parent = start(`
      await startCluster({ nodes: 2 });
      console.log("ready");
      setInterval(() => {}, 1_000);`);
    await until("the nodes run", () => nodeCount() === 2);
    if (state === "are ready") await until("they are ready", () => parent.output === "ready\n");
    parent.child.kill("SIGKILL");
    await eventually(expectNothingLeft);
  });

  test("a paused node ends with its parent", async () => {
    const parent = start(`
      await (await startCluster()).pause(0);
      console.log("paused");
      setInterval(() => {}, 1_000);`);
    await until("the node is paused", () => parent.output === "paused\n");
    parent.child.kill("SIGKILL");
    await eventually(expectNothingLeft);
  });

  test("a cluster works beside a mock that refuses every connection", async () => {
    const parent = start(`
      require("node:net").Socket.prototype.connect = function () {
        return this.destroy(new Error("refused by the mock"));
      };
      const cluster = await startCluster();
      console.log("the leader is", await cluster.leader());
      await cluster.pause(0);`);
    expect(await parent.closed).toEqual([0, null]);
    expect(parent.output).toBe("the leader is 0\n");
    await eventually(expectNothingLeft);
  });

  test.for(["bun", "deno"])("under %s, nodes use the Node.js on the PATH", async (runtime) => {
    const parent = start(`
      process.versions.${runtime} = "1.0.0";
      process.env.PATH = require("node:path").dirname(process.execPath);
      process.execPath = "/bin/false";
      await (await startCluster()).stop();
      process.env.PATH = process.env.TMPDIR;
      await startCluster().catch(({ message }) => console.log(message));`);
    expect(await parent.closed).toEqual([0, null]);
    expect(parent.output).toContain("needs Node.js on the PATH");
    expectNothingLeft();
  });

  test("no cluster gets the ports of another process's stopped node", async () => {
    const code = `
      Math.random = () => 0.5;
      const cluster = await startCluster();
      await cluster.killLeader();
      console.log(cluster.endpoints[0]);
      await new Promise((resolve) => process.stdin.on("end", resolve).resume());
      await cluster.restart();
      await cluster.stop();`;
    const parents = [start(code), start(code)];
    await until("both are stopped", () => parents.every(({ output }) => output !== ""));
    parents.push(start(code));
    await until("the third is stopped", () => parents[2].output !== "");
    for (const { child } of parents) child.stdin.end();
    for (const { closed } of parents) expect(await closed).toEqual([0, null]);
    expect(new Set(parents.map(({ output }) => output)).size).toBe(3);
    expectNothingLeft();
  });
});
