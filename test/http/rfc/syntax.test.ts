/**
 * The message syntax of HTTP/1.1. Sections are those of RFC 9112, unless they name RFC 9110.
 * `wire.ts` gives the reasons for the deviations.
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type EtcdSite, startEtcdFollower, startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { eventually } from "../../support/until.ts";
import { CLOSE, exchange, head, message, overHttp1, overHttp2, parseResponses } from "./wire.ts";

const HOST = "host: x";
const CHUNKED = "transfer-encoding: chunked";

let at: EtcdSite;
/** Writes a key, so every earlier write is applied, and returns the revision. */
async function mark(): Promise<number> {
  await overHttp1(at, { line: "PUT /v1/kv/k", body: "mark" });
  return at.service.revision;
}

beforeAll(async () => void (at = await startEtcdSite()));
afterAll(() => at.close());

describe.each([
  { method: "PUT", path: "/v1/kv/k", body: "value" },
  { method: "POST", path: "/v3/kv/put", body: `{"key":"${btoa("k")}","value":"${btoa("value")}"}` },
])("$method $path", ({ method, path, body }) => {
  const [line, oldLine] = [`${method} ${path} HTTP/1.1`, `${method} ${path} HTTP/1.0`];
  const length = `content-length: ${body.length}`;
  const size = body.length.toString(16);
  const chunks = `${size}\r\n${body}\r\n0\r\n\r\n`;
  const sized = (first: string, ...fields: string[]) =>
    head(first, CLOSE, length, ...fields) + body;
  const having = (...fields: string[]) => sized(line, HOST, ...fields);
  const to = (target: string, host = HOST) => sized(`${method} ${target} HTTP/1.1`, host);
  /** Does not ask to close the connection, so the node must do that by itself. */
  const framed = (...fields: string[]) => head(line, HOST, ...fields) + chunks;
  const chunked = (text: string, field = CHUNKED) => head(line, HOST, CLOSE, field) + text;

  test.each([
    ["§2.2: a bare CR", 400, having("a: b\rc")],
    ["§2.2: whitespace before the first field", 400, head(line, " a: b", HOST, length) + body],
    ["§3: a long target", 414, to(`${path}?${"a".repeat(9_000)}`)],
    ["§3, deviation: a target over 16 KiB", 431, to(`${path}?${"a".repeat(17_000)}`)],
    ["§3.2: whitespace in the target", 400, to(`${path} a`)],
    ["§3.2: no Host", 400, sized(line)],
    ["§3.2: no Host beside an absolute target", 400, to(`http://x${path}`, "a: b")],
    ["§3.2: two Hosts", 400, having("Host: y")],
    ["§3.2: two Hosts in HTTP/1.0", 400, sized(oldLine, HOST, "host: y")],
    ["§5.1: whitespace before a colon", 400, having("a : b")],
    ["§5.2: a folded line", 400, having("a: b", " c")],
    ["§6.1: an unknown transfer coding", 501, framed("transfer-encoding: gzip, chunked")],
    ["§6.1: a coding on a line of its own", 501, framed("transfer-encoding: gzip", CHUNKED)],
    ["§6.1: chunked twice", 400, framed("transfer-encoding: chunked, chunked")],
    ["§6.1: both chunks and a length", 400, framed(length, CHUNKED)],
    ["§6.1: chunks in HTTP/1.0", 400, head(oldLine, "connection: keep-alive", CHUNKED) + chunks],
    ["§6.3: a coding after chunked", 400, framed("transfer-encoding: chunked, gzip")],
    ["§6.3: a coding without chunked", 400, framed("transfer-encoding: gzip")],
    ["§6.3: an empty list of codings", 400, head(line, HOST, "transfer-encoding:", length) + body],
    ["§6.3: an invalid length", 400, framed("content-length: +5")],
    ["§6.3: two lengths", 400, framed(length, "content-length: 1")],
    ["§7.1: an overflowing chunk size", 400, chunked(`1${"0".repeat(16)}${chunks}`)],
    ["§7.1: a chunk longer than its size", 400, chunked(`${size}\r\n${body} \r\n0\r\n\r\n`)],
    ["RFC 9110 §4.2.1: a target without a host", 400, to(`http://${path}`)],
    ["RFC 9110 §4.2.1: a target with only a port", 400, to(`http://:80${path}`)],
    ["RFC 9110 §5.4: a large field", 431, having(`a: ${"b".repeat(17_000)}`)],
    ["RFC 9110 §5.4: too many fields", 431, having(...Array(2_100).fill("a: b"), 'if-match: "1"')],
    ["RFC 9110 §5.5: NUL in a field", 400, having("a: b\0c")],
    ["RFC 9110 §10.1.1: an unknown Expect", 417, having("expect: more")],
    ["RFC 9110 §8.6: an overflowing length", 400, framed(`content-length: ${2n ** 64n + 5n}`)],
  ])("%s gets %d, and stores nothing", async (_name, status, text) => {
    const before = await mark();
    expect(await exchange(at, text)).toMatchObject([{ status }]);
    expect(await mark()).toBe(before + 1);
  });

  test.each([
    ["§2.2: bytes that are not UTF-8 in a field", having("a: \xff\x85")],
    ["§2.2: an empty line before the request", `\r\n${having()}`],
    ["§3.2: an IPv6 Host", to(path, "host: [::1]:4001")],
    ["§3.2.2: an absolute target, whatever Host says", to(`HTTP://x${path}`, "host: other.test")],
    ["§3.2, deviation: the same Host twice", having(HOST)],
    ["RFC 9110 §4.2.4: a target with a user", to(`http://ann:a.b@x${path}`, "host: other.test")],
    ["RFC 9110 §7.4, deviation: another scheme", to(`ws://x${path}`)],
    ["RFC 9110 §10.1.1: an empty Expect", having("expect:")],
    ["RFC 9110 §10.1.1: an unknown Expect in HTTP/1.0", sized(oldLine, "expect: more")],
    ["§7: a coding in capitals", chunked(chunks, "Transfer-Encoding: CHUNKED")],
    ["§7.1.1: a chunk extension", chunked(`${size};a="b"\r\n${body}\r\n0\r\n\r\n`)],
    [
      "§7.1.2: a trailer, which is no header",
      chunked(`${chunks.slice(0, -2)}if-match: "1"\r\n\r\n`),
    ],
    ["RFC 9110 §5.5: whitespace around a value", to(path, "host: \t x \t")],
    ["RFC 9110 §5.6.1.2: an empty list element", chunked(chunks, "transfer-encoding: , chunked")],
    ["RFC 9110 §7.4, deviation: an https target without TLS", to(`https://x${path}`)],
    ["RFC 9110 §7.8: Upgrade in HTTP/1.0", sized(oldLine, "connection: upgrade", "upgrade: h2c")],
    ["RFC 9110 §10.1.1, §15.2: Expect in HTTP/1.0", sized(oldLine, "expect: 100-continue")],
  ])("%s is accepted", async (_name, text) => {
    await mark();
    expect(await exchange(at, text)).toMatchObject([{ status: 200 }]);
    expect((await at.site.send("/v1/kv/k?raw")).text).toBe("value");
  });

  test.each([
    ["§6.3: a body short of its length", head(line, HOST, "content-length: 999") + body],
    ["§8: a body without its last chunk", chunked(`${size}\r\n${body}\r\n`)],
    ["RFC 9110 §5.3: an unfinished header section", `DELETE /keys/k/ HTTP/1.1\r\n${HOST}\r\n`],
  ])("%s stores nothing", async (_name, text) => {
    const before = await mark();
    const connection = await at.site.connect();
    connection.send(text);
    connection.end();
    expect(parseResponses(await connection.untilClosed())).toMatchObject([{ status: 400 }]);
    expect(await mark()).toBe(before + 1);
  });

  test("RFC 9110 §10.1.1: 100 Continue precedes the body, also in a pipeline", async () => {
    await mark();
    const connection = await at.site.connect();
    const first = message({ line: `${method} ${path}`, body });
    connection.send(first + head(line, HOST, CLOSE, length, "expect: 100-Continue, more"));
    await connection.until(/100 Continue/);
    connection.send(body);
    const responses = parseResponses(await connection.untilClosed());
    expect(responses.map(({ status }) => status)).toEqual([200, 100, 200]);
  });

  test("RFC 9110 §7.8: Upgrade is ignored, and the connection stays usable", async () => {
    await mark();
    const first = message(
      { line: `${method} ${path}`, body },
      "connection: upgrade",
      "upgrade: h2c",
    );
    const connection = await at.site.connect();
    connection.send(first);
    await connection.until(/200 OK/);
    connection.send(having());
    expect(parseResponses(await connection.untilClosed())).toMatchObject([
      { status: 200 },
      { status: 200 },
    ]);
  });
});

test.each(["/v1/kv/k", "/docs/", ""])(
  "§3.2.2: http://x%s is the same as its path",
  async (path) => {
    await mark();
    const { status, body } = await overHttp1(at, { line: `GET ${path || "/"}` });
    expect(await overHttp1(at, { line: `GET http://x${path}` })).toMatchObject({ status, body });
  },
);

test("§3.2.2: a redirect keeps the path and query of an absolute target", async () => {
  const follower = await startEtcdFollower();
  onTestFinished(() => follower.close());
  const path = "/keys/a//b?timeout=9s";
  const request = { line: `GET http://x:1${path}`, fields: ["quorate-forward: never"] };
  await eventually(async () => {
    const { headers } = await overHttp1(follower, request);
    expect(headers["location"]).toBe(`${headers["quorate-leader"]}${path}`);
  });
});

test("§3.2.4: OPTIONS * is about the whole server", async () => {
  expect((await overHttp1(at, { line: "OPTIONS *" })).status).toBe(204);
});

test("§6.1: a response to HTTP/1.0 is never chunked", async () => {
  const request = head("POST /v3/maintenance/snapshot HTTP/1.0", "te: chunked");
  const [{ status, headers }] = await exchange(at, request);
  expect([status, headers["transfer-encoding"]]).toEqual([200, undefined]);
});

test.each(["/v1/kv/n/increment", "/v3/maintenance/status", "/v3/lease/keepalive"])(
  "§6.3: POST %s without a length has an empty body",
  async (path) => {
    for (const over of [overHttp1, overHttp2]) {
      expect((await over(at, { line: `POST ${path}` })).status).toBe(200);
    }
  },
);

test("RFC 9110 §8.3: a body that also claims to be JSON is not stored as text", async () => {
  const fields = ["content-type: text/plain", "Content-Type: application/json"];
  const request = { line: "PUT /v1/kv/k", fields, body: '{"value":"v","version":0}' };
  expect((await overHttp1(at, request)).status).toBe(415);
});

test("RFC 9110 §9.3.6: CONNECT opens no tunnel", async () => {
  expect(await exchange(at, head("CONNECT x: HTTP/1.1", HOST))).toEqual([]);
});
