/** The HTTP API over HTTP/2, and how requests are routed between it and gRPC. */
import { once } from "node:events";
import { type ClientHttp2Session, connect, constants } from "node:http2";
import { text } from "node:stream/consumers";
import { Agent, request as undiciRequest } from "undici";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { tlsConnectionOf } from "../../../src/lib/tls.nodejs.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { clientLimit } from "../../../src/net/listener/connection-limits.ts";
import { type Http2Options, Http2Server } from "../../../src/net/listener/http2-server.ts";
import { Listener } from "../../../src/net/listener/listener.ts";
import type { TlsOptions } from "../../../src/net/listener/tls.ts";
import { closed, eventually } from "../../support/until.ts";
import { Site } from "../../http/site.ts";
import { OK } from "../http2/wire.ts";
import { collect } from "../../support/memory-in-use.ts";
import { keyFor, type Lab, type LabNode } from "../../service/lab.ts";
import { selfSignedTls } from "./tls-options.ts";

const GRPC = { ":method": "POST", ":path": "/a.B/C", "content-type": "application/grpc+proto" };
const { tls, ca, cert, key } = await selfSignedTls();
let site: Site;
let lab: Lab;
let node: LabNode;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode({ access: { allowPrivateHosts: false } }));
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

interface Plan extends Partial<Http2Options> {
  readonly tls?: TlsOptions;
  readonly max?: number;
}

/** Another listener for the site. Every gRPC call gets the body `grpc`. */
async function start({ tls, max = 100, ...given }: Plan = {}) {
  const http2: Http2Options = {
    grpcOf: () => (stream) => {
      stream.sendHeaders(OK);
      stream.write(Buffer.from("grpc"));
      stream.end();
    },
    whenStarted: (run) => run(),
    onRefused() {},
    report: (error) => expect.unreachable(String(error)),
    ...given,
  };
  const app = { server: site.app.server, ready: () => site.app.ready(), addHook() {} };
  const limit = clientLimit(max, (why) => `HTTP/1.1 503 Unavailable\r\n\r\n${why}`);
  const scheduler = new Scheduler(nodeClock);
  const listener = new Listener({ app, http2, scheduler, limit, firstByteTimeoutMs: 60_000 });
  const port = await listener.listen({ host: "127.0.0.1", port: 0 }, tls);
  onTestFinished(() => (listener.destroyConnections(), listener.close()));
  const url = `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
  const open = (options = {}) => connect(url, { ca, ...options }).on("error", () => {});
  return { listener, url, open };
}

async function send(session: ClientHttp2Session, headers: object, body?: string) {
  const stream = session.request({ ...headers }, { endStream: body === undefined });
  if (body !== undefined) stream.end(body);
  const [head] = await once(stream, "response");
  return { status: head[":status"], head, body: await text(stream) };
}

const put = (key: string) => ({ ":method": "PUT", ":path": `/v1/kv/${key}` });

test.each([undefined, tls])("one connection serves gRPC and the HTTP API (%#)", async (tls) => {
  const session = (await start({ tls })).open();
  expect(await send(session, GRPC, "")).toMatchObject({ body: "grpc" });
  expect(await send(session, put("a"), "value")).toMatchObject({
    status: expect.toBeOneOf([200, 201]),
  });
  expect(await send(session, { ":path": "/v1/kv/a?raw=true" })).toMatchObject({ body: "value" });
  const head = await send(session, { ":method": "HEAD", ":path": "/v1/kv/a?raw=true" });
  expect(head).toMatchObject({ status: 200, body: "" });
  const web = await send(session, { ...GRPC, "content-type": "application/grpc-web" }, "");
  expect([web.status, JSON.parse(web.body).code]).toEqual([404, "ROUTE_NOT_FOUND"]);
});

test("large bodies pass in both directions, with and without a length", async () => {
  const { open, url } = await start({ tls });
  const body = "0123456789".repeat(100_000);
  const session = open();
  for (const length of [{}, { "content-length": body.length, expect: "100-continue" }]) {
    expect((await send(session, { ...put("large"), ...length }, body)).status).toBeLessThan(300);
    expect((await send(session, { ":path": "/v1/kv/large?raw=true" })).body === body).toBe(true);
  }
  expect((await send(session, put("large"), body.repeat(9))).status).toBe(413);
  const dispatcher = new Agent({ connect: { ca }, allowH2: true });
  const response = await undiciRequest(`${url}/v1/kv/large`, { dispatcher });
  expect((await response.body.json()).value === body).toBe(true);
  await dispatcher.close();
});

test("a request that is reset before its body ends writes nothing", async () => {
  const { open, listener } = await start();
  const controller = new AbortController();
  const stream = open().request(put("cut"), { signal: controller.signal });
  stream.on("error", () => {}).write("part");
  await eventually(() => expect(listener.connectionCount).toBe(2));
  controller.abort();
  await eventually(() => expect(listener.connectionCount).toBe(1));
  expect(node.store.get(keyFor("cut"))).toBeFalsy();
});

test("a watch streams its events, counts as a connection, and ends with its stream", async () => {
  const session = (await start({ max: 3 })).open();
  const watch = session.request({ ":path": "/v1/watch?key=watched" }).setEncoding("utf8");
  let events = "";
  await once(
    watch.on("data", (chunk) => (events += chunk)),
    "response",
  );
  expect(await send(session, { ":path": "/livez" })).toMatchObject({ status: 503 });
  await site.send("/v1/kv/watched", { method: "PUT", body: "news" });
  await eventually(() => expect(events).toContain('"news"'));
  watch.close(constants.NGHTTP2_CANCEL);
  await eventually(() => expect(node.service.watches.count).toBe(0));
});

test("the HTTP server's request checks also apply over HTTP/2", async () => {
  const session = (await start()).open();
  const codeOf = async (headers: object) =>
    JSON.parse((await send(session, { ...put("never"), ...headers }, "v")).body).code;
  expect(await codeOf({ ":authority": "other.example", host: "localhost" })).toBe(
    "HOST_NOT_ALLOWED",
  );
  expect(await codeOf({ origin: "https://other.example" })).toBe("ORIGIN_NOT_ALLOWED");
  expect(await codeOf({ ":method": "BREW" })).toBe("INVALID_REQUEST");
  expect(node.store.get(keyFor("never"))).toBeFalsy();
});

test("the HTTP server sees the client's address and certificate", async () => {
  const { open } = await start({ tls: { ...tls, clientCertificates: "required" } });
  const seen = once(site.app.server, "request");
  expect((await send(open({ cert, key }), { ":path": "/v1/status" })).status).toBe(200);
  const [{ socket }] = await seen;
  expect(socket.remoteAddress).toBe("127.0.0.1");
  expect(tlsConnectionOf(socket)?.certificate?.toString().trim()).toBe(cert.trim());
});

test("a client without the required certificate gets health probes, but no gRPC", async () => {
  const onRefused = vi.fn();
  const { open } = await start({ tls: { ...tls, clientCertificates: "required" }, onRefused });
  const [probe, silent] = [open(), open()];
  const onSettings = vi.fn();
  const isClosed = closed(silent.on("remoteSettings", onSettings));
  expect(await send(probe, { ":path": "/livez" })).toMatchObject({ status: 200 });
  expect((await send(probe, put("never"), "v")).body).toContain("CERTIFICATE_REFUSED");
  const call = probe
    .request(GRPC)
    .on("error", () => {})
    .on("response", onSettings);
  await Promise.all([closed(call.resume()), isClosed]);
  expect(onSettings).not.toHaveBeenCalled();
  expect(onRefused.mock.calls).toEqual(Array(2).fill(["127.0.0.1", expect.any(String)]));
});

test("during startup, gRPC clients wait while HTTP clients are served", async () => {
  const waiting: (() => void)[] = [];
  const { open } = await start({ whenStarted: (run) => waiting.push(run) });
  const onSettings = vi.fn();
  const call = send(open().on("remoteSettings", onSettings), GRPC, "");
  await eventually(() => expect(waiting).toHaveLength(1));
  expect(await send(open(), { ":path": "/livez" })).toMatchObject({ status: 200 });
  expect(onSettings).not.toHaveBeenCalled();
  for (const run of waiting) run();
  expect(await call).toMatchObject({ body: "grpc" });
});

test("a connection that closes during startup is garbage-collected", async () => {
  const waiting: (() => void)[] = [];
  const { open, listener } = await start({ whenStarted: (run) => waiting.push(run) });
  const sockets: WeakRef<object>[] = [];
  const accept = Reflect.get(Http2Server.prototype, "accept");
  onTestFinished(() => void (Http2Server.prototype.accept = accept));
  Http2Server.prototype.accept = function (socket) {
    sockets.push(new WeakRef(socket));
    accept.call(this, socket);
  };
  const gone = open();
  const call = send(open(), GRPC, "");
  await eventually(() => expect(waiting).toHaveLength(2));
  gone.destroy();
  await eventually(() => expect(listener.connectionCount).toBe(1));
  await eventually(() => {
    collect();
    expect(sockets.filter((socket) => socket.deref() !== undefined)).toHaveLength(1);
  });
  for (const run of waiting) run();
  expect(await call).toMatchObject({ body: "grpc" });
});

test("an unexpected exception is reported, and closes only its connection", async () => {
  const report = vi.fn();
  const grpcOf = () => () => expect.unreachable("a bug");
  const { open } = await start({ grpcOf, report });
  const [session, other] = [open(), open()];
  session
    .request(GRPC)
    .on("error", () => {})
    .resume();
  await closed(session);
  expect(report).toHaveBeenCalledOnce();
  expect(await send(other, { ":path": "/livez" })).toMatchObject({ status: 200 });
});

test("closing the server lets an in-flight request finish", async () => {
  const { open, listener } = await start();
  const session = open();
  const stream = session.request(put("last"));
  await eventually(() => expect(listener.connectionCount).toBe(2));
  const isClosed = listener.close();
  await once(session, "goaway");
  const [head] = await once(stream.end("v").resume(), "response");
  expect(head[":status"]).toBeLessThan(300);
  await isClosed;
});

test("cookies in separate fields reach the server as one header line", async () => {
  const lines: string[] = [];
  site.app.server.prependOnceListener("request", ({ rawHeaders }) => lines.push(...rawHeaders));
  const session = (await start()).open();
  const { status } = await send(session, { ":path": "/livez", cookie: ["a=1", "b=2"] });
  session.close();
  expect(status).toBe(200);
  expect(lines.slice(lines.indexOf("cookie"))).toEqual(["cookie", "a=1; b=2"]);
});
