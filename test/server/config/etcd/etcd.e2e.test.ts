/** Runs the program as a real process under the name `etcd`. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Agent, request } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { KV } from "../../../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../../../etcd/api/rpc-client.ts";
import { cleanEnv, PROGRAM } from "../../../support/node-process.ts";
import { freePorts } from "../../../support/ports.ts";
import { until } from "../../../support/until.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

function linkIn(folder: string): string {
  symlinkSync(PROGRAM, join(folder, "etcd"));
  return join(folder, "etcd");
}

async function start(folder: string, args: readonly string[], env = {}) {
  const child = spawn(process.execPath, [join(folder, "etcd"), ...args], {
    cwd: folder,
    env: { ...cleanEnv(), ...env },
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (text) => (log += text));
  await until("the node is ready", () => {
    if (child.exitCode !== null) throw new Error(log);
    return log.includes("ready to serve client requests");
  });
  // Testcontainers waits for this text.
  expect(log).toContain('"status":"SERVING"');
  const stop = async () => {
    child.kill();
    expect((await once(child, "exit"))[0]).toBe(0);
  };
  return Object.assign(stop, { pid: child.pid });
}

async function post(url: string, body: object, headers = {}) {
  const response = await request(url, { method: "POST", body: JSON.stringify(body), headers });
  return { status: response.statusCode, body: await response.body.json() };
}

test("--version and --help print the formats that scripts parse", () => {
  const link = linkIn(temporaryFolder());
  const print = (flag: string) => String(execFileSync(process.execPath, [link, flag]));
  expect(print("--version")).toMatch(/^etcd Version: 3\.\d+\.\d+\n/);
  expect(print("-h")).toContain("\n  --listen-client-urls ");
});

test("a node serves all its URLs, and --force-new-cluster recovers a lost quorum", async () => {
  const folder = temporaryFolder();
  linkIn(folder);
  const ports = await freePorts(6);
  const [first, second, peer, metrics, ownPeer, own] = ports.map(
    (port) => `http://127.0.0.1:${port}`,
  );
  const args = [
    `--listen-client-urls=${first},${second}`,
    `--advertise-client-urls=${first}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--listen-metrics-urls=${metrics}`,
    "--log-outputs=stderr,etcd.log",
    "--election-timeout=500",
    "--strict-reconfig-check=false",
  ];
  const script = '#!/bin/sh\necho "$*" >notified.tmp && /bin/mv notified.tmp notified\n';
  writeFileSync(join(folder, "systemd-notify"), script, { mode: 0o755 });
  const stop = await start(folder, args, { NOTIFY_SOCKET: "@test", PATH: folder });
  await until("systemd is notified", () => existsSync(join(folder, "notified")));
  expect(readFileSync(join(folder, "notified"), "utf8")).toBe("--ready --status=serving\n");

  const pair = { key: "YQ==", value: "Yg==" };
  const foreign = { host: "etcd.example.com" };
  expect((await post(`${second}/v3/kv/put`, pair, foreign)).status).toBe(200);
  expect(await (await fetch(`${metrics}/metrics`)).text()).toContain("etcd_server_has_leader 1");
  const statuses = ["livez", "readyz", "health", "v1/kv/a", "v1/status", "livez/../v1/kv/a"].map(
    async (path) => (await fetch(`${metrics}/${path}`)).status,
  );
  expect(await Promise.all(statuses)).toEqual([200, 200, 200, 404, 404, 404]);
  const added = await post(`${first}/v3/cluster/member/add`, { peerURLs: [ownPeer] });
  const joining = [
    "--name=survivor",
    `--listen-client-urls=${own}`,
    `--advertise-client-urls=${own}`,
    `--listen-peer-urls=${ownPeer}`,
    `--initial-advertise-peer-urls=${ownPeer}`,
    `--initial-cluster=default=${peer},survivor=${ownPeer}`,
    "--initial-cluster-state=existing",
  ];
  const stopSurvivor = await start(folder, joining);
  const read = async () => (await post(`${own}/v3/kv/range`, { key: pair.key })).body.kvs;
  expect(await read()).toMatchObject([pair]);
  // A new member starts as a learner, and stopping a learner would not break the quorum.
  await until("the survivor is a voter", async () => {
    const member = await (await fetch(`${own}/v1/cluster/members/survivor`)).json();
    return member.role === "voter";
  });
  await stopSurvivor();
  const health = async (query = "") => (await fetch(`${metrics}/health${query}`)).status;
  await until("the quorum is lost", async () => (await health()) === 503);
  expect(await health("?serializable=true&exclude=NOSPACE")).toBe(200);
  await stop();
  expect(readFileSync(join(folder, "etcd.log"), "utf8")).toContain("ready to serve");

  const expected = [{ ID: added.body.member.ID, name: "survivor", peerURLs: [ownPeer] }];
  for (const flags of [["--force-new-cluster"], []]) {
    const stopAgain = await start(folder, [...joining, ...flags]);
    expect(await read()).toMatchObject([pair]);
    expect((await post(`${own}/v3/cluster/member/list`, {})).body.members).toMatchObject(expected);
    await stopAgain();
  }
});

test("a node starts with the unusual settings that etcd installers generate", async () => {
  const folder = temporaryFolder();
  linkIn(folder);
  const [port] = await freePorts(1);
  const [plain, secure] = ["http", "https"].map((scheme) => `${scheme}://127.0.0.1:${port}`);
  const args = [
    `--listen-client-urls=${plain},${secure}`,
    `--advertise-client-urls=${secure}`,
    "--listen-peer-urls=http://127.0.0.1:0",
    "--auto-tls",
    "--enable-grpc-gateway=false",
    `--log-outputs=stderr,file://${folder}/new/logs/etcd.log`,
  ];
  const stop = await start(folder, args);
  const ca = readFileSync(join(folder, "default.etcd/fixtures/client/cert.pem"));
  const dispatcher = new Agent({ connect: { ca } });
  const statusOf = async (url: string, method = "GET") => {
    const { statusCode, body } = await request(url, { method, dispatcher });
    await body.dump();
    return statusCode;
  };
  for (const url of [plain, secure]) {
    for (const path of ["health", "livez", "readyz", "metrics", "version"]) {
      expect(await statusOf(`${url}/${path}`), path).toBe(200);
    }
    for (const path of ["v1/status", "v1/kv?prefix=a", "ui", "docs"]) {
      expect(await statusOf(`${url}/${path}`), path).toBe(404);
    }
    expect(await statusOf(`${url}/v3/maintenance/status`, "POST")).toBe(404);
  }
  await dispatcher.close();
  const client = new RpcClient(plain);
  expect(await client.call(KV.method.put, { key: Buffer.from("a") })).toHaveProperty("header");
  client.close();
  if (process.platform === "linux") {
    const read = (name: string) => readFileSync(`/proc/${stop.pid}/${name}`, "utf8");
    expect(read("comm")).toBe("etcd\n");
    expect(read("cmdline").replace(/\0+$/, "")).toBe(`etcd ${args.join(" ")}`);
  }
  await stop();
  expect(readFileSync(join(folder, "new/logs/etcd.log"), "utf8")).toContain("ready to serve");
});

test.each([
  [[], 403],
  [["--cors=*"], 200],
  [["--cors=https://news.example"], 200],
])("with the flags %j, a page of another origin gets status %i", async (flags, status) => {
  const folder = temporaryFolder();
  linkIn(folder);
  const [url, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`];
  await start(folder, [...urls, `--listen-peer-urls=${peer}`, ...flags]);
  const foreign = { origin: "https://news.example", "sec-fetch-site": "cross-site" };
  const own = { origin: "http://kv.example.org", host: "kv.example.org" };
  for (const [path, body] of [
    ["/v3/kv/put", { key: btoa("k") }],
    ["/v3beta/kv/range", { key: btoa("k") }],
    ["/v1/txn", { success: [{ put: { key: "k", value: "v" } }] }],
  ] as const) {
    const json = { "content-type": "application/json" };
    const response = await post(url + path, body, { ...json, ...foreign });
    expect(response.status, path).toBe(status);
    if (status === 403) expect(JSON.stringify(response.body)).toContain("--cors");
    expect((await post(url + path, body, { ...json, ...own })).status, path).toBe(200);
  }
});
