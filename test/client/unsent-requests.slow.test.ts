/** A write is `not_applied` only if it cannot have been applied. The nodes are scripted servers. */
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer as createTcpServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { duplexPair } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { createServer as createTlsServer } from "node:tls";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { connectTimeoutMs } from "../../src/client/transport/http-client.ts";
import { Certificates, type Identity } from "../support/certificates.ts";
import { freePorts } from "../support/ports.ts";
import { clientOf, failureOf } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

const RESPONSE = "HTTP/1.1 200 OK\r\nquorate-node: n1\r\ncontent-length: 2\r\n\r\n{}";
const PLAIN_PAGE = "HTTP/1.1 504 Gateway Timeout\r\ncontent-length: 0\r\n\r\n";
/** Too short for a second round of connections. */
const SHORT_TIMEOUT_MS = 1_500;
/** The longest timeout with the shortest time for connecting. */
const DEFAULT_TIMEOUT_MS = 5_000;

let identity: Identity;

beforeAll(async () => {
  const path = await mkdtemp(join(tmpdir(), "quorate-client-tls-"));
  const certificates = await Certificates.make(path, []);
  await certificates.node("n1", ["127.0.0.1"]);
  identity = certificates.identity("n1");
  await rm(path, { recursive: true });
});

/** Returns an `https` URL whose TCP connections go to `accept`, with their number from 1. */
async function listen(accept: (socket: Socket, count: number) => void): Promise<string> {
  const sockets: Socket[] = [];
  const server = createTcpServer((socket) => {
    socket.on("error", () => socket.destroy());
    accept(socket, sockets.push(socket));
  });
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const [port] = await freePorts(1);
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `https://127.0.0.1:${port}`;
}

/** Completes the handshake, and calls `onRequest` with the encrypted socket. */
function shakeHands(socket: Socket, onRequest = (secure: Socket) => secure.end(RESPONSE)): void {
  // With TLS 1.2, plain text causes the same error during and after the handshake.
  const server = createTlsServer({ ...identity, maxVersion: "TLSv1.2" }, (secure) => {
    secure.on("error", () => secure.destroy());
    secure.once("data", () => onRequest(secure));
  });
  // TLS would take over the socket itself, and a test could no longer write plain text to it.
  const [near, far] = duplexPair();
  socket.pipe(near).pipe(socket);
  server.emit("connection", far);
}

test("a write whose response is not TLS has an unknown outcome", async () => {
  const url = await listen((socket, count) => {
    if (count === 1) shakeHands(socket, () => socket.end(PLAIN_PAGE));
    else socket.end(PLAIN_PAGE);
  });
  const client = clientOf({ endpoints: [url], ca: identity.ca });
  expect(await failureOf(client.put("k", "v"))).toMatchObject({ outcome: "unknown" });
});

test("a write whose response is not TLS is retried", async () => {
  const url = await listen((socket, count) => {
    shakeHands(socket, count === 1 ? () => socket.end(PLAIN_PAGE) : undefined);
  });
  const client = clientOf({ endpoints: [url], ca: identity.ca });
  await expect(client.put("k", "v")).resolves.toBeDefined();
});

test.each(
  Object.entries({
    "is closed": (socket) => socket.destroy(),
    "gets a page in plain text": (socket) => socket.end(PLAIN_PAGE),
  }),
)("a write is not applied if its handshake %s", async (_, accept) => {
  const client = clientOf({ endpoints: [await listen(accept)], timeoutMs: SHORT_TIMEOUT_MS });
  const error = await failureOf(client.put("k", "v"));
  expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not_applied" });
});

test("a handshake gets its whole time, whenever it starts", async () => {
  const url = await listen(() => {});
  const waitedMs = async (delayMs: number) => {
    await sleep(delayMs);
    const client = clientOf({ endpoints: [url], timeoutMs: SHORT_TIMEOUT_MS });
    const startedAt = performance.now();
    await failureOf(client.get("k"));
    return performance.now() - startedAt;
  };
  const shortestMs = Math.min(...(await Promise.all([0, 150, 300, 450].map(waitedMs))));
  // A timer counts from the start of the turn that sets it.
  expect(shortestMs).toBeGreaterThan(connectTimeoutMs(SHORT_TIMEOUT_MS) * 0.9);
});

test.each(Object.entries({ "times out": () => {}, "is closed": (socket) => socket.destroy() }))(
  "a call connects again if its handshake %s",
  async (_, fail) => {
    const url = await listen((socket, count) => (count === 1 ? fail(socket) : shakeHands(socket)));
    const client = clientOf({ endpoints: [url], ca: identity.ca, timeoutMs: DEFAULT_TIMEOUT_MS });
    await expect(client.put("k", "v")).resolves.toBeDefined();
  },
);

test("a write is not applied if all its handshakes time out", async () => {
  const client = clientOf({ endpoints: [await listen(() => {})], timeoutMs: 3_000 });
  const error = await failureOf(client.put("k", "v"));
  expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not_applied" });
});

test.each([
  ["VALUE_TOO_LARGE", 413, "unknown"],
  ["TLS_REQUIRED", 400, "unknown"],
  ["INVALID_PARAM", 400, "unknown"],
  ["IDEMPOTENCY_CONFLICT", 409, "unknown"],
  ["PERMISSION_DENIED", 403, "unknown"],
  ["VERSION_MISMATCH", 409, "not_applied"],
  ["PRECONDITION_FAILED", 412, "not_applied"],
])("after a lost response, %s (%i) means %s", async (code, status, outcome) => {
  const first = await serve((response) => response.destroy());
  const second = await serve((response) => {
    respond(response, { code, error: "refused", outcome: "not_applied" }, status);
  });
  const client = clientOf({ endpoints: [first, second] });
  expect(await failureOf(client.put("k", "v"))).toMatchObject({ code, outcome });
});
