/** How the peer server handles malformed bodies and misbehaving connections. */
import { connect, type Socket } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { n1 } from "./arbitrary.ts";
import { until } from "../../support/until.ts";
import { IDENTITY_LINES as identity, Lab, type RunningServer } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const msgpack = "content-type: application/msgpack";
const body = Buffer.from(PEER_CALLS.forward.request.encode([Uint8Array.of(7)]));

/** A raw connection that records the server's response. */
class Wire {
  readonly socket: Socket;
  answer = "";
  closed = false;

  constructor(server: RunningServer) {
    this.socket = connect(server.port, "127.0.0.1");
    this.socket.on("data", (bytes) => {
      this.answer += bytes.toString("latin1");
    });
    this.socket.on("error", () => this.socket.destroy());
    this.socket.on("close", () => {
      this.closed = true;
    });
  }

  get status(): number {
    return Number(this.answer.slice(9, 12));
  }

  head(path: string, headers: readonly string[]): this {
    const lines = [`POST ${path} HTTP/1.1`, "host: n2", ...headers];
    this.socket.write(`${lines.join("\r\n")}\r\n\r\n`);
    return this;
  }

  bytes(bytes: Uint8Array): this {
    this.socket.write(bytes);
    return this;
  }

  /** Waits until the server responds or closes the connection. */
  async answered(): Promise<this> {
    await until("a response arrives", () => this.closed || this.answer.includes("\r\n\r\n"));
    this.socket.destroy();
    return this;
  }
}

const { path } = PEER_CALLS.forward;
const post = (server: RunningServer, headers: readonly string[], bytes: Uint8Array) =>
  new Wire(server)
    .head(path, [...identity, ...headers, `content-length: ${bytes.length}`])
    .bytes(bytes)
    .answered();

describe("request bodies", () => {
  test("a valid body is delivered", async () => {
    const server = await lab.server();
    expect((await post(server, [msgpack], body)).status).toBe(200);
    expect(server.forwarded).toEqual([Uint8Array.of(7)]);
  });

  test.each([
    ["garbage", 400, [msgpack], Buffer.from("garbage")],
    ["an empty body", 400, [msgpack], Buffer.alloc(0)],
    ["a truncated body", 400, [msgpack], body.subarray(0, -1)],
    ["trailing bytes", 400, [msgpack], Buffer.concat([body, body])],
    ["JSON", 415, ["content-type: application/json"], Buffer.from("{}")],
    ["text", 415, ["content-type: text/plain"], body],
    ["a form content type", 415, ["content-type: multipart/form-data; boundary=x"], body],
    [
      "a content type with a tab",
      415,
      ["content-type: application/json\t; application/msgpack"],
      body,
    ],
    ["a missing content type", 415, [], body],
    ["a compressed body", 400, [msgpack, "content-encoding: gzip"], Buffer.from([0x1f, 0x8b, 8])],
  ])("rejects %s", async (_what, status, headers, bytes) => {
    const server = await lab.server();
    const wire = await post(server, headers, bytes);
    expect(wire.status).toBe(status);
    expect(wire.answer).toMatch(/\r\n\r\n\{"code":"[A-Z_]+","error":".+"\}$/);
    expect(server.forwarded).toEqual([]);
  });

  test("an oversized content-length is rejected before the body is sent", async () => {
    const server = await lab.server();
    const length = (bytes: number) => `content-length: ${bytes}`;
    const headers = [...identity, msgpack, length(PEER_CALLS.forward.bytesMax + 1)];
    expect((await new Wire(server).head(path, headers).answered()).status).toBe(413);
    const chunk = [...identity, msgpack, length(PEER_CALLS.snapshot.bytesMax + 1)];
    expect((await new Wire(server).head("/raft/v1/snapshot", chunk).answered()).status).toBe(413);
    const hello = [...identity, msgpack, length(2000)];
    expect((await new Wire(server).head("/raft/v1/hello", hello).answered()).status).toBe(413);
  });

  test("an oversized chunked body is rejected", async () => {
    const server = await lab.server();
    const headers = [...identity, msgpack, "transfer-encoding: chunked"];
    const wire = new Wire(server).head("/raft/v1/hello", headers);
    wire.bytes(Buffer.from(`800\r\n${"x".repeat(0x800)}\r\n`));
    expect((await wire.answered()).status).toBe(413);
  });

  test("a body is discarded if the sender disconnects midway", async () => {
    const server = await lab.server();
    const headers = [...identity, msgpack, `content-length: ${body.length}`];
    const wire = new Wire(server).head(path, headers).bytes(body.subarray(0, 5));
    await until("the request has begun", () => server.posts === 1);
    wire.socket.destroy();
    expect((await post(server, [msgpack], body)).status).toBe(200);
    expect(server.forwarded).toHaveLength(1);
  });

  test("duplicate headers and conflicting body lengths are rejected", async () => {
    const server = await lab.server();
    const twice = ["quorate-from: n1", msgpack];
    expect((await post(server, twice, body)).status).toBe(400);
    expect((await post(server, [msgpack, "content-length: 3"], body)).status).toBe(400);
    expect((await post(server, [msgpack, "transfer-encoding: chunked"], body)).status).toBe(400);
    expect(server.forwarded).toEqual([]);
  });

  test("unknown routes and methods get a 404", async () => {
    const server = await lab.server();
    const headers = [...identity, msgpack, "content-length: 0"];
    const wire = await new Wire(server).head("/raft/v1/other", headers).answered();
    expect(wire.status).toBe(404);
    expect(wire.answer).toContain('{"code":"ROUTE_NOT_FOUND"');
    expect(wire.answer).toContain("clients must use the port of --client-listen");
    const get = new Wire(server);
    get.socket.write(`GET ${path} HTTP/1.1\r\nhost: n2\r\n${identity.join("\r\n")}\r\n\r\n`);
    expect((await get.answered()).status).toBe(404);
  });
});

describe("connections", () => {
  const limits = { headersTimeoutMs: 150, requestTimeoutMs: 300 };

  test("an idle connection is closed", async () => {
    const wire = new Wire(await lab.server({ limits }));
    await until("closed", () => wire.closed);
  });

  test("a connection that trickles its headers is closed", async () => {
    const wire = new Wire(await lab.server({ limits }));
    wire.socket.write(`POST ${path} HTTP/1.1\r\nhost: n2\r\n`);
    const drip = setInterval(() => wire.socket.write("x-a: b\r\n"), 20);
    await until("closed", () => wire.closed).finally(() => clearInterval(drip));
    expect(wire.status).toBe(408);
  });

  test("a connection that trickles its body is closed, and nothing is delivered", async () => {
    const server = await lab.server({ limits });
    const headers = [...identity, msgpack, "content-length: 100000"];
    const wire = new Wire(server).head(path, headers);
    const drip = setInterval(() => wire.bytes(Uint8Array.of(0x90)), 20);
    await until("closed", () => wire.closed).finally(() => clearInterval(drip));
    expect(wire.status).toBe(408);
    expect(server.forwarded).toEqual([]);
  });

  test("slow connections do not block others", async () => {
    const server = await lab.server({ limits: { headersTimeoutMs: 60_000 } });
    const slow = Array.from({ length: 100 }, () => new Wire(server));
    for (const wire of slow) wire.socket.write("POST ");
    expect((await post(server, [msgpack], body)).status).toBe(200);
    for (const wire of slow) wire.socket.destroy();
  });

  test("at the connection limit, idle connections are evicted and members are kept", async () => {
    const server = await lab.server({ limits: { connectionsMax: 2 } });
    const accepted = () => Promise.resolve(server.listener.connectionCount);
    const peer = new Wire(server).head(path, [...identity, msgpack, "content-length: 100000"]);
    await until("the request has begun", () => server.posts === 1);
    let silent = new Wire(server);
    for (let round = 0; round < 5; round++) {
      await expect.poll(accepted).toBe(2);
      const next = new Wire(server);
      await until("the oldest idle connection is closed", () => silent.closed);
      expect([peer.closed, next.closed]).toEqual([false, false]);
      silent = next;
    }
    for (const wire of [peer, silent]) wire.socket.destroy();
  });

  test("an unauthenticated peer's connection is evicted, even after a permitted call", async () => {
    const admission = { admit: () => "later" as const };
    const server = await lab.server({ limits: { connectionsMax: 1 }, admission });
    const question = PEER_CALLS.vouch.request.encode({ id: n1, incarnation: "made-up" });
    const headers = [...identity, msgpack, `content-length: ${question.length}`];
    const stranger = new Wire(server).head(PEER_CALLS.vouch.path, headers).bytes(question);
    await until("the unauthenticated peer has its response", () => stranger.status === 200);
    const next = new Wire(server);
    await until("the unauthenticated connection is closed", () => stranger.closed);
    expect(next.closed).toBe(false);
    next.socket.destroy();
  });

  test("close does not wait for open connections", async () => {
    const server = await lab.server();
    const headers = [...identity, msgpack, "content-length: 100000"];
    const wire = new Wire(server).head(path, headers);
    await until("the request has begun", () => server.posts === 1);
    await server.app.close();
    await until("closed", () => wire.closed);
  });
});

describe("a handler", () => {
  test("can reject a body as malformed", async () => {
    const server = await lab.server({
      handlers: {
        forward: () => {
          throw new MalformedError("not so");
        },
      },
    });
    expect((await post(server, [msgpack], body)).answer).toContain('{"code":"MALFORMED"');
  });
});
