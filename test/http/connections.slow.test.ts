/** Connection-level handling: invalid HTTP, slow clients and connection limits. */
import { once } from "node:events";
import { connect as dial } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import type { Lab, LabNode } from "../service/lab.ts";
import { keyFor } from "../service/lab.ts";
import { connectionsOf, parseRaw, type RawConnection, Site } from "./site.ts";
import { hasSecondLoopback } from "../support/platform.ts";
import { closed, eventually } from "../support/until.ts";

const SHORT_TIMEOUTS = { headersTimeoutMs: 300, requestTimeoutMs: 600, keepAliveTimeoutMs: 300 };
/** The limit per client address. */
const CONNECTIONS_MAX = 6;
const PUT_HEAD = "PUT /keys/k/ HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\n";

let site: Site;
/** A second server for the same node, with short timeouts. */
let shortTimeouts: Site;
let lab: Lab;
let node: LabNode;
const connections: RawConnection[] = [];

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode({ limits: { connectionsMax: 7 } }));
  shortTimeouts = new Site("n1", SHORT_TIMEOUTS);
  shortTimeouts.gate.serve(node.service);
});

afterEach(async () => {
  for (const connection of connections.splice(0)) connection.destroy();
  await eventually(() => expect(connectionsOf(site.listener)).resolves.toBe(0));
});

afterAll(async () => {
  await shortTimeouts.close();
  await site.close();
  await lab.close();
});

async function connect(to = site): Promise<RawConnection> {
  const connection = await to.connect();
  connections.push(connection);
  return connection;
}

/** Sends the bytes, and returns everything received until the server closes the connection. */
async function exchange(text: string | Uint8Array): Promise<string> {
  const connection = await connect();
  connection.send(text);
  return connection.untilClosed();
}

function errorIn(text: string) {
  const { status, head, body } = parseRaw(text);
  expect(head).toMatch(/content-type: application\/json/i);
  expect(head).toMatch(/quorate-node: n1/i);
  const { code, outcome, request_id: id } = JSON.parse(body) as Record<string, string>;
  expect(head).toMatch(new RegExp(`request-id: ${id}(\r\n|$)`, "i"));
  return { status, code, outcome };
}

describe("invalid HTTP is rejected", () => {
  test.each([
    ["binary garbage", Buffer.from("\u0000\u0001\u0002\r\n\r\n", "latin1")],
    ["a TLS ClientHello", Buffer.from("160301020001000", "hex")],
    ["the PROXY protocol", "PROXY TCP4 10.0.0.1 10.0.0.2 5 4001\r\nGET /livez HTTP/1.1\r\n\r\n"],
    ["another protocol", "SSH-2.0-OpenSSH_9\r\n"],
    ["an unknown method", "BREW /keys/k/ HTTP/1.1\r\nhost: x\r\n\r\n"],
    ["bare LF line endings", "GET /keys/k/ HTTP/1.1\nhost: x\n\n"],
    ["a header without a name", "GET /keys/k/ HTTP/1.1\r\n: x\r\n\r\n"],
    ["a space before the colon", "GET /keys/k/ HTTP/1.1\r\nhost : x\r\n\r\n"],
    ["a folded header", "GET /keys/k/ HTTP/1.1\r\nhost: x\r\na: b\r\n c\r\n\r\n"],
    ["two Content-Length headers", `${PUT_HEAD}content-length: 9\r\ncontent-length: 10\r\n\r\n`],
    ["a negative Content-Length", `${PUT_HEAD}content-length: -1\r\n\r\n`],
    [
      "both Content-Length and Transfer-Encoding",
      `${PUT_HEAD}content-length: 5\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n`,
    ],
    ["an unknown encoding", `${PUT_HEAD}transfer-encoding: chonked\r\n\r\n`],
    ["an invalid chunk size", `${PUT_HEAD}transfer-encoding: chunked\r\n\r\nzz\r\n{"value"`],
  ])("%s", async (_name, text) => {
    const { revision } = node.store;
    expect(errorIn(await exchange(text))).toEqual({
      status: 400,
      code: "INVALID_REQUEST",
      outcome: "not_applied",
    });
    expect(node.store.revision).toBe(revision);
  });

  test("headers that are too large", async () => {
    const header = `x: ${"y".repeat(20_000)}\r\n`;
    const text = await exchange(`GET /keys/k/ HTTP/1.1\r\nhost: x\r\n${header}\r\n`);
    expect(errorIn(text)).toMatchObject({ status: 431, code: "HEADERS_TOO_LARGE" });
  });

  test("a missing Host header", async () => {
    const text = await exchange("GET /keys/k/ HTTP/1.1\r\nconnection: close\r\n\r\n");
    expect(errorIn(text)).toMatchObject({ status: 400, code: "INVALID_REQUEST" });
  });

  test("an unsupported Expect header", async () => {
    const text = await exchange(
      `${PUT_HEAD}expect: miracles\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`,
    );
    expect(errorIn(text)).toMatchObject({ status: 417, code: "EXPECTATION_FAILED" });
  });
});

test("OPTIONS * gets a response for the whole server", async () => {
  const text = await exchange("OPTIONS * HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
  expect(parseRaw(text)).toMatchObject({ status: 204, body: "" });
});

describe("a truncated body", () => {
  test.each([
    ["short of its Content-Length", `content-length: 30\r\n\r\n{"value":"after"}`],
    ["within a chunk", `transfer-encoding: chunked\r\n\r\n20\r\n{"value":"after"}`],
    ["before the last chunk", `transfer-encoding: chunked\r\n\r\n11\r\n{"value":"after"}\r\n`],
  ])("is never written when it ends %s", async (_name, rest) => {
    await site.send("/keys/k/", { method: "PUT", body: { value: "before" } });
    const connection = await connect();
    connection.send(PUT_HEAD + rest);
    connection.end();
    expect(errorIn(await connection.untilClosed())).toEqual({
      status: 400,
      code: "INCOMPLETE_BODY",
      outcome: "not_applied",
    });
    expect((await site.send("/keys/k/")).text).toBe('{"value":"before"}');
  });

  test("is never written after a connection reset", async () => {
    await site.send("/keys/k/", { method: "PUT", body: { value: "before" } });
    const connection = await connect();
    connection.send(`${PUT_HEAD}content-length: 30\r\n\r\n{"value":"after"}`);
    await eventually(() => expect(connectionsOf(site.listener)).resolves.toBe(1));
    connection.destroy();
    await eventually(() => expect(connectionsOf(site.listener)).resolves.toBe(0));
    expect((await site.send("/keys/k/")).text).toBe('{"value":"before"}');
  });
});

describe("a valid request followed by invalid HTTP", () => {
  test("never gets the parser error as its response", async () => {
    const put = vi.spyOn(node.service, "write").mockReturnValueOnce(new Promise(() => {}));
    const connection = await connect();
    const body = '{"value":"v"}';
    connection.send(`${PUT_HEAD}content-length: ${body.length}\r\n\r\n${body}`);
    await eventually(() => expect(put).toHaveBeenCalled());
    connection.send("BREW coffee\r\n\r\n");
    expect(await connection.untilClosed()).toBe("");
  });

  test("gets its response before the parser error if it has finished", async () => {
    const connection = await connect();
    connection.send("GET /livez HTTP/1.1\r\nhost: x\r\n\r\n");
    await connection.until(/ok\n/);
    connection.send("BREW coffee\r\n\r\n");
    const text = await connection.untilClosed();
    expect(text).toMatch(/^HTTP\/1\.1 200 OK[^]*HTTP\/1\.1 400 Bad Request[^]*INVALID_REQUEST/);
  });
});

/**
 * Uploads a body slowly for three times `silenceMs`, and returns the response. Returns null if the
 * machine stalled so long that the connection was really idle, which proves nothing.
 */
async function trickle(to: Site, silenceMs: number): Promise<string | null> {
  const times = [performance.now()];
  const endsAt = performance.now() + 3 * silenceMs;
  const connection = await connect(to);
  const head = `${PUT_HEAD.replace("/k/", "/slow/")}connection: close\r\n`;
  connection.send(`${head}transfer-encoding: chunked\r\n\r\na\r\n{"value":"\r\n`);
  while (performance.now() < endsAt) {
    connection.send("1\r\nx\r\n");
    await pause(silenceMs / 20);
    times.push(performance.now());
  }
  connection.send('2\r\n"}\r\n0\r\n\r\n');
  const response = await connection.untilClosed();
  times.push(performance.now());
  const hasStalled = times.some((time, at) => time - (times[at - 1] ?? time) > silenceMs / 2);
  return hasStalled && !response.includes("200 OK") ? null : response;
}

describe("slow clients", () => {
  test("a connection that sends nothing is closed", async () => {
    const connection = await connect(shortTimeouts);
    expect(await connection.untilClosed()).toBe("");
  });

  test("a refused client that keeps sending is disconnected in the end", async () => {
    const socket = dial({ port: await site.listen(), host: "127.0.0.1", allowHalfOpen: true });
    socket.resume().write(`${PUT_HEAD}connection: close\r\ncontent-length: 99999999\r\n\r\n`);
    const timer = setInterval(() => socket.write("x"), 50);
    await closed(socket);
    clearInterval(timer);
    expect(socket.bytesRead).toBeGreaterThan(0);
  });

  test("slow headers time out", async () => {
    const connection = await connect(shortTimeouts);
    connection.send("GET /keys/k/ HTTP/1.1\r\nhost: x\r\n");
    const timer = setInterval(() => connection.send("x: y\r\n"), 50);
    const text = await connection.untilClosed();
    clearInterval(timer);
    expect(errorIn(text)).toMatchObject({ status: 408, code: "REQUEST_TIMEOUT" });
  });

  test("a slow body hits the request timeout, and nothing is written", async () => {
    const { revision } = node.store;
    const connection = await connect(shortTimeouts);
    connection.send(`${PUT_HEAD}content-length: 1000\r\n\r\n{"value":"`);
    const timer = setInterval(() => connection.send("x"), 50);
    const text = await connection.untilClosed();
    clearInterval(timer);
    expect(errorIn(text)).toMatchObject({
      status: 408,
      code: "REQUEST_TIMEOUT",
      outcome: "not_applied",
    });
    expect(node.store.revision).toBe(revision);
  });

  test("the idle timeout rejects a stalled body, but not a trickling one", async () => {
    const silenceMs = 500;
    const limits = { socketTimeoutMs: silenceMs };
    const other = await Site.singleNode({ limits });
    try {
      const silent = await other.site.connect();
      silent.send(`${PUT_HEAD}content-length: 1000\r\n\r\n{"value":"`);
      let response = await trickle(other.site, silenceMs);
      while (response === null) response = await trickle(other.site, silenceMs);
      expect(response).toMatch(/200 OK/);
      const text = await silent.untilClosed();
      expect(errorIn(text)).toEqual({
        status: 408,
        code: "REQUEST_TIMEOUT",
        outcome: "not_applied",
      });
      expect(text).toMatch(/connection: close/i);
      expect(other.node.store.get(keyFor("slow"))).not.toBeNull();
      expect(other.node.store.get(keyFor("k"))).toBeNull();
    } finally {
      await other.site.close();
      await other.lab.close();
    }
  });

  test("an idle connection is closed after a while", async () => {
    const connection = await connect(shortTimeouts);
    connection.send("GET /livez HTTP/1.1\r\nhost: x\r\n\r\n");
    const text = await connection.untilClosed();
    expect(parseRaw(text)).toMatchObject({ status: 200, body: "ok\n" });
  });
});

describe("connection limits", () => {
  test("connections beyond the per-address limit get 503", async () => {
    for (let at = 0; at < CONNECTIONS_MAX; at++) await connect();
    const { revision } = node.store;
    const refused = await connect();
    refused.send(`${PUT_HEAD}content-length: 13\r\n\r\n{"value":"no"}`);
    const text = await refused.untilClosed();
    expect(errorIn(text)).toEqual({ status: 503, code: "OVERLOADED", outcome: "not_applied" });
    expect(text).toMatch(/retry-after: 1\r\n/i);
    expect(text).toMatch(/connection: close\r\n/i);
    expect(text).toContain("this address has reached its connection limit");
    // The request on the rejected connection was not processed.
    expect(node.store.revision).toBe(revision);
    connections.pop();
    connections.pop()?.destroy();
    await eventually(async () => expect(await connectionsOf(site.listener)).toBe(5));
    const connection = await connect();
    connection.send("GET /livez HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    expect(await connection.untilClosed()).toMatch(/200 OK/);
  });

  test("connections beyond the total limit get 503 until one closes", async ({ skip }) => {
    skip(!hasSecondLoopback, "needs the address 127.0.0.2");
    const small = await Site.singleNode({ limits: { connectionsMax: 2 } });
    try {
      const kept = [await small.site.connect(), await small.site.connect("127.0.0.2")];
      for (let round = 0; round < 3; round++) {
        const text = await (await small.site.connect()).untilClosed();
        expect(errorIn(text)).toMatchObject({ status: 503, code: "OVERLOADED" });
        expect(text).toContain("this node has reached its connection limit");
      }
      kept[0]?.destroy();
      await eventually(async () => {
        expect((await small.site.sendOverTcp("/livez")).status).toBe(200);
      });
      kept[1]?.destroy();
    } finally {
      await small.site.close();
      await small.lab.close();
    }
  });

  test("a rejected connection is closed even if the client keeps it open", async () => {
    for (let at = 0; at < CONNECTIONS_MAX; at++) await connect();
    const about = { port: await site.listen(), host: "127.0.0.1", allowHalfOpen: true };
    const stubborn = dial(about);
    stubborn.on("error", () => {}); // Ignore connection resets.
    stubborn.resume();
    await once(stubborn, "end");
    for (const connection of connections.splice(0)) connection.destroy();
    await eventually(() => expect(connectionsOf(site.listener)).resolves.toBe(0));
    stubborn.destroy();
  });
});

test("concurrent uploads share one memory budget", async () => {
  const small = await Site.singleNode({ limits: { memoryBytesMax: 200_000, stallTimeoutMs: 0 } });
  try {
    const head = `${PUT_HEAD}content-length: 80000\r\n\r\n{"value":"${"x".repeat(30_000)}`;
    const first = await small.site.connect();
    first.send(head);
    await eventually(() => expect(small.site.requests.memory.bytes).toBeGreaterThan(80_000));
    const second = await small.site.connect();
    // The stalled upload is evicted, and its client gets an error immediately.
    second.send(head);
    expect(errorIn(await first.until(/details/))).toMatchObject({
      status: 503,
      code: "OVERLOADED",
      outcome: "not_applied",
    });
    first.destroy();
    second.destroy();
    const body = { value: "y".repeat(9_000) };
    await eventually(async () => {
      const reply = await small.site.send("/keys/k/", { method: "PUT", body });
      expect(reply.status).toBe(200);
    });
    expect(small.node.store.get(keyFor("k"))?.version).toBe(1);
  } finally {
    await small.site.close();
    await small.lab.close();
  }
});

test("an oversized body gets 413 while the client is still sending", async () => {
  const other = await Site.singleNode();
  try {
    const body = JSON.stringify({ value: "x".repeat(20 * 1024 * 1024) });
    const length = Buffer.byteLength(body);
    const connection = await other.site.connect();
    connection.send(`${PUT_HEAD}content-length: ${length}\r\n\r\n${body}`);
    const text = await connection.until(/VALUE_TOO_LARGE/);
    expect(errorIn(text)).toMatchObject({ status: 413, code: "VALUE_TOO_LARGE" });
    // The connection is still usable.
    connection.send("GET /livez HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    expect(await connection.untilClosed()).toMatch(/ok\n$/);
  } finally {
    await other.site.close();
    await other.lab.close();
  }
});
