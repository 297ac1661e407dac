/** The accept sequence, and the undocumented behaviour of Node.js that it relies on. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import Fastify from "fastify";
import { afterEach, expect, test } from "vitest";
import { FrameType } from "../../../src/net/http2/protocol.ts";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { tlsConnectionOf } from "../../../src/lib/tls.nodejs.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { clientLimit } from "../../../src/net/listener/connection-limits.ts";
import { Listener } from "../../../src/net/listener/listener.ts";
import { nextResponseOf, stopParser } from "../../../src/net/listener/nodejs-internals.ts";
import { eventually } from "../../support/until.ts";
import { selfSignedTls } from "./tls-options.ts";

const host = "127.0.0.1";
const GET = "GET / HTTP/1.0\r\n\r\n";
const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const { tls, ca } = await selfSignedTls();
const closers: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0)) await close();
});

function start({
  max = 100,
  limit = clientLimit(max, (why) => why),
  headersTimeout = 60_000,
  clock = nodeClock,
} = {}) {
  const app = Fastify({ http: { headersTimeout, connectionsCheckingInterval: 10 } });
  app.get("/", ({ raw }) => tlsConnectionOf(raw.socket)?.refusal?.code ?? "served");
  const http2 = {
    grpcOf: () => () => {},
    whenStarted: (run) => run(),
    onRefused() {},
    report() {},
  };
  const scheduler = new Scheduler(clock);
  const listener = new Listener({ app, http2, scheduler, limit, firstByteTimeoutMs: 60_000 });
  closers.push(() => listener.destroyConnections());
  closers.push(() => app.close());
  return { app, listener, scheduler };
}

function exchange(socket: Socket, request: string): Promise<string> {
  socket.write(request);
  return text(socket);
}

async function expectSettings(socket: Socket): Promise<void> {
  const [frame] = await once(socket, "data");
  socket.destroy();
  expect(frame[3]).toBe(FrameType.settings);
}

test("one server listens on plain and TLS addresses, each with HTTP/1.1 and HTTP/2", async () => {
  const { listener } = start();
  const plain = await listener.listen({ host, port: 0 });
  const port = await listener.listen({ host, port: 0 }, tls);
  const mixed = await listener.listen({ host, port: 0 }, { ...tls, allowPlain: true });
  for (const open of [
    () => connect(plain, host),
    () => connect(mixed, host),
    () => connectTls({ host, port, ca }),
    () => connectTls({ host, port: mixed, ca }),
  ]) {
    expect(await exchange(open(), GET)).toMatch(/served$/);
    const socket = open();
    socket.write(PREFACE);
    await expectSettings(socket);
  }
  expect(await exchange(connect(port, host), GET)).toMatch(/TLS_REQUIRED$/);
});

test("a client that gives up its handshake is closed before an older one times out", async () => {
  const { listener } = start();
  const port = await listener.listen({ host, port: 0 }, tls);
  const silent = connect(port, host).resume();
  await eventually(() => expect(listener.connectionCount).toBe(1));
  await text(connect(port, host).end(Uint8Array.of(22, 3, 1)));
  expect(await exchange(silent, GET)).toMatch(/TLS_REQUIRED$/);
});

test("a TLS connection is half open after its handshake, like a plain one", async () => {
  const { app, listener } = start();
  app.get("/half-open", ({ raw }) => String(raw.socket.allowHalfOpen));
  const port = await listener.listen({ host, port: 0 }, tls);
  const socket = connectTls({ host, port, ca }).end("GET /half-open HTTP/1.0\r\n\r\n");
  expect(await text(socket)).toMatch(/true$/);
});

test("the HTTP/2 preface may arrive byte by byte", async () => {
  const socket = connect({ host, port: await start().listener.listen({ host, port: 0 }) });
  await once(socket.setNoDelay(), "connect");
  for (const byte of PREFACE) await setImmediate(socket.write(byte));
  await expectSettings(socket);
});

test("plain HTTP/2 on a TLS address keeps the order of its bytes at a busy node", async () => {
  const { listener, scheduler } = start();
  const deferred = [];
  scheduler.hasTime = () => deferred.length > 0;
  scheduler.defer = (_what, run) => deferred.push(run);
  const port = await listener.listen({ host, port: 0 }, { ...tls, allowPlain: true });
  const socket = connect(port, host).setNoDelay().setEncoding("latin1");
  let received = "";
  socket.on("data", (chunk) => (received += chunk)).write(PREFACE);
  await eventually(() => expect(deferred).toHaveLength(1));
  const [settings, ping] = ["\0\0\0\x04\0\0\0\0\0", "\0\0\x08\x06\0\0\0\0\0in order"];
  await new Promise((done) => socket.write(settings + ping, done));
  for (let turn = 0; turn < 5; turn++) await setImmediate();
  deferred[0]();
  await eventually(() => expect(received.includes("in order") || socket.closed).toBe(true));
  expect(received).toContain("in order");
});

test.each(["plain", "TLS"])(
  "queued %s connections are accepted before other work",
  async (kind) => {
    const { app, listener, scheduler } = start({ clock: { ...nodeClock, now: () => 0 } });
    const port = await listener.listen({ host, port: 0 }, kind === "TLS" ? tls : null);
    const open = () => (kind === "TLS" ? connectTls({ host, port, ca }) : connect(port, host));
    const sockets = Array.from({ length: 40 }, open);
    let accepted = 0;
    app.server.on("connection", () => (accepted += 1));
    let slices = 0;
    const work = () => {
      if (listener.connectionCount > 0) slices += 1;
      if (Math.max(accepted, listener.connectionCount) < 40) scheduler.defer("a long list", work);
    };
    work();
    const responses = await Promise.all(sockets.map((socket) => exchange(socket, GET)));
    expect(responses.filter((each) => each.endsWith("served"))).toHaveLength(40);
    expect(slices).toBeLessThan(20);
  },
);

test("all addresses share the connection limit, which counts unfinished handshakes", async () => {
  const { listener } = start({ max: 1 });
  const plain = await listener.listen({ host, port: 0 });
  const silent = connect(await listener.listen({ host, port: 0 }, tls), host).resume();
  await eventually(() => expect(listener.connectionCount).toBe(1));
  expect(await exchange(connect(plain, host), GET)).toMatch(/^this node has reached its/);
  await Promise.all([listener.close(), once(silent, "close")]);
  await expect(once(connect(plain, host), "connect")).rejects.toThrow("ECONNREFUSED");
});

test("the refusal of a connection does not precede its request", async () => {
  const { promise: hasResponded, resolve } = Promise.withResolvers();
  const limit = {
    admit(socket) {
      // This runs before any timer.
      resolve(setImmediate().then(() => socket.bytesWritten > 0));
      return "refused";
    },
  };
  const socket = connect(await start({ limit }).listener.listen({ host, port: 0 }), host);
  expect(await hasResponded).toBe(false);
  expect(await exchange(socket, GET)).toBe("refused");
});

test("a client that is refused at a TLS address can read the reason", async () => {
  const { listener } = start({ max: 1 });
  const port = await listener.listen({ host, port: 0 }, tls);
  connect(port, host).resume();
  await eventually(() => expect(listener.connectionCount).toBe(1));
  // On a busy machine, the listener may close the connection before the handshake ends.
  await eventually(async () => {
    const secure = connectTls({ host, port, ca, ALPNProtocols: ["h2", "http/1.1"] });
    expect(await exchange(secure, GET)).toMatch(/^this node has reached its/);
    expect(secure.alpnProtocol).toBe("http/1.1");
    expect(await exchange(connect(port, host), GET)).toMatch(/^this node has reached its/);
  });
});

test("the HTTP server's timeouts fire although it does not own the listening socket", async () => {
  const port = await start({ headersTimeout: 20 }).listener.listen({ host, port: 0 });
  expect(await exchange(connect(port, host), "GET / HTTP/1.1\r\n")).toMatch(/^HTTP\/1.1 408/);
});

test("nextResponseOf finds the current response, and stopParser ends parsing", async () => {
  const { app, listener } = start();
  const isNext: boolean[] = [];
  app.server.prependListener("request", ({ socket }, response) => {
    isNext.push(nextResponseOf(socket) === response);
    if (isNext.length < 2) return;
    stopParser(socket);
    socket.destroy();
  });
  const socket = connect(await listener.listen({ host, port: 0 }), host).on("error", () => {});
  socket.resume().write("GET / HTTP/1.1\r\nhost: x\r\n\r\n".repeat(5));
  await new Promise((resolve) => socket.once("close", resolve));
  expect(isNext).toHaveLength(2);
  expect(isNext[0]).toBe(true);
});

test("connections that are queued or still silent when listening stops are served", async () => {
  const { listener } = start();
  const port = await listener.listen({ host, port: 0 });
  const sockets = Array.from({ length: 20 }, () => connect(port, host));
  await listener.stopListening(60_000);
  for (const socket of sockets) expect(await exchange(socket, GET)).toMatch(/served$/);
  await expect(once(connect(port, host), "connect")).rejects.toThrow("ECONNREFUSED");
});
