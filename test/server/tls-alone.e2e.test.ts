/** Real nodes whose client port has TLS, and listens beyond loopback. */
import { spawnSync } from "node:child_process";
import { Agent, request } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { Cluster, type Member, type Settings } from "../support/cluster.ts";
import { eventually } from "../support/until.ts";

const PASSWORD = "a long password";
const AS_ROOT = { authorization: `Basic ${btoa(`root:${PASSWORD}`)}` };
const REMEDIES = /--insecure.*--client-cert-auth.*--root-password/;
const hasEtcdctl = spawnSync("etcdctl", ["version"]).status === 0;

const tlsUrlOf = ({ url }: Member): string => url.replace("http:", "https:");

function startExposed(member: Member, settings: Settings = {}): void {
  const listen = `0.0.0.0:${new URL(member.url).port}`;
  const urls = { "client-listen": listen, "client-url": tlsUrlOf(member) };
  member.start({ "auto-tls": "true", ...urls, ...settings });
}

/** Returns the status and the body of the response. */
async function send(member: Member, line: string, body?: object, headers = {}): Promise<string> {
  const [method = "", path] = line.split(" ");
  const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
  onTestFinished(() => dispatcher.destroy());
  const response = await request(tlsUrlOf(member) + path, {
    dispatcher,
    method,
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  });
  return `${response.statusCode} ${await response.body.text()}`;
}

function whenReady(member: Member): Promise<void> {
  return eventually(async () => expect(await send(member, "GET /readyz")).toMatch(/^200/));
}

test("a node takes part in Raft, but serves clients only after authentication", async () => {
  await using cluster = await Cluster.start({ size: 2, stopped: true });
  const [waiting, open] = cluster.members;
  startExposed(waiting);
  startExposed(open, { insecure: "true" });
  await waiting.process.waitForLog(REMEDIES);
  await whenReady(open);
  // A quorum of two needs the waiting node.
  expect(await send(open, "PUT /v1/kv/secret", { value: "v" })).toMatch(/^20/);
  expect(await send(waiting, "GET /readyz")).toMatch(/^503/);
  for (const path of ["/v1/kv/secret", "/v1/watch", "/v1/admin/backup", "/v1/cluster"]) {
    expect(await send(waiting, `GET ${path}`), path).toMatch(REMEDIES);
  }
  expect(await send(waiting, "POST /v3/kv/range", { key: btoa("secret") })).toMatch(REMEDIES);
  expect(await send(waiting, "GET /v1/overview")).not.toMatch(/secret|incarnation/);

  await send(open, "PUT /v1/auth", { enabled: true, password: PASSWORD });
  await whenReady(waiting);
  expect(await send(waiting, "GET /v1/kv/secret")).toMatch(/^401/);

  await waiting.stop();
  startExposed(waiting);
  await whenReady(waiting);
  await send(open, "PUT /v1/auth", { enabled: false }, AS_ROOT);
  await eventually(async () => expect(await send(waiting, "GET /v1/kv/secret")).toMatch(/^200/));
});

test("--root-password counts as authentication, also for a node that is rebuilt", async () => {
  await using cluster = await Cluster.start({ stopped: true });
  const [first, second, rebuilt] = cluster.members;
  for (const member of cluster.members) startExposed(member, { "root-password": PASSWORD });
  for (const member of [first, second, rebuilt]) await whenReady(member);
  await rebuilt.stop();
  rebuilt.wipe();
  startExposed(rebuilt);
  await whenReady(rebuilt);
  expect(await send(rebuilt, "GET /v1/kv/secret")).toMatch(/^401/);
});

test.skipIf(!hasEtcdctl)("a gRPC client gets the remedies too", async () => {
  await using cluster = await Cluster.start({ size: 1, stopped: true });
  const [node] = cluster.members;
  startExposed(node);
  await node.process.waitForLog(REMEDIES);
  const tls = ["--insecure-transport=false", "--insecure-skip-tls-verify"];
  const flags = ["--endpoints", tlsUrlOf(node), ...tls];
  const { status, stderr } = spawnSync("etcdctl", [...flags, "put", "k", "v"]);
  expect([status, String(stderr)]).toEqual([1, expect.stringMatching(REMEDIES)]);
});
