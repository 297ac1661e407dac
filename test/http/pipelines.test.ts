/** HTTP/1.1 pipelining: many requests on one connection, sent before the first response. */
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { connect } from "node:net";
import Fastify from "fastify";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { PIPELINE_LIMITS } from "../../src/http/limits.ts";
import { UNGUARDED } from "../../src/lib/guard.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { limitPipelines } from "../../src/net/listener/pipelining.ts";
import type { Backup } from "../../src/service/backups.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { connectionsOf, Site } from "./site.ts";
import { closed, eventually } from "../support/until.ts";

const REQUESTS = 200;
const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

let site: Site;
let lab: Lab;
let node: LabNode;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
  const value = "v".repeat(1024 * 1024);
  for (let at = 0; at < 3; at++) {
    await site.send(`/v1/kv/large/${at}`, { method: "PUT", body: { value } });
  }
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

test("only a bounded number of responses are built for a client that does not read", async () => {
  const list = vi.spyOn(node.service.reads, "list");
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  socket.pause();
  socket.write(get("/v1/kv?prefix=large/").repeat(REQUESTS));
  await eventually(() => expect(list).toHaveBeenCalled());
  // Give the server time to start all requests, if it were going to.
  for (let round = 0; round < 20; round++) await site.sendOverTcp("/keys/k/");
  // Some responses fit into the kernel's socket buffers.
  expect(list.mock.calls.length).toBeLessThan(REQUESTS / 4);
  const { length } = list.mock.calls;
  socket.destroy();
  await eventually(async () => expect(await connectionsOf(site.listener)).toBe(0));
  expect(list.mock.calls.length - length).toBeLessThanOrEqual(PIPELINE_LIMITS.inFlightMax);
  list.mockRestore();
});

test("a client that reads gets all responses in order", async () => {
  const connection = await site.connect();
  const ids = Array.from({ length: REQUESTS }, (_, at) => `request-${at}`);
  const head = "GET /keys/k/ HTTP/1.1\r\nhost: x\r\nrequest-id:";
  connection.send(ids.map((id) => `${head} ${id}\r\n\r\n`).join(""));
  const text = await connection.until(new RegExp(`request-${REQUESTS - 1}[^]*\\{"value":""\\}$`));
  const answered = [...text.matchAll(/request-id: (request-\d+)/g)].map(([, id]) => id);
  expect(answered).toEqual(ids);
  connection.destroy();
});

test("waiting requests cause no MaxListeners warning", async () => {
  const warned = vi.fn<(warning: Error) => void>();
  process.on("warning", warned);
  const connection = await site.connect();
  const { revision } = node.store;
  connection.send(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINE_LIMITS.inFlightMax));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINE_LIMITS.inFlightMax));
  connection.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
  process.off("warning", warned);
  expect(warned.mock.calls.map(([{ name }]) => name)).toEqual([]);
});

test("only the connection that exceeds the pipelining limit is closed", async () => {
  const app = Fastify();
  limitPipelines(
    app.server,
    { inFlightMax: 1, queuedPerConnectionMax: 9, waitingMax: 4 },
    new Scheduler(nodeClock),
  );
  const begun = vi.fn<() => Promise<never>>(() => new Promise(() => {}));
  app.get("/", begun);
  const port = Number(new URL(await app.listen({ host: "127.0.0.1", port: 0 })).port);
  // The client's address is imitated, because macOS has only one loopback address.
  const dial = async (address: string) => {
    app.server.prependOnceListener("connection", (accepted) => {
      Object.defineProperty(accepted, "remoteAddress", { value: address });
    });
    const socket = connect({ port, host: "127.0.0.1" });
    await once(app.server, "connection");
    return socket;
  };
  for (let round = 1; round <= 2; round++) {
    const parsed = vi.fn<() => void>();
    app.server.on("request", parsed);
    const [patient, greedy, other] = [
      await dial("192.0.2.1"),
      await dial("192.0.2.1"),
      await dial("192.0.2.2"),
    ];
    patient.write(get("/").repeat(5));
    await eventually(() => expect(parsed).toHaveBeenCalledTimes(5));
    greedy.resume().write(get("/").repeat(1_000));
    await closed(greedy);
    // Parsing stops at the first request over the limit.
    expect(parsed).toHaveBeenCalledTimes(8);
    other.write(get("/").repeat(3));
    await eventually(() => expect(parsed).toHaveBeenCalledTimes(11));
    expect(begun).toHaveBeenCalledTimes(3 * round);
    expect([patient.closed, other.closed]).toEqual([false, false]);
    app.server.closeAllConnections();
    await eventually(async () => expect(await connectionsOf(app.server)).toBe(0));
    app.server.off("request", parsed);
  }
  await app.close();
});

test("queued requests of several connections start in round-robin order", async () => {
  const app = Fastify();
  const slices: (() => void)[] = [];
  const defer = (_what, run) => void slices.push(run);
  const scheduler = { mayStart: () => false, deferStart: defer, guard: UNGUARDED };
  limitPipelines(
    app.server,
    { inFlightMax: 8, queuedPerConnectionMax: 9, waitingMax: 99 },
    scheduler,
  );
  const [begun, parsed] = [[] as string[], vi.fn()];
  app.get("/:name", ({ url }) => new Promise(() => begun.push(url)));
  app.server.on("request", parsed);
  const port = Number(new URL(await app.listen({ host: "127.0.0.1", port: 0 })).port);
  for (const at of [0, 1]) {
    connect(port, "127.0.0.1").write(get(`/${at}`).repeat(3));
    await eventually(() => expect(parsed).toHaveBeenCalledTimes(3 * at + 3));
  }
  expect(begun).toEqual([]);
  for (const run of slices) run();
  await eventually(() => expect(begun).toEqual(["/0", "/1", "/0", "/1", "/0", "/1"]));
  app.server.closeAllConnections();
  await app.close();
});

test("waiting requests are cancelled when their client disconnects", async () => {
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  const { revision } = node.store;
  const sentAt = performance.now();
  socket.write(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINE_LIMITS.inFlightMax + 1));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINE_LIMITS.inFlightMax));
  socket.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
  // After the whole wait, they would have ended even if the node had missed the disconnect.
  expect(performance.now() - sentAt).toBeLessThan(60_000);
});

test("a pipelined watch and backup end when their connection closes", async () => {
  const paths = ["/v1/watch?key=k", "/v1/admin/backup"];
  // Simulate Node.js 22, which emits `close` only on the first queued response.
  const closings: Promise<void>[] = [];
  const suppressClose = ({ url = "", socket }: IncomingMessage, response: ServerResponse) => {
    if (!paths.includes(url)) return;
    closings.push(closed(socket));
    const emit = response.emit.bind(response) as (...event: unknown[]) => boolean;
    response.emit = (...event: unknown[]) => event[0] !== "close" && emit(...event);
  };
  site.app.server.prependListener("request", suppressClose);
  const backup = vi.spyOn(node.service.backups, "begin");
  const connection = await site.connect();
  const first = get(`/v1/kv/k?since=${node.store.revision}&wait=60s`);
  connection.send([first, ...paths.map(get)].join(""));
  await eventually(() => expect(node.service.watches.count).toBe(2));
  await eventually(() => expect(backup).toHaveResolved());
  const release = vi.spyOn(backup.mock.settledResults[0]?.value as Backup, "release");
  connection.destroy();
  await Promise.all(closings);
  // Wait only a few iterations, so that the stall timeout cannot be the cause.
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
  expect(node.service.watches.count).toBe(0);
  expect(release).toHaveBeenCalledTimes(1);
  site.app.server.off("request", suppressClose);
  backup.mockRestore();
});

test("a connection with queued requests is not read any further", async () => {
  const parsed = vi.fn<() => void>();
  site.app.server.on("request", parsed);
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  const { revision } = node.store;
  socket.write(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINE_LIMITS.inFlightMax));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINE_LIMITS.inFlightMax));
  // Send more than the kernel can buffer. 64 KiB hold about a hundred of these requests.
  const long = `GET /livez HTTP/1.1\r\nhost: x\r\nx: ${"y".repeat(500)}\r\n\r\n`;
  const sent = long.repeat(200);
  for (let at = 0; at < 500; at++) socket.write(sent);
  for (let round = 0; round < 20; round++) await site.sendOverTcp("/livez");
  // Node.js reads 64 KiB at once, and may do so twice before the pause takes effect.
  expect(parsed.mock.calls.length).toBeLessThan(500);
  expect(socket.writableLength).toBeGreaterThan(sent.length);
  await site.send("/v1/kv/k", { method: "PUT", body: { value: "v" } });
  const before = parsed.mock.calls.length;
  socket.resume();
  await eventually(() => expect(parsed.mock.calls.length).toBeGreaterThan(2 * before));
  socket.destroy();
  site.app.server.off("request", parsed);
});
