/** Startup errors and shutdown of a single node. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { Client } from "undici";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { KV } from "../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { call, keyUrl, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { closed, until } from "../support/until.ts";

let cluster: Cluster;
let node: Member;
beforeEach(async () => {
  cluster = await Cluster.start({ size: 1, stopped: true });
  node = cluster.members[0] as Member;
});
afterEach(() => cluster[Symbol.asyncDispose]());

test("a single-node cluster keeps its data across a restart", async () => {
  node.start();
  await until("the node is ready", () => node.isReady());
  await put(node, "k", "v");
  await node.kill();
  node.start();
  await until("the node is ready", () => node.isReady());
  expect(await call(keyUrl(node, "k"))).toMatchObject({ body: { value: "v" } });
});

test.each(["client-listen", "peer-listen"])("a busy --%s port fails startup", async (flag) => {
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  const address = taken.address();
  const port = typeof address === "object" ? address?.port : 0;
  const process = node.start({ [flag]: `127.0.0.1:${port}` });
  expect(await process.exited).toEqual({ code: 1, signal: null });
  expect(process.messages("fatal")).toEqual([
    `port ${port} of 127.0.0.1 is in use: stop the process that listens there, ` +
      `or choose another --${flag}`,
  ]);
  expect(process.stderr).toBe("");
  taken.close();
});

test("an etcd client that connects during startup gets a response", async () => {
  node.start();
  await until("the port is open", async () => {
    const probe = connect(Number(new URL(node.url).port), "127.0.0.1");
    const isThere = await once(probe, "connect").then(
      () => true,
      () => false,
    );
    probe.destroy();
    return isThere;
  });
  const client = new RpcClient(node.url);
  onTestFinished(() => client.close());
  const put = await client.call(KV.method.put, { key: Buffer.from("k"), value: Buffer.from("v") });
  expect(put).toHaveProperty("header");
});

test("startup fails if the data directory cannot be created", async () => {
  const file = join(cluster.folder, "file");
  writeFileSync(file, "");
  const process = node.start({ "data-dir": join(file, "data") });
  expect(await process.exited).toEqual({ code: 1, signal: null });
  expect(process.messages("fatal")).toEqual([
    expect.stringContaining(`cannot use ${join(file, "data")} as data directory: it is a file`),
  ]);
});

test("the effective configuration is logged as flags", async () => {
  const process = node.start();
  const line = await process.waitForLog(/^quorate .* starts:/);
  expect(line).toContain(`--name n1 --data-dir ${node.dataDir} --client-listen 127.0.0.1:`);
  expect(line).toContain("--heartbeat-ms 100 --election-ms 500 ");
});

test("HTTP responds with NOT_READY before there is a leader", async () => {
  await using three = await Cluster.start({ stopped: true });
  const lonely = three.members[0] as Member;
  const process = lonely.start();
  await process.waitForLog(/waiting for the other members/);
  const reply = await call(keyUrl(lonely, "k"));
  expect(reply).toMatchObject({
    status: 503,
    body: { code: "NOT_READY", outcome: "not_applied", retryable: true },
  });
  expect(reply.headers["retry-after"]).toBeDefined();
  expect(await lonely.isReady()).toBe(false);
  // The node can be stopped while it waits.
  expect(await lonely.stop()).toEqual({ code: 0, signal: null });
});

test("on SIGTERM, idle connections are closed while running requests may finish", async () => {
  node.start();
  await until("the node is ready", () => node.isReady());
  const port = Number(new URL(node.url).port);
  const silent = connect(port, "127.0.0.1");
  await once(silent, "connect");
  const busy = connect(port, "127.0.0.1");
  let received = "";
  busy.on("data", (bytes) => (received += bytes.toString()));
  const ends = { silent: closed(silent), busy: closed(busy) };
  const head = ["PUT /v1/kv/k HTTP/1.1", "host: 127.0.0.1", "content-length: 1"];
  head.push("content-type: application/octet-stream", "expect: 100-continue");
  busy.write(`${head.join("\r\n")}\r\n\r\n`);
  await until("the request has begun", () => received.includes("100 Continue"));
  const stopping = node.stop();
  await ends.silent;
  busy.write("v");
  await ends.busy;
  expect(received).toMatch(/HTTP\/1\.1 (201|503) /);
  expect(await stopping).toEqual({ code: 0, signal: null });
});

test("a gRPC put that returns an error during shutdown is never applied", async () => {
  node.start();
  await until("the node is ready", () => node.isReady());
  const client = new RpcClient(node.url);
  onTestFinished(() => client.close());
  const refused: string[] = [];
  let count = 0;
  const work = async () => {
    for (let isOver = false; !isOver; ) {
      const key = `${count++}`;
      const put = client.open(KV.method.put).send({ key: Buffer.from(key) });
      put.stream.end();
      await until("the put ends or is reset", () => put.status !== null || put.stream.destroyed);
      isOver = put.status?.code !== 0;
      if (isOver && put.status !== null) refused.push(key);
    }
  };
  const workers = Promise.all(Array.from({ length: 50 }, work));
  await until("writes are running", () => count > 100);
  expect(await node.stop()).toEqual({ code: 0, signal: null });
  await workers;
  node.start();
  await until("the node is ready", () => node.isReady());
  const found = refused.map(async (key) => (await call(`${node.url}/v1/kv/${key}`)).status);
  expect((await Promise.all(found)).filter((status) => status !== 404)).toEqual([]);
});

test("a stopping node serves a keep-alive connection until it announces the close", async () => {
  node.start();
  await until("the node is ready", () => node.isReady());
  const client = new Client(node.url);
  onTestFinished(() => client.destroy());
  let stopping: Promise<unknown> | undefined;
  for (let isOpen = true; isOpen; stopping ??= node.stop()) {
    const response = await client.request({ method: "POST", path: "/v1/kv/k/increment" });
    await response.body.dump();
    expect(response.statusCode).toBeLessThan(300);
    isOpen = response.headers["connection"] !== "close";
  }
  expect(await stopping).toEqual({ code: 0, signal: null });
});

test("a stopping node serves a gRPC put that crosses its GOAWAY", async () => {
  node.start();
  await until("the node is ready", () => node.isReady());
  const client = new RpcClient(node.url);
  onTestFinished(() => client.close());
  const late = client.open(KV.method.put);
  await client.call(KV.method.range, { key: Buffer.from("k") });
  client.session.once("goaway", () => late.send({ key: Buffer.from("k") }).stream.end());
  await node.stop();
  expect(await until("the put ends", () => late.status)).toMatchObject({ code: 0 });
});

test("a leader whose peers are frozen stops within --stop-timeout", async () => {
  await using three = await Cluster.start({
    settings: { "stop-timeout": "4s", "election-ms": 2_500 },
  });
  const leader = await three.leader();
  for (const follower of await three.followers()) follower.process.signal("SIGSTOP");
  expect(await leader.stop()).toMatchObject({ code: 0 });
});
