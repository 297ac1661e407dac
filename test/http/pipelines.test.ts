/** Many requests on one connection, sent before the first is answered. */
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { connect } from "node:net";
import Fastify from "fastify";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { PIPELINES } from "../../src/http/limits.ts";
import { UNGUARDED } from "../../src/lib/guard.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import { Scheduler } from "../../src/lib/scheduler.ts";
import { limitPipelines } from "../../src/net/pipelining.ts";
import type { Backup } from "../../src/service/backups.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { connectionsOf, Site } from "./site.ts";
import { closed, eventually } from "../support/eventually.ts";

const REQUESTS = 200;
const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

let site: Site;
let lab: Lab;
let node: LabNode;

beforeAll(async () => {
  ({ site, lab, node } = await Site.alone());
  const value = "v".repeat(1024 * 1024);
  for (let at = 0; at < 3; at++) {
    await site.ask(`/v1/kv/large/${at}`, { method: "PUT", body: { value } });
  }
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

test("for whom does not read, no more answers are made than fit", async () => {
  const list = vi.spyOn(node.service.reads, "list");
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  socket.pause();
  socket.write(get("/v1/kv?prefix=large/").repeat(REQUESTS));
  await eventually(() => expect(list).toHaveBeenCalled());
  // Time enough for all of them, if they were begun.
  for (let round = 0; round < 20; round++) await site.askOverTcp("/keys/k/");
  // Some that are made fit into the buffers of the system.
  expect(list.mock.calls.length).toBeLessThan(REQUESTS / 4);
  const { length } = list.mock.calls;
  socket.destroy();
  await eventually(async () => expect(await connectionsOf(site.listener)).toBe(0));
  expect(list.mock.calls.length - length).toBeLessThanOrEqual(PIPELINES.atWorkMax);
  list.mockRestore();
});

test("for whom does read, all are answered, in their order", async () => {
  const connection = await site.connect();
  const ids = Array.from({ length: REQUESTS }, (_, at) => `request-${at}`);
  const head = "GET /keys/k/ HTTP/1.1\r\nhost: x\r\nrequest-id:";
  connection.send(ids.map((id) => `${head} ${id}\r\n\r\n`).join(""));
  const text = await connection.until(new RegExp(`request-${REQUESTS - 1}[^]*\\{"value":""\\}$`));
  const answered = [...text.matchAll(/request-id: (request-\d+)/g)].map(([, id]) => id);
  expect(answered).toEqual(ids);
  connection.destroy();
});

test("requests that wait share a listener, and no warning tells of many", async () => {
  const warned = vi.fn<(warning: Error) => void>();
  process.on("warning", warned);
  const connection = await site.connect();
  const { revision } = node.store;
  connection.send(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINES.atWorkMax));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINES.atWorkMax));
  connection.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
  process.off("warning", warned);
  expect(warned.mock.calls.map(([{ name }]) => name)).toEqual([]);
});

test("a connection that brings too many at once is closed, and others are not", async () => {
  const app = Fastify();
  limitPipelines(
    app.server,
    { atWorkMax: 1, aheadMax: 9, waitingMax: 4 },
    new Scheduler(nodeClock),
  );
  const begun = vi.fn<() => Promise<never>>(() => new Promise(() => {}));
  app.get("/", begun);
  const port = Number(new URL(await app.listen({ host: "127.0.0.1", port: 0 })).port);
  const dial = (localAddress: string) => connect({ port, host: "127.0.0.1", localAddress });
  for (let round = 1; round <= 2; round++) {
    const parsed = vi.fn<() => void>();
    app.server.on("request", parsed);
    const [patient, greedy, other] = [dial("127.0.0.1"), dial("127.0.0.1"), dial("127.0.0.2")];
    patient.write(get("/").repeat(5));
    await eventually(() => expect(parsed).toHaveBeenCalledTimes(5));
    greedy.resume().write(get("/").repeat(1_000));
    await closed(greedy);
    // Of what comes after the one too many, nothing is looked at.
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

test("without time in an iteration, requests wait, and the connections take turns", async () => {
  const app = Fastify();
  const slices: (() => void)[] = [];
  const defer = (_what, run) => void slices.push(run);
  const scheduler = { hasTime: () => false, defer, guard: UNGUARDED };
  limitPipelines(app.server, { atWorkMax: 8, aheadMax: 9, waitingMax: 99 }, scheduler);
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

test("a connection whose client leaves while a request waits is closed", async () => {
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  const { revision } = node.store;
  socket.write(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINES.atWorkMax + 1));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINES.atWorkMax));
  socket.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
});

test("a watch and a backup behind another answer end with their connection", async () => {
  const paths = ["/v1/watch?key=k", "/v1/admin/backup"];
  // As in Node.js 22, where only the answer that is sent next is told.
  const closings: Promise<void>[] = [];
  const tellNobody = ({ url = "", socket }: IncomingMessage, response: ServerResponse) => {
    if (!paths.includes(url)) return;
    closings.push(closed(socket));
    const emit = response.emit.bind(response) as (...event: unknown[]) => boolean;
    response.emit = (...event: unknown[]) => event[0] !== "close" && emit(...event);
  };
  site.app.server.prependListener("request", tellNobody);
  const backup = vi.spyOn(node.service.backups, "begin");
  const connection = await site.connect();
  const first = get(`/v1/kv/k?since=${node.store.revision}&wait=60s`);
  connection.send([first, ...paths.map(get)].join(""));
  await eventually(() => expect(node.service.watches.count).toBe(2));
  await eventually(() => expect(backup).toHaveResolved());
  const release = vi.spyOn(backup.mock.settledResults[0]?.value as Backup, "release");
  connection.destroy();
  await Promise.all(closings);
  // A few turns, and not the timeout for clients that read nothing.
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
  expect(node.service.watches.count).toBe(0);
  expect(release).toHaveBeenCalledTimes(1);
  site.app.server.off("request", tellNobody);
  backup.mockRestore();
});

test("a connection whose requests wait is not read any further", async () => {
  const parsed = vi.fn<() => void>();
  site.app.server.on("request", parsed);
  const socket = connect(await site.listen(), "127.0.0.1");
  await once(socket, "connect");
  const { revision } = node.store;
  socket.write(get(`/v1/kv/k?since=${revision}&wait=60s`).repeat(PIPELINES.atWorkMax));
  await eventually(() => expect(node.service.watches.count).toBe(PIPELINES.atWorkMax));
  // More than the buffers of the system have room for; 64 KiB of it are some hundred requests.
  const long = `GET /livez HTTP/1.1\r\nhost: x\r\nx: ${"y".repeat(500)}\r\n\r\n`;
  const sent = long.repeat(200);
  for (let at = 0; at < 500; at++) socket.write(sent);
  for (let round = 0; round < 20; round++) await site.askOverTcp("/livez");
  // What Node has read at once: 64 KiB, and as much again by chance.
  expect(parsed.mock.calls.length).toBeLessThan(500);
  expect(socket.writableLength).toBeGreaterThan(sent.length);
  await site.ask("/v1/kv/k", { method: "PUT", body: { value: "v" } });
  const before = parsed.mock.calls.length;
  socket.resume();
  await eventually(() => expect(parsed.mock.calls.length).toBeGreaterThan(2 * before));
  socket.destroy();
  site.app.server.off("request", parsed);
});
