/** `quorate import etcd`, with a Quorate node standing in for etcd. */
import { once } from "node:events";
import { createServer, request as httpRequest } from "node:http";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { deadUrls } from "../client/fixtures.ts";
import { bytes, type Clients, clientsOf, keysAt } from "../etcd/files/members.ts";
import { call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { quorate, CliProcess } from "./run.ts";

const LOCK_PATH = "/v1/admin/import/lock";

let old: Cluster;
let own: Cluster;
let from: string;
let to: string;
let deadUrl: string;
let source: Clients;
let target: Clients;
beforeAll(async () => {
  [old, own] = await Promise.all([Cluster.start({ size: 1 }), Cluster.start({ size: 1 })]);
  from = old.members[0]?.url ?? "";
  to = own.members[0]?.url ?? "";
  [deadUrl = ""] = await deadUrls(1);
  [source, target] = [clientsOf(from), clientsOf(to)];
});
afterAll(async () => {
  for (const clients of [source, target]) clients.close();
  await old[Symbol.asyncDispose]();
  await own[Symbol.asyncDispose]();
});

const read = async (key: string) => (await call(`${to}/v1/kv/${key}`)).body;
const importingFrom = (urls: string, ...flags: string[]) => [
  "import",
  "etcd",
  "--from",
  urls,
  "-e",
  to,
  ...flags,
];
const importing = (...flags: string[]) => importingFrom(from, ...flags);
const revisionOf = async ({ kv }: Clients) =>
  (await kv.range({ key: bytes("a") })).header?.revision ?? 0n;

/** Starts an import that is killed after the test, so that it cannot affect the next test. */
function start(args: readonly string[]): CliProcess {
  const running = new CliProcess(args);
  onTestFinished(() => running.kill());
  return running;
}

test("copies the keys under a prefix with their revisions and leases", async () => {
  await source.lease.leaseGrant({ TTL: 600n, ID: 77n });
  for (const key of ["app/b", "other", "app/b"]) await source.put(key, "1");
  await source.put("app/a", "2", 77n);
  const { code, stdout, stderr } = await quorate(importing("--prefix", "app/"));
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  expect(stdout).toContain('{"copied":2,');
  expect(stdout).toContain('{"compared":2,"differing":0}');
  expect(await keysAt(target)).toEqual(["app/a=2 1 5 5 77", "app/b=1 2 2 4 0"]);
  expect(await revisionOf(target)).toBeGreaterThan(await revisionOf(source));
});

/** Starts a proxy for the target that records paths, and never responds to a lock request. */
async function stallingAtLock() {
  const paths: string[] = [];
  const proxy = createServer((request, response) => {
    const { url = "", method, headers } = request;
    paths.push(url);
    if (url === LOCK_PATH) return;
    const passed = httpRequest(`${to}${url}`, { method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    request.pipe(passed.on("error", () => response.destroy()));
  }).listen((await freePorts(1))[0], "127.0.0.1");
  onTestFinished(() => proxy.close().closeAllConnections());
  await once(proxy, "listening");
  return { url: `http://127.0.0.1:${proxy.address().port}`, paths };
}

test("an import that is refused never blocks other writers", async () => {
  await target.put("own", "0");
  const { url, paths } = await stallingAtLock();
  expect((await quorate(importing("-e", url))).stderr).toContain('such as "own"');
  expect(paths).not.toContain(LOCK_PATH);
});

test("SIGTERM ends an import whose target cluster hangs", async () => {
  const { url, paths } = await stallingAtLock();
  const running = start(importing("-e", url, "--delete-extra", "--timeout", "5s"));
  await until("the import requests the lock", () => paths.includes(LOCK_PATH));
  running.signal("SIGTERM");
  expect(await running.ended).toMatchObject({ code: 143, stderr: "" });
});

test("deletes keys that are not in the source only with --delete-extra", async () => {
  await target.put("own", "1");
  const refused = await quorate(importing());
  expect(refused).toMatchObject({ code: 3, stderr: expect.stringContaining('such as "own"') });
  expect(await keysAt(target)).toHaveLength(3);
  // The failed import has released its lock.
  await target.put("own", "2");
  const { code, stderr } = await quorate(importing("--delete-extra"));
  expect({ code, stderr }).toEqual({
    code: 0,
    stderr: expect.stringContaining("1 key got a later"),
  });
  expect(await read("other")).toMatchObject({ version: 1, create_revision: 3 });
  expect((await call(`${to}/v1/kv/own`)).status).toBe(404);
});

test("--follow skips a dead endpoint, blocks other writes, and keeps leases alive", async () => {
  for (let at = 0; at < 10; at++) await source.put("other", "ahead of the target");
  const running = start(importingFrom(`${deadUrl},${from}`, "--follow"));
  await running.printed('"copied"');
  await expect(target.put("intruder", "1")).rejects.toThrow("an import from etcd is running");
  const refused = await call(`${to}/v1/kv/intruder`, { method: "PUT", body: { value: "1" } });
  expect(refused.status).toBe(503);
  expect((await call(`${to}/health`)).status).toBe(200);
  const alarms = await call(`${to}/v3/maintenance/alarm`, { method: "POST", body: {} });
  expect(Object.keys(alarms.body)).toEqual(["header"]);
  await source.lease.leaseGrant({ TTL: 30n, ID: 78n });
  await source.put("live/a", "1", 78n);
  await source.kv.deleteRange({ key: bytes("app/a") });
  await until("the key is deleted", async () => (await call(`${to}/v1/kv/app/a`)).status === 404);
  const left = async () => (await target.lease.leaseTimeToLive({ ID: 78n })).TTL;
  expect(await left()).toBeGreaterThan(30n);
  running.signal("SIGINT");
  const { code, stdout } = await running.ended;
  expect(code).toBe(0);
  expect(stdout).toContain('{"compared":3,"differing":0}');
  expect(await keysAt(target)).toEqual(await keysAt(source));
  expect(await left()).toBeLessThanOrEqual(30n);
  // Otherwise the lease could expire in the middle of a later test's comparison.
  for (const { lease } of [source, target]) await lease.leaseRevoke({ ID: 78n });
});

test("copies a new snapshot if the source compacts uncopied revisions", async () => {
  const running = start(importing("--follow"));
  await running.printed('"copied"');
  await source.kv.deleteRange({ key: bytes("app/b") });
  running.signal("SIGSTOP");
  await old.members[0]?.kill();
  old.members[0]?.start();
  await until("the source accepts writes", () => source.put("later", "1").catch(() => null));
  await source.kv.deleteRange({ key: bytes("other") });
  await source.kv.compact({ revision: await source.put("later", "2") });
  running.signal("SIGCONT");
  await until("the change is copied", async () => (await read("later"))["value"] === "2");
  running.signal("SIGINT");
  expect(await running.ended).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("a new snapshot"),
  });
  expect(await keysAt(target)).toEqual(await keysAt(source));
});

test("does not block writes to a target that has keys outside the imported prefix", async () => {
  const running = start(importing("--follow", "--prefix", "shared/"));
  await running.printed('"copied"');
  await target.put("later", "3");
  running.signal("SIGINT");
  const warning = expect.stringContaining("keys outside the prefix");
  expect(await running.ended).toMatchObject({ code: 0, stderr: warning });
});

test("reports an unreachable source in one line", async () => {
  const { code, stderr } = await quorate(importingFrom(deadUrl, "--timeout", "100ms"));
  expect(code).toBe(3);
  expect(stderr).toMatch(new RegExp(`^quorate: ${deadUrl}: .+\n$`));
});

test("falls back to copying without revisions if a proxy lacks HTTP/2", async () => {
  await using proxy = createServer((request, response) => {
    const options = { method: request.method, headers: { "content-type": "application/json" } };
    const passed = httpRequest(`${from}${request.url}`, options, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode));
    });
    request.pipe(passed.on("error", () => response.destroy()));
    response.on("close", () => passed.destroy());
  }).listen((await freePorts(1))[0], "127.0.0.1");
  await once(proxy, "listening");
  const urls = `${deadUrl},http://127.0.0.1:${proxy.address().port}`;
  const flags = importingFrom(urls, "--prefix", "plain/", "--timeout", "10s");
  await source.lease.leaseGrant({ TTL: 600n, ID: 88n });
  await source.put("plain/a", "1", 88n);
  expect((await quorate([...flags, "--delete-extra"])).code).toBe(3);
  const running = start([...flags, "--follow"]);
  await until("the import follows changes", () => running.stderr.includes("following"));
  await source.put("plain/b", "2");
  await until("the change is copied", async () => (await read("plain/b")).value === "2");
  running.signal("SIGINT");
  const { code, stdout, stderr } = await running.ended;
  expect({ code, stderr }).toEqual({
    code: 6,
    stderr: expect.stringContaining("without revisions"),
  });
  expect(stdout).toContain('{"compared":2,"differing":0}');
  expect(await read("plain/a")).toMatchObject({ value: "1", lease: 88 });
});
