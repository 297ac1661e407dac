/** Memory accounting for the headers and unread bodies of HTTP/1 requests. */
import { once } from "node:events";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { cancelled, runRequest } from "../../src/net/request/scope.ts";
import { eventually } from "../support/until.ts";
import { memoryInUse } from "../support/memory-in-use.ts";
import { parseRaw, type RawConnection, Site } from "./site.ts";

const MIB = 1024 * 1024;
const LONG_LINE = `cookie: ${"c".repeat(15_000)}\r\n`;
const MANY_LINES = Array.from({ length: 900 }, (_, at) => `X-Line-${at}: v${at}\r\n`).join("");
const POLL = "GET /v1/kv/k?wait=60s&since=2 HTTP/1.1\r\nhost: x\r\n";
const PUT = "PUT /v1/kv/other HTTP/1.1\r\nhost: x\r\n";
const CHUNKED = "transfer-encoding: chunked\r\n\r\n";

let site: Site;
let service;
const opened: RawConnection[] = [];

beforeEach(async () => {
  const alone = await Site.singleNode({ limits: { memoryBytesMax: MIB } });
  ({ site } = alone);
  ({ service } = alone.node);
  const { headers } = await site.send("/v1/kv/k", { method: "PUT", body: "v" });
  expect(headers["quorate-revision"]).toBe("2");
  return async () => {
    await site.close();
    await alone.lab.close();
  };
});

afterEach(async () => {
  for (const connection of opened.splice(0)) connection.destroy();
  await eventually(() => expect(site.requests.memory.bytes).toBe(0));
});

async function send(text: string): Promise<RawConnection> {
  const connection = await site.connect();
  opened.push(connection);
  connection.send(text);
  return connection;
}

function untilCounted(bytes: number): Promise<void> {
  return eventually(() => expect(site.requests.memory.bytes).toBeGreaterThan(bytes));
}

test.for([
  ["a long line", `${POLL}${LONG_LINE}\r\n`, 10_000],
  ["many lines", `${POLL}${MANY_LINES}\r\n`, 100_000],
  ["incomplete headers", `${POLL}${MANY_LINES}`, 100_000],
  ["incomplete trailers", `${PUT}${CHUNKED}0\r\n${MANY_LINES}`, 100_000],
  ["a pipelined request", `${POLL}\r\nGET /none HTTP/1.1\r\n${MANY_LINES}\r\n`, 100_000],
  ["an unknown Expect header", `${POLL}\r\n${PUT}expect: x\r\n${MANY_LINES}\r\n`, 100_000],
])("large headers count against the memory budget: %s", async ([, text, bytes]) => {
  await send(text);
  await untilCounted(bytes);
});

test("headers count against the memory budget only until the request body ends", async () => {
  const connection = await send(`POST /none HTTP/1.1\r\nhost: x\r\n${MANY_LINES}${CHUNKED}`);
  await connection.until(/^HTTP\/1.1 404/);
  expect(site.requests.memory.bytes).toBeGreaterThan(100_000);
  connection.send(`0\r\n\r\nGET /livez HTTP/1.1\r\nhost: x\r\n${MANY_LINES}\r\n`);
  await connection.until(/HTTP\/1.1 200/);
  await eventually(() => expect(site.requests.memory.bytes).toBe(0));
});

test("headers still count while a request runs after its client disconnects", async () => {
  const { promise, reject } = Promise.withResolvers();
  const write = vi.spyOn(service, "write").mockReturnValue(promise);
  const connection = await send(`${PUT}${MANY_LINES}content-length: 1\r\n\r\nv`);
  await eventually(() => expect(write).toHaveBeenCalled());
  connection.destroy();
  await eventually(() => expect(site.listener.connectionCount).toBe(0));
  expect(site.requests.memory.bytes).toBeGreaterThan(100_000);
  reject(cancelled());
});

test("when memory is short, large headers are rejected and normal ones are served", async () => {
  for (const bytes of [100_000, 200_000]) {
    await send(`${POLL}${MANY_LINES}`);
    await untilCounted(bytes);
  }
  const put = (lines: string) => send(`${PUT}${lines}content-length: 1\r\n\r\nv`);
  const { status, body } = parseRaw(await (await put(LONG_LINE)).untilClosed());
  expect(status).toBe(503);
  expect(JSON.parse(body)).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  // The write behind a refusal must not run, or the last one here would not create the key.
  await (await put(`${LONG_LINE}\r\n${PUT}`)).untilClosed();
  expect(await (await put(MANY_LINES)).untilClosed()).toBe("");
  await (await put(`cookie: ${"c".repeat(3_000)}\r\n`)).until(/^HTTP\/1.1 201/);
});

test("watches cannot use up the memory that other requests need for large headers", async () => {
  const watches = runRequest(site.requests, { name: "watches", client: "127.0.0.1", serve() {} });
  while (watches.keep(1_000) !== null);
  const connection = await send(`${PUT}${LONG_LINE}content-length: 1\r\n\r\nv`);
  await connection.until(/^HTTP\/1.1 \d+/).finally(() => watches.close());
  expect((await site.send("/v1/kv/other")).status).toBe(200);
});

test("the tiny chunks of a paused upload are joined, and all of them are stored", async () => {
  await send(`${PUT}content-length: 1000000\r\n\r\n${"x".repeat(20_000)}`);
  await untilCounted(MIB);
  const arrived = once(site.app.server, "request");
  const start = "s".repeat(20_000);
  const connection = await send(`${PUT}${CHUNKED}${start.length.toString(16)}\r\n${start}\r\n`);
  const [request] = await arrived;
  await eventually(() => expect(request.isPaused()).toBe(true));
  const rest = "0123456789".repeat(900);
  const chunks = Buffer.from(rest.replaceAll(/./g, "1\r\n$&\r\n"));
  const before = memoryInUse();
  connection.send(Buffer.concat([chunks, Buffer.from("0\r\n\r\n")]));
  await eventually(() => expect(request.readableLength).toBeGreaterThan(0));
  expect(memoryInUse() - before).toBeLessThan(MIB / 2);
  opened[0].destroy();
  await connection.until(/^HTTP\/1.1 201/);
  expect((await site.send("/v1/kv/other?raw=true")).text).toBe(start + rest);
});

test("trailers, and a body that no route reads, are discarded", async () => {
  const requests = [];
  site.app.server.on("request", (request) => requests.push(request));
  const body = `${CHUNKED}5\r\nhello\r\n0\r\nx: y\r\n\r\n`;
  await send(`${POLL}${body}GET /none HTTP/1.1\r\nhost: x\r\n${body}`);
  await eventually(() => expect(requests.map((each) => each.readableEnded)).toEqual([true, true]));
  expect(requests.flatMap((each) => each.rawTrailers)).toEqual([]);
});

test("an upload that has failed keeps none of its body while the rest arrives", async () => {
  const chunk = Buffer.from(`100000\r\n${"x".repeat(MIB)}\r\n`);
  const connection = await send(`${PUT}${CHUNKED}`);
  const before = memoryInUse();
  for (let sent = 0; sent < 9; sent++) connection.send(chunk);
  await connection.until(/^HTTP\/1.1 413/);
  expect(memoryInUse() - before).toBeLessThan(4 * MIB);
});

test("a connection is not read further while large bodies wait for their turn", async () => {
  const arrived = once(site.app.server, "request");
  await send(`${POLL}\r\n${`${PUT}content-length: 20000\r\n\r\n${"x".repeat(20_000)}`.repeat(3)}`);
  const [{ socket }] = await arrived;
  await eventually(() => expect(service.watches.count).toBe(1));
  await eventually(() => expect(socket.isPaused()).toBe(true));
  await site.send("/v1/kv/k", { method: "PUT", body: "w" });
  await opened[0].until(/"version":3/);
});
