/** The simple value API at `/keys/<key>/`. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { SAVED_AS } from "../support/text-encodings.ts";
import type { Lab } from "../service/lab.ts";
import { errorIn, failureIn, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;
let count = 0;
/** A fresh path for each test. */
let path: string;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

beforeEach(() => {
  path = `/keys/key-${++count}/`;
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function put(value: string, more: Readonly<Record<string, unknown>> = {}): Promise<Reply> {
  return site.send(path, { method: "PUT", body: { value, ...more } });
}

function revisionIn(reply: Reply): number {
  return Number(reply.headers["quorate-revision"]);
}

describe("reading", () => {
  test("a missing key returns an empty value with version 0, and no ETag", async () => {
    const reply = await site.send(path);
    expect(reply).toMatchObject({ status: 200, text: '{"value":""}' });
    expect(reply.headers).toMatchObject({ "quorate-version": "0", "cache-control": "no-store" });
    expect(reply.headers).not.toHaveProperty("etag");
    expect(reply.headers).not.toHaveProperty("quorate-revision");
  });

  test.each(["strict", "strict=true", "strict=1"])(
    "with %s, a missing key returns 404",
    async (query) => {
      expect(failureIn(await site.send(`${path}?${query}`))).toEqual({
        status: 404,
        code: "KEY_NOT_FOUND",
        outcome: "not_applied",
      });
      await put("");
      expect(await site.send(`${path}?${query}`)).toMatchObject({
        status: 200,
        text: '{"value":""}',
      });
    },
  );

  test("headers distinguish an empty value from a missing key", async () => {
    await put("");
    const reply = await site.send(path);
    expect(reply.text).toBe('{"value":""}');
    expect(reply.headers["quorate-version"]).toBe("1");
    expect(reply.headers["etag"]).toMatch(/^"\d+"$/);
  });

  test("headers describe the key and the responding node", async () => {
    await put("1");
    const written = await put("2");
    await site.send("/keys/another/", { method: "PUT", body: { value: "x" } });
    const { headers } = await site.send(path);
    const revision = revisionIn(written);
    expect(headers).toMatchObject({
      etag: `"${revision}"`,
      "quorate-version": "2",
      "quorate-revision": String(revision),
      "quorate-store-revision": String(revision + 1),
      "quorate-node": "n1",
      "quorate-leader": "http://n1.test:4001",
      "quorate-term": expect.stringMatching(/^\d+$/),
      "quorate-consistency": "linearizable",
      "cache-control": "no-store",
    });
    expect(headers["content-type"]).toBe("application/json; charset=utf-8");
    expect(headers).not.toHaveProperty("quorate-last-contact-ms");
    expect(headers["request-id"]).toMatch(/^[\w-]{8,}$/);
  });

  test("If-None-Match returns 304 for an unchanged key", async () => {
    const etag = must((await put("v")).headers["etag"], "an ETag");
    const known = await site.send(path, { headers: { "if-none-match": etag } });
    expect(known).toMatchObject({ status: 304, text: "" });
    expect(known.headers["etag"]).toBe(etag);
    await put("w");
    const news = await site.send(path, { headers: { "if-none-match": etag } });
    expect(news).toMatchObject({ status: 200, text: '{"value":"w"}' });
    const any = await site.send(path, { headers: { "if-none-match": "*" } });
    expect(any.status).toBe(304);
  });

  test("a missing key matches no ETag", async () => {
    for (const tag of ['"1"', "*"]) {
      const reply = await site.send(path, { headers: { "if-none-match": tag } });
      expect(reply).toMatchObject({ status: 200, text: '{"value":""}' });
    }
  });

  test("HEAD returns the headers of GET without a body", async () => {
    await put("hello");
    const { headers: got, text } = await site.send(path);
    const head = await site.send(path, { method: "HEAD" });
    expect(head).toMatchObject({ status: 200, text: "" });
    const { date: _d1, "request-id": _r1, ...expected } = got;
    const { date: _d2, "request-id": _r2, ...headers } = head.headers;
    expect(headers).toEqual({ ...expected, "content-length": String(text.length) });
  });

  test("a binary value fails with 406", async () => {
    const body = Uint8Array.of(0xff, 0xfe);
    const headers = { "content-type": "application/octet-stream" };
    await site.send(path.replace("/keys/", "/v1/kv/"), { method: "PUT", headers, body });
    expect(failureIn(await site.send(path))).toMatchObject({ status: 406, code: "NOT_ACCEPTABLE" });
  });
});

describe("writing", () => {
  test.each(["POST", "PUT"] as const)(
    "%s sets the value and returns its revision",
    async (method) => {
      const first = await site.send(path, { method, body: { value: "v" } });
      expect(first).toMatchObject({ status: 200, text: '{"value":"v"}' });
      const revision = revisionIn(first);
      expect(first.headers).toMatchObject({
        etag: `"${revision}"`,
        "quorate-version": "1",
        "quorate-store-revision": String(revision),
      });
      const second = await site.send(path, { method, body: { value: "w" } });
      expect(revisionIn(second)).toBe(revision + 1);
      expect(second.headers["quorate-version"]).toBe("2");
      expect((await site.send(path)).text).toBe('{"value":"w"}');
    },
  );

  test.each([
    ["that is empty", ""],
    ["that is blank", " "],
    ["that needs escaping", 'quotes " and \\ and / and \u0000\u001f\u2028'],
    ["with non-ASCII text", "grüße, 世界, 👩‍👩‍👧‍👦"],
    ["with a byte order mark", "\ufeffx"],
    ["that looks like a body", '{"value":"nested"}'],
    ["of the largest size", "x".repeat(1024 * 1024)],
    ["of the largest size, all escapes", "\u0000".repeat(1024 * 1024)],
  ])("a value %s is stored unchanged", async (_name, value) => {
    const reply = await put(value);
    expect(reply.status).toBe(200);
    expect(JSON.parse(reply.text)).toEqual({ value });
    expect(JSON.parse((await site.send(path)).text)).toEqual({ value });
  });

  test.each(SAVED_AS)("a JSON body is parsed when saved with %s", async (_name, save) => {
    const headers = { "content-type": "application/json" };
    const reply = await site.send(path, { method: "PUT", headers, body: save('{"value":"ö"}\n') });
    expect(JSON.parse(reply.text)).toEqual({ value: "ö" });
  });

  test("UTF-16 without a byte order mark needs a declared charset", async () => {
    const littleEndian = () => Buffer.from('{"value":"ö"}', "utf16le");
    const put = (parameter: string, body: Buffer) => {
      const headers = { "content-type": `application/json${parameter}` };
      return site.send(path, { method: "PUT", headers, body });
    };
    for (const [parameter, body] of [
      ["; charset=utf-16", littleEndian()],
      ['; charset="UTF-16BE"', littleEndian().swap16()],
    ] as const) {
      expect(JSON.parse((await put(parameter, body)).text)).toEqual({ value: "ö" });
    }
    const { status, text } = await put("", littleEndian());
    expect([status, text]).toEqual([400, expect.stringContaining("without a byte order mark")]);
  });

  test("the content type may have a charset, or be omitted", async () => {
    for (const type of ["application/json; charset=utf-8", 'Application/JSON;charset="UTF-8"']) {
      const headers = { "content-type": type };
      const reply = await site.send(path, { method: "PUT", headers, body: '{"value":"v"}' });
      expect(reply.status).toBe(200);
    }
    const reply = await site.send(path, { method: "PUT", body: '{"value":"w"}' });
    expect(reply.status).toBe(200);
  });

  test("a version in the body makes the write conditional", async () => {
    expect((await put("1", { version: 0 })).status).toBe(200);
    expect((await put("2", { version: 1 })).status).toBe(200);
    expect(failureIn(await put("3", { version: 1 }))).toMatchObject({ status: 409 });
    expect((await site.send(path)).text).toBe('{"value":"2"}');
  });

  test("a deleted and recreated key gets a new ETag", async () => {
    const first = await put("v");
    await site.send(path, { method: "DELETE" });
    const second = await put("v");
    expect(second.headers["quorate-version"]).toBe(first.headers["quorate-version"]);
    expect(second.headers["etag"]).not.toBe(first.headers["etag"]);
  });
});

describe("deleting", () => {
  test("reports whether the key existed, and is idempotent", async () => {
    const written = await put("v");
    const first = await site.send(path, { method: "DELETE" });
    expect(first).toMatchObject({ status: 200, text: '{"value":""}' });
    expect(first.headers).toMatchObject({
      "quorate-deleted": "1",
      "quorate-version": "0",
      "quorate-revision": String(revisionIn(written) + 1),
    });
    expect(first.headers).not.toHaveProperty("etag");
    const second = await site.send(path, { method: "DELETE" });
    expect(second).toMatchObject({ status: 200, text: '{"value":""}' });
    expect(second.headers["quorate-deleted"]).toBe("0");
    expect((await site.send(path)).headers["quorate-version"]).toBe("0");
  });

  test("rejects a body, whose conditions would be ignored", async () => {
    await put("v");
    const reply = await site.send(path, { method: "DELETE", body: { version: 7 } });
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
    expect((await site.send(path)).text).toBe('{"value":"v"}');
  });
});

describe("the request id", () => {
  test("is taken from the client if it is valid", async () => {
    for (const id of ["abc-123", "01JD.9:x/y=~+"]) {
      const reply = await site.send(path, { headers: { "request-id": id } });
      expect(reply.headers["request-id"]).toBe(id);
      const failed = await site.send(`${path}?strict`, { headers: { "request-id": id } });
      expect(errorIn(failed).request_id).toBe(id);
    }
  });

  test.each(["", "two words", "x".repeat(129), '"', "{}"])(
    "is generated if the client sends the invalid id %j",
    async (id) => {
      const reply = await site.send(path, { headers: { "request-id": id } });
      expect(reply.headers["request-id"]).not.toBe(id);
      expect(reply.headers["request-id"]).toMatch(/^[0-9a-f]{12}-\w+$/);
    },
  );

  test("is unique", async () => {
    const replies = await Promise.all(Array.from({ length: 50 }, () => site.send(path)));
    expect(new Set(replies.map(({ headers }) => headers["request-id"])).size).toBe(50);
  });
});
