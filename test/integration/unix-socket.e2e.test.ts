/** A node serves clients on a Unix socket. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Agent, request } from "undici";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { Certificates, type Identity } from "../support/certificates.ts";
import { Cluster, type Member, serve } from "../support/cluster.ts";
import { until } from "../support/until.ts";

let cluster: Cluster;
let node: Member;
let path: string;
beforeEach(async () => {
  cluster = await Cluster.start({ size: 1, stopped: true });
  node = cluster.members[0] as Member;
  // TMPDIR may be too long for the address of a socket.
  const folder = mkdtempSync("/tmp/quorate-");
  path = join(folder, "client.sock");
  return () => rmSync(folder, { recursive: true });
});
afterEach(() => cluster[Symbol.asyncDispose]());

const onSocket = () => ({ "client-listen": `unix:${path}`, "client-url": "http://localhost" });

/** Sends a request on a new connection. Returns 0 if there is no response. */
async function statusOf(url: string, identity?: Identity): Promise<number> {
  const dispatcher = new Agent({ connect: { socketPath: path, ...identity } });
  onTestFinished(() => dispatcher.destroy());
  const response = await request(url, { dispatcher }).catch(() => null);
  return response?.statusCode ?? 0;
}

const ready = () => {
  return until(
    "the node is ready",
    async () => (await statusOf("http://localhost/readyz")) === 200,
  );
};

test("a node replaces a stale Unix socket, but not a socket that is in use", async () => {
  node.start(onSocket());
  await ready();
  const other = serve({ ...onSocket(), "data-dir": `${node.dataDir}-other` });
  onTestFinished(() => other.kill());
  expect(await other.exited).toEqual({ code: 1, signal: null });
  expect(other.messages("fatal")).toEqual([
    `${path} is in use: stop the process that listens there, ` +
      `or choose another --client-listen`,
  ]);
  expect(await statusOf("http://localhost/keys/k/")).toBe(200);
  await node.kill();
  node.start(onSocket());
  await ready();
});

test("a missing socket directory is reported", async () => {
  path = join(path, "client.sock");
  const process = node.start(onSocket());
  await process.exited;
  expect(process.messages("fatal").join()).toContain("its directory does not exist");
});

test("a regular file at the socket path is not replaced", async () => {
  writeFileSync(path, "precious");
  expect(await node.start(onSocket()).exited).toEqual({ code: 1, signal: null });
  expect(readFileSync(path, "utf8")).toBe("precious");
});

test("concurrent TLS clients on a Unix socket are authenticated separately", async () => {
  const certificates = await Certificates.make(join(dirname(path), "certs"), [node.name]);
  node.start({ ...onSocket(), ...certificates.forClients(node.name), "client-cert-auth": "true" });
  await ready();
  const names = ["alice", null, "alice", null, "alice", null];
  const url = "https://localhost/keys/k/";
  const statuses = await Promise.all(
    names.map((name) => statusOf(url, certificates.identity(name))),
  );
  expect(statuses).toEqual([200, 403, 200, 403, 200, 403]);
});

test("a client may send the path of the socket as its Host", async () => {
  node.start(onSocket());
  await ready();
  const dispatcher = new Agent({ connect: { socketPath: path } });
  onTestFinished(() => dispatcher.destroy());
  const options = { dispatcher, headers: { host: path } };
  expect((await request("http://localhost/readyz", options)).statusCode).toBe(200);
});
