/** Compatibility with load balancers, NATs and proxies. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { DEFAULT_CONNECTIONS_MAX } from "../../src/server/config/memory.ts";
import { clientServerLimits } from "../../src/http/limits.ts";
import { FairShares } from "../../src/lib/fair-shares.ts";
import { TIMEOUT_MAX_MS } from "../../src/lib/timeouts.ts";
import type { Lab } from "../service/lab.ts";
import { parseRaw, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

const GET = "GET /keys/k/ HTTP/1.1\r\nhost: x\r\n";
const PUT = "PUT /keys/k/ HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\n";
const BODY = '{"value":"v"}';
const LENGTH = `content-length: ${BODY.length}\r\n`;
const H2C = "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAMAAABk\r\n";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
  await site.send("/keys/k/", { method: "PUT", body: { value: "v" } });
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

/** Sends the text, and returns everything received until the server closes the connection. */
async function exchange(text: string): Promise<string> {
  const connection = await site.connect();
  connection.send(text);
  return connection.untilClosed();
}

describe("an idle connection", () => {
  let idleTimeoutMs: number;
  let response: string;
  beforeAll(async () => {
    const request = once(site.app.server, "request");
    const connection = await site.connect();
    connection.send(`${GET}\r\n`);
    const [{ socket }] = await request;
    response = await connection.until(/"value"/);
    await eventually(() => expect(socket.timeout).toBeGreaterThan(0));
    idleTimeoutMs = socket.timeout;
    socket.destroy();
  });

  test("has its timeout announced in each response", () => {
    expect(response).toContain(`keep-alive: timeout=${idleTimeoutMs / 1_000 - 1}\r\n`);
  });

  test.each([
    ["nginx", 60],
    ["AWS ALB", 60],
    ["HAProxy", 60],
    ["Traefik", 90],
    ["Oracle Cloud", 300],
    ["Google Cloud", 600],
    ["Envoy", 3_600],
  ])("outlasts the idle timeout of %s (%d s)", (_name, seconds) => {
    expect(idleTimeoutMs).toBeGreaterThan(seconds * 1_000 + 10_000);
  });

  test("stays open for over a minute before its first request", () => {
    expect(site.app.server.headersTimeout).toBeGreaterThan(60_000 + 10_000);
    expect(clientServerLimits.socketTimeoutMs).toBeGreaterThan(TIMEOUT_MAX_MS + 10_000);
  });

  test.skipIf(process.platform !== "linux")("has TCP keepalive enabled", async () => {
    const connection = await site.connect();
    const port = (await site.listen()).toString(16).toUpperCase().padStart(4, "0");
    // The server's socket: state 01 is established, and timer 02 is keepalive.
    const probed = new RegExp(`: 0100007F:${port} \\S+ 01 \\S+ 02:`);
    await eventually(() => expect(readFileSync("/proc/net/tcp", "utf8")).toMatch(probed));
    connection.destroy();
  });
});

test("the number of requests per connection is unlimited", () => {
  expect(site.app.server.maxRequestsPerSocket).toBe(0);
});

test("one address may use most connections, but not all of them", () => {
  const shares = new FairShares(DEFAULT_CONNECTIONS_MAX);
  shares.take("balancer", 11_000);
  expect(shares.hasRoom("balancer")).toBe(true);
  shares.take("balancer", 200);
  expect(shares.hasRoom("balancer")).toBe(false);
  expect(shares.hasRoom("other", 1_000)).toBe(true);
});

test("an h2c upgrade offer, as Java's client sends it, is ignored", async () => {
  const connection = await site.connect();
  connection.send(`${PUT}${H2C}${LENGTH}\r\n${BODY}`);
  await connection.until(/200 OK/);
  connection.send(`${GET}${H2C}\r\n`);
  await connection.until(/200 OK[^]*200 OK/);
  connection.send(`${GET}connection: close\r\n\r\n`);
  const text = await connection.untilClosed();
  expect(text.match(/HTTP\/1\.1 200 OK/gm)).toHaveLength(3);
});

describe("HTTP/1.0, as sent by older nginx", () => {
  test("gets a response, and the connection is closed", async () => {
    const text = await exchange("GET /keys/k/ HTTP/1.0\r\n\r\n");
    expect(parseRaw(text)).toMatchObject({ status: 200, body: BODY });
  });

  test("gets backups and event streams without chunked encoding", async () => {
    const backup = await exchange("GET /v1/admin/backup HTTP/1.0\r\n\r\n");
    expect(parseRaw(backup).status).toBe(200);
    expect(backup).not.toMatch(/transfer-encoding/i);
    const watch = await site.connect();
    watch.send("GET /v1/watch?prefix= HTTP/1.0\r\n\r\n");
    const text = await watch.until(/event: progress/);
    expect(text).not.toMatch(/transfer-encoding/i);
    watch.destroy();
  });
});

test("Expect: 100-continue gets a 100 response", async () => {
  const connection = await site.connect();
  connection.send(`${PUT}${LENGTH}expect: 100-continue\r\n\r\n`);
  await connection.until(/^HTTP\/1\.1 100 Continue\r\n\r\n$/);
  connection.send(BODY);
  await connection.until(/200 OK/);
  connection.destroy();
});

test("a PROXY protocol header gets an error that says to disable it", async () => {
  const request = `${GET}\r\n`;
  const second = "\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c".padEnd(28, "x");
  for (const first of ["PROXY TCP4 10.0.0.1 10.0.0.2 5 4001\r\n", second]) {
    expect(await exchange(first + request)).toContain("the PROXY protocol, not HTTP: turn it off");
  }
});

describe("a client behind a proxy with a path and a password", () => {
  const authorization = `Basic ${Buffer.from("me:s/cret").toString("base64")}`;
  /** Forwards requests under `/quorate` that have the right password. */
  const proxy = createServer((request, response) => {
    const { method, url = "", headers } = request;
    const isKnown = headers.authorization === authorization && url.startsWith("/quorate/v1/");
    if (!isKnown) {
      response.writeHead(401).end();
      return;
    }
    const path = url.slice("/quorate".length);
    const passed = forward({ port, host: "127.0.0.1", method, path, headers }, (answer) => {
      response.writeHead(answer.statusCode ?? 0, answer.headers);
      answer.pipe(response);
    });
    request.pipe(passed);
  });
  let client: QuorateClient;
  let port: number;
  let host: string;

  beforeAll(async () => {
    port = await site.listen();
    proxy.listen(0, "127.0.0.1");
    await once(proxy, "listening");
    host = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    client = new QuorateClient({ endpoints: [`http://me:s%2Fcret@${host}/quorate/`] });
  });

  afterAll(async () => {
    await client.close();
    proxy.closeAllConnections();
    proxy.close();
  });

  test("sends the path prefix and the password, and never exposes the password", async () => {
    await client.put("a//b", "v");
    expect(await client.get("a//b")).toMatchObject({ value: "v" });
    const url = `http://${host}/quorate`;
    expect(client.endpoints).toEqual([url]);
    expect(await client.status()).toMatchObject([{ endpoint: url, error: null }]);
    expect(await client.statusOf(url)).toMatchObject({ name: "n1" });
    const watch = client.watch({ key: "a//b" });
    expect(await watch.next()).toMatchObject({ value: { type: "progress" } });
    await watch.return?.();
  });

  test("the query and the fragment of an endpoint are ignored", async () => {
    const client = new QuorateClient({ endpoints: ["http://a?x=1", "http://a/b#c"] });
    expect(client.endpoints).toEqual(["http://a", "http://a/b"]);
    await client.close();
  });

  test.each([
    ["http://%:b@a", "a % that must be written as %25"],
    ["ftp://a", "an endpoint must be a URL such as http://127.0.0.1:4001"],
  ])("the endpoint %s is rejected", (endpoint, why) => {
    const make = () => new QuorateClient({ endpoints: [endpoint] });
    expect(make).toThrow(TypeError);
    expect(make).toThrow(why);
  });
});
