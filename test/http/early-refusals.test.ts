/** A client gets a response that precedes the end of its request, and can continue after it. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { eventually } from "../support/until.ts";
import { connectionsOf, Site } from "./site.ts";

/** Java's client sends these headers with every request. */
const OFFER = ["connection: Upgrade, HTTP2-Settings", "upgrade: h2c", "http2-settings: AAMAAABk"];
const HOST = "host: x";
const LARGE_HEADER = `x: ${"x".repeat(17_000)}`;
/** It exceeds the limit for bodies, and the buffers of both sockets. */
const LARGE_BODY = "x".repeat(16 * 1024 * 1024);

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function head(line: string, ...headers: string[]): string {
  return `${[`${line} HTTP/1.1`, ...headers].join("\r\n")}\r\n\r\n`;
}

function write(key: string, ...headers: string[]): string {
  const fields = [HOST, "content-type: text/plain", "content-length: 1", ...headers];
  return `${head(`PUT /v1/kv/${key}`, ...fields)}v`;
}

function statusesIn(text: string): number[] {
  return [...text.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status));
}

describe.for([
  { name: "without an upgrade offer", offer: [] },
  { name: "with an upgrade offer", offer: OFFER },
])("$name", ({ offer }) => {
  const last = head("GET /livez", HOST, "connection: close");

  test.for([
    { status: 200, line: "GET /livez" },
    { status: 204, line: "OPTIONS /keys/k/" },
    { status: 400, line: "POST /keys/%ff/" },
    { status: 403, line: "POST /keys/k/", headers: [HOST, "origin: http://example.com"] },
    { status: 404, line: "POST /none" },
    { status: 405, line: "POST /v1/status" },
    { status: 413, line: "POST /keys/k/", body: LARGE_BODY },
    { status: 414, line: `POST /v1/txn?${"x".repeat(9_000)}` },
    { status: 417, line: "POST /keys/k/", headers: [HOST, "expect: more"] },
    { status: 421, line: "POST /keys/k/", headers: ["host: example.com"] },
  ])("a request that arrives with the end of the body follows a $status", async (refusal) => {
    const { status, line, headers = [HOST], body = "{}" } = refusal;
    const connection = await site.connect();
    const length = `content-length: ${body.length}`;
    connection.send(head(line, ...headers, ...offer, length) + body.slice(0, -1));
    await connection.until(/\r\n\r\n/);
    connection.send(body.slice(-1) + head("GET /livez", HOST, ...offer) + last);
    expect(statusesIn(await connection.untilClosed())).toEqual([status, 200, 200]);
  });

  test.for([
    { status: 431, request: head("GET /livez", HOST, LARGE_HEADER) },
    { status: 400, request: head("GET /livez", HOST, "no colon") },
    { status: 400, request: `${head("PUT /v1/kv/k", HOST, "transfer-encoding: chunked")}z\r\n` },
  ])("a later request that cannot be parsed gets $status", async ({ status, request }) => {
    const connection = await site.connect();
    connection.send(head("GET /livez", HOST, ...offer));
    await connection.until(/\r\n\r\n/);
    connection.send(request.replace(HOST, [HOST, ...offer].join("\r\n")));
    expect(statusesIn(await connection.untilClosed())).toEqual([200, status]);
  });
});

describe.for([
  { status: 413, header: "connection: close" },
  { status: 400, header: "host: another" },
  { status: 431, header: LARGE_HEADER },
])("a $status that closes the connection", ({ status, header }) => {
  /** Returns a connection that has been refused, and can still send. */
  async function refused(): Promise<Socket> {
    const socket = connect({ port: await site.listen(), host: "127.0.0.1", allowHalfOpen: true });
    onTestFinished(() => void socket.destroy());
    socket.write(head("PUT /v1/kv/k", HOST, `content-length: ${LARGE_BODY.length}`, header));
    const [response] = await once(socket, "data");
    expect(statusesIn(String(response))).toEqual([status]);
    return socket;
  }

  test("lets the client finish its body, and ignores what follows", async () => {
    const socket = await refused();
    socket.end(LARGE_BODY + write("behind"));
    // A reset would reject this with EPIPE or ECONNRESET.
    await once(socket, "close");
    await eventually(async () => expect(await connectionsOf(site.listener)).toBe(0));
    expect((await site.send("/v1/kv/behind")).status).toBe(404);
  });
});
