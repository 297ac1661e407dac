/**
 * The requirements of RFC 9110 for an origin server. `wire.ts` checks those for every response, and
 * gives the reasons for the deviations. The others do not apply, because a node sends no ranges,
 * multipart bodies, trailers or modification dates, and never switches protocols.
 */
import { once } from "node:events";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { type EtcdSite, startEtcdFollower, startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { described } from "../openapi-check.ts";
import { overHttp1, overHttp2 } from "./wire.ts";

const KEY = "/v1/kv/k";
const PAST = "Sun, 06 Nov 1994 08:49:37 GMT";
const FUTURE = "Fri, 01 Jan 2100 00:00:00 GMT";
const JSON_TYPE = "content-type: application/json";
const GATEWAY_PUT = JSON.stringify({ key: btoa("k"), value: btoa("new") });

describe.each([
  ["HTTP/1.1 at the leader", overHttp1, startEtcdSite],
  ["HTTP/2 at the leader", overHttp2, startEtcdSite],
  ["HTTP/1.1 at a follower", overHttp1, startEtcdFollower],
  ["HTTP/2 at a follower", overHttp2, startEtcdFollower],
])("%s", (_name, over, start) => {
  let at: EtcdSite;
  let etag: string;
  /** `TAG` in a field stands for the key's ETag. */
  const send = (line: string, body: string, ...fields: string[]) => {
    return over(at, { line, body, fields: fields.map((field) => field.replace("TAG", etag)) });
  };
  const ask = (line: string, ...fields: string[]) => send(line, "", ...fields);
  const stored = async () => (await at.site.send(`${KEY}?raw`)).text;

  beforeAll(async () => void (at = await start()));
  beforeEach(async () => {
    ({ etag } = (await at.site.send(KEY, { method: "PUT", body: "old" })).headers);
  });
  afterAll(() => at.close());

  test.each([
    ["§5.1", ["unknown: field"], 200, 200],
    ["§5.6.4, deviation", ['content-type: text/plain; charset="utf\\-8"'], 200, 415],
    ["§8.3.1", ['content-type: Text/Plain ; Charset="UTF-8"'], 200, 200],
    ["§8.4", ["content-encoding: gzip"], 200, 415],
    ["§8.7", ["content-location: /v1/kv/other"], 200, 200],
    ["§13.1.1", ["if-match: TAG"], 200, 200],
    ["§13.1.1", ['if-match: "1"'], 412, 412],
    ["§13.1.1, deviation", ["if-match: W/TAG"], 400, 400],
    ["§13.1.1, deviation", ['if-match: "1", TAG'], 400, 400],
    ["§13.1.2", ["if-none-match: *"], 304, 412],
    ["§13.1.2", ["if-none-match: W/TAG"], 304, 412],
    ["§13.1.2", ['if-none-match: "1"'], 200, 200],
    ["§13.1.2, deviation", ['if-none-match: "foreign"'], 400, 400],
    ["§13.1.3", [`if-modified-since: ${FUTURE}`], 200, 200],
    ["§13.1.4", [`if-unmodified-since: ${PAST}`], 200, 200],
    ["§13.1.5", ["if-range: TAG", "range: bytes=0-0"], 200, 200],
    ["§13.2.2", ['if-match: "1"', "if-none-match: TAG"], 412, 412],
    ["§14.2", [`range: pages=0-${"9".repeat(30)}`], 200, 200],
    ["§14.4, §14.5", ["content-range: bytes 7-9/10"], 200, 400],
    ["§14.4, §14.5", ["content-range: bytes 0-2/*"], 200, 400],
    ["§14.5, the whole value", ["content-range: bytes 0-2/3"], 200, 200],
    ["§14.5, the whole value", ["content-range: Bytes=0-2/3"], 200, 200],
    ["§14.5, no range", ["content-range:"], 200, 200],
  ])("%s: with %j, GET gets %d and PUT %d", async (_section, fields, read, write) => {
    const response = await ask(`GET ${KEY}?raw`, ...fields);
    expect([response.status, response.body === "old"]).toEqual([read, read === 200]);
    expect((await send(`PUT ${KEY}`, "new", ...fields)).status).toBe(write);
    expect(await stored()).toBe(write === 200 ? "new" : "old");
  });

  test.each([
    ["§8.7", "content-location: /other", 200],
    ["§13.1.1, deviation", 'if-match: "1"', 200],
    ["§14.2", "range: bytes=0-0", 200],
    ["§14.4", "content-range: bytes 7-9/10", 200],
  ])("%s: with %s, the gateway responds with %d", async (_section, field, status) => {
    expect((await send("POST /v3/kv/put", GATEWAY_PUT, field)).status).toBe(status);
    expect(await stored()).toBe(status === 200 ? "new" : "old");
  });

  test("§8.8.3, §9.3.4, deviation: every form of a value has the ETag of its PUT", async () => {
    const { headers } = await send(`PUT ${KEY}`, '{"value":"new"}', JSON_TYPE);
    expect(headers["etag"]).not.toBe(etag);
    for (const type of ["application/json", "application/octet-stream"]) {
      expect((await ask(`GET ${KEY}`, `accept: ${type}`)).headers["etag"]).toBe(headers["etag"]);
    }
  });

  test("§9.1, §9.3.2: HEAD has the status and length of GET, and no content", async () => {
    await send("PUT /v1/kv/large", "x".repeat(200_000));
    const paths = [KEY, "/keys/k/", "/v1/kv/large", "/v1/kv/large?raw", "/nowhere", "/metrics"];
    for (const path of paths) {
      const { status, body } = await ask(`GET ${path}`, "request-id: same");
      const expected = { status, headers: { "content-length": String(body.length) }, body: "" };
      expect(await ask(`HEAD ${path}`, "request-id: same")).toMatchObject(expected);
    }
  });

  test("§9.2.1: safe methods change nothing", async () => {
    const before = (await ask(`GET ${KEY}`)).headers["quorate-store-revision"];
    for (const method of ["GET", "HEAD", "OPTIONS", "TRACE"]) {
      await ask(`${method} /v1/kv/n/increment`, "x-http-method-override: POST");
      await send(`${method} /v3/kv/put`, GATEWAY_PUT, JSON_TYPE);
    }
    expect((await ask(`GET ${KEY}`)).headers["quorate-store-revision"]).toBe(before);
  });

  test("§9.3.4: PUT responds with 201 if it creates the resource", async () => {
    expect((await send("PUT /v1/kv/created", "1")).status).toBe(201);
    expect((await send("PUT /v1/kv/created", "2")).status).toBe(200);
    // Here a missing key already has a representation: the empty value.
    expect((await send("PUT /keys/missing/", '{"value":"1"}')).status).toBe(200);
  });

  test.each([
    [`PATCH ${KEY}`, "GET, HEAD, PUT, POST, DELETE, OPTIONS"],
    [`PROPFIND ${KEY}`, "GET, HEAD, PUT, POST, DELETE, OPTIONS"],
    ["HEAD /v1/watch", "GET, OPTIONS"],
    ["PUT /v3/kv/put", "POST, OPTIONS"],
  ])("§10.2.1, §15.5.6: the 405 for %s has Allow", async (line, allow) => {
    expect(await ask(line)).toMatchObject({ status: 405, headers: { allow } });
  });

  test.each([
    ["text/event-stream;q=0", "application/json"],
    ["*/*, Text/Event-Stream ; charset=utf-8 ; Q=0.000", "application/json"],
    ["text/event-stream;q=0.1, application/json", "application/json"],
    ["application/octet-stream;q=0, */*", "application/json"],
    [", application/json;q=0,, application/octet-stream;q=0.5", "application/octet-stream"],
  ])("§5.6.1.2, §12.4.2: Accept: %s selects %s", async (accept, type) => {
    const { status, headers } = await ask(`HEAD ${KEY}`, `accept: ${accept}`);
    expect([status, headers["content-type"].split(";")[0]]).toEqual([200, type]);
  });

  test("§12.4.2: a client that refuses HTML is not sent to the console", async () => {
    expect((await ask("GET /", "accept: text/html;q=0, */*")).status).toBe(200);
  });

  test.each(["/metrics", "/ui/style.css"])(
    "§8.4, §12.5.3: %s has gzip on request",
    async (path) => {
      const plain = await ask(`GET ${path}`, "accept-encoding: gzip;q=0, br");
      const { headers, body } = await ask(`GET ${path}`, "accept-encoding: br, GZIP;q=0.5");
      expect(plain.headers["content-encoding"]).toBeUndefined();
      expect(headers["content-encoding"]).toBe("gzip");
      expect(gunzipSync(Buffer.from(body, "latin1")).toString("latin1")).toBe(plain.body);
    },
  );

  test("§12.5.3: a 415 for a media type has no Accept-Encoding", async () => {
    const { status, headers } = await send(`PUT ${KEY}`, "new", "content-type: image/png");
    expect([status, headers["accept-encoding"]]).toEqual([415, undefined]);
  });

  test("§13.1.1: no write of any route ignores If-Match", async () => {
    for (const { method, operation, name } of described) {
      if (method === "get" || method === "head") continue;
      const { url, body } = operation.example;
      const line = `${method.toUpperCase()} ${url}`;
      const response = await send(line, JSON.stringify(body) ?? "", JSON_TYPE, 'if-match: "1"');
      expect(response.body, name).toMatch(/PRECONDITION_FAILED|If-Match/);
    }
  });

  test("§13.2.1: other errors, and OPTIONS, take precedence over a condition", async () => {
    const condition = 'if-match: "1"';
    expect((await ask("GET /nowhere", condition)).status).toBe(404);
    expect((await ask(`DELETE ${KEY}?unknown`, condition)).status).toBe(400);
    expect((await ask(`OPTIONS ${KEY}`, condition)).status).toBe(204);
  });

  test("§13.2.1, deviation: reading a missing key with If-Match gets 412", async () => {
    expect((await ask("GET /v1/kv/none", "if-match: *")).status).toBe(412);
  });

  test.each([
    [`POST ${KEY}`, "new", "content-type: text/plain"],
    [`PUT ${KEY}`, "", "content-type: text/plain"],
    ["PUT /keys/k/", '{"value":"new"}', JSON_TYPE],
  ])("§14.5: %s does not store the part '%s'", async (line, body, type) => {
    expect((await send(line, body, type, "content-range: bytes */100")).status).toBe(400);
    expect(await stored()).toBe("old");
  });

  test("§15.4.5: a 304 repeats ETag and Cache-Control", async () => {
    const { headers } = await ask(`GET ${KEY}`, "if-none-match: TAG");
    expect(headers).toMatchObject({ etag, "cache-control": "no-store" });
  });
});

test("§10.1.1: over HTTP/2, 100 Continue precedes the body", async () => {
  const at = await startEtcdSite();
  onTestFinished(() => at.close());
  const stream = at.session().request({ ":method": "PUT", ":path": KEY, expect: "100-Continue" });
  await once(stream, "continue");
  expect(await once(stream.end("new"), "response")).toHaveProperty([0, ":status"], 201);
  await once(stream.resume(), "close");
});
