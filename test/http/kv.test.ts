/** The key API with metadata at `/v1/kv/<key>`. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { errorIn, failureIn, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;
let count = 0;
let key: string;
let path: string;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

beforeEach(() => {
  key = `key-${++count}`;
  path = `/v1/kv/${key}`;
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function put(body: Readonly<Record<string, unknown>>, query = ""): Promise<Reply> {
  return site.send(path + query, { method: "PUT", body });
}

function putBytes(body: Uint8Array | string, type: string): Promise<Reply> {
  return site.send(path, { method: "PUT", headers: { "content-type": type }, body });
}

async function bodyOf(reply: Promise<Reply>): Promise<Record<string, unknown>> {
  return JSON.parse((await reply).text) as Record<string, unknown>;
}

describe("writing", () => {
  test("returns 201 for a new key and 200 for an existing one, with metadata", async () => {
    const first = await put({ value: "a" });
    const revision = Number(first.headers["quorate-revision"]);
    expect(first.status).toBe(201);
    expect(JSON.parse(first.text)).toEqual({
      key,
      version: 1,
      create_revision: revision,
      mod_revision: revision,
    });
    expect(first.headers["etag"]).toBe(`"${revision}"`);
    const second = await site.send(path, { method: "POST", body: { value: "b" } });
    expect(second.status).toBe(200);
    expect(JSON.parse(second.text)).toEqual({
      key,
      version: 2,
      create_revision: revision,
      mod_revision: revision + 1,
    });
  });

  test("prev=true adds the previous value", async () => {
    expect(await bodyOf(put({ value: "a" }, "?prev=true"))).toMatchObject({
      version: 1,
      prev: null,
    });
    const body = await bodyOf(put({ value: "b" }, "?prev"));
    expect(body).toMatchObject({
      version: 2,
      prev: { key, value: "a", encoding: "utf8", version: 1 },
    });
    expect(await bodyOf(put({ value: "c" }, "?prev=false"))).not.toHaveProperty("prev");
  });

  test.each([
    ["utf8", "text", "text", "utf8"],
    ["base64", "dGV4dA==", "text", "utf8"],
    ["base64", "", "", "utf8"],
    ["base64", "//4=", "//4=", "base64"],
  ])(
    "a %s value %j is read back as %j with the encoding %s",
    async (encoding, value, read, readEncoding) => {
      await put({ value, encoding });
      expect(await bodyOf(site.send(path))).toMatchObject({ value: read, encoding: readEncoding });
    },
  );

  test.each(["application/octet-stream", "text/plain", "text/plain; charset=utf-8"])(
    "a body of %s is stored as it is",
    async (type) => {
      const bytes = Buffer.from('{"value":"not JSON here"}\n\u0000');
      expect((await putBytes(bytes, type)).status).toBe(201);
      expect((await site.send(`${path}?raw`)).bytes).toEqual(new Uint8Array(bytes));
    },
  );

  test.each(["# notes\n", '{"value":5,"unit":"ms"}', "\u0089PNG\r\n\u001a\n\u0000"])(
    "a PUT without a content type (curl -T) is stored unchanged: %j",
    async (text) => {
      const bytes = Buffer.from(text, "latin1");
      expect((await site.sendOverTcp(path, { method: "PUT", body: bytes })).status).toBe(201);
      expect((await site.send(`${path}?raw`)).bytes).toEqual(new Uint8Array(bytes));
    },
  );

  test("a PUT with neither a content type nor a body is rejected", async () => {
    expect(errorIn(await site.send(path, { method: "PUT" }))).toMatchObject({
      code: "INVALID_JSON",
    });
    expect((await site.send(path)).status).toBe(404);
  });

  test("a file upload to /keys fails with a hint to use /v1/kv", async () => {
    const body = Buffer.from("# notes");
    for (const headers of [{}, { "content-type": "application/x-www-form-urlencoded" }]) {
      const { error } = errorIn(await site.send("/keys/notes/", { method: "PUT", headers, body }));
      expect(error).toContain("PUT /v1/kv/<key> stores files as they are");
    }
  });

  test.each(["PUT", "POST"])("a %s by curl -d fails with a hint to use -T", async (method) => {
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    const reply = await site.send(path, { method, headers, body: Buffer.from("blue") });
    expect(errorIn(reply)).toMatchObject({
      code: "UNSUPPORTED_MEDIA_TYPE",
      error: expect.stringContaining("curl -T"),
    });
  });

  test("ttl=keep does not create a key, on any route", async () => {
    const body = { value: "v", ttl: "keep" };
    const success = [{ put: { key: `${key}-other`, value: "v" } }, { put: { key, ...body } }];
    const headers = { "idempotency-key": key };
    const replies = [
      await site.send(`${path}?ttl=keep`, { method: "PUT", body: "blue" }),
      await site.send(path, { method: "PUT", headers, body }),
      await site.send(path, { method: "PUT", headers, body }),
      await site.send(`/keys/${key}/`, { method: "POST", body }),
      await site.send("/v1/txn", { method: "POST", body: { success } }),
    ];
    for (const reply of replies) {
      expect(failureIn(reply)).toEqual({
        status: 404,
        code: "KEY_NOT_FOUND",
        outcome: "not_applied",
      });
      expect(errorIn(reply).error).toContain("to create the key");
    }
    expect(replies[2]?.headers["idempotency-replayed"]).toBe("true");
    expect((await site.send(path)).status).toBe(404);
    expect((await site.send(`${path}-other`)).status).toBe(404);
  });

  test("ttl=keep updates a key that does not expire", async () => {
    await put({ value: "a" });
    expect((await put({ value: "b", ttl: "keep" })).status).toBe(200);
    expect(await bodyOf(site.send(path))).not.toHaveProperty("ttl_ms");
  });

  test("an empty raw body stores an empty value", async () => {
    expect((await putBytes("", "application/octet-stream")).status).toBe(201);
    expect(await bodyOf(site.send(path))).toMatchObject({ value: "", version: 1 });
  });
});

describe("reading", () => {
  test("returns the value with its metadata", async () => {
    await put({ value: "a" });
    const { headers } = await put({ value: "b" });
    const revision = Number(headers["quorate-revision"]);
    const reply = await site.send(path);
    expect(reply.status).toBe(200);
    expect(JSON.parse(reply.text)).toEqual({
      key,
      value: "b",
      encoding: "utf8",
      version: 2,
      create_revision: revision - 1,
      mod_revision: revision,
    });
    expect(reply.headers).toMatchObject({ etag: `"${revision}"`, "quorate-version": "2" });
  });

  test("a missing key is a 404", async () => {
    expect(failureIn(await site.send(path))).toMatchObject({ status: 404, code: "KEY_NOT_FOUND" });
    expect(await site.send(path, { method: "HEAD" })).toMatchObject({ status: 404, text: "" });
  });

  test.each(["?raw", "?raw=true"])(
    "%s returns the bytes, with headers that stop browsers from rendering them",
    async (query) => {
      const bytes = Uint8Array.of(0, 0xff, 0x3c, 0x68);
      await putBytes(bytes, "application/octet-stream");
      const reply = await site.send(path + query);
      expect(reply.bytes).toEqual(bytes);
      expect(reply.headers).toMatchObject({
        "content-type": "application/octet-stream",
        "content-length": "4",
        "x-content-type-options": "nosniff",
        "content-security-policy": "sandbox",
      });
    },
  );

  test("If-None-Match returns 304 for both JSON and raw reads", async () => {
    const { headers } = await put({ value: "a" });
    const etag = headers["etag"] ?? "";
    for (const url of [path, `${path}?raw`]) {
      const reply = await site.send(url, { headers: { "if-none-match": etag } });
      expect(reply).toMatchObject({ status: 304, text: "" });
    }
  });

  test("HEAD returns the headers of GET without a body", async () => {
    await put({ value: "a" });
    const head = await site.send(path, { method: "HEAD" });
    const got = await site.send(path);
    expect(head).toMatchObject({ status: 200, text: "" });
    expect(head.headers["content-length"]).toBe(String(got.text.length));
    expect(head.headers["etag"]).toBe(got.headers["etag"]);
  });

  test("revision=N reads a past version", async () => {
    const { headers } = await put({ value: "a" });
    const revision = Number(headers["quorate-revision"]);
    await put({ value: "b" });
    await site.send(path, { method: "DELETE" });
    const at = (offset: number) => site.send(`${path}?revision=${revision + offset}`);
    expect((await at(-1)).status).toBe(404);
    expect(JSON.parse((await at(0)).text)).toMatchObject({ value: "a", version: 1 });
    expect(JSON.parse((await at(1)).text)).toMatchObject({ value: "b", version: 2 });
    expect((await at(2)).status).toBe(404);
    expect(failureIn(await at(3))).toEqual({
      status: 400,
      code: "REVISION_IN_FUTURE",
      outcome: "not_applied",
    });
  });
});

describe("deleting", () => {
  test("reports the number of deleted keys and the revision", async () => {
    const { headers } = await put({ value: "a" });
    const revision = Number(headers["quorate-revision"]) + 1;
    const gone = await site.send(path, { method: "DELETE" });
    expect(gone.status).toBe(200);
    expect(JSON.parse(gone.text)).toEqual({ deleted: 1, revision });
    const again = await site.send(path, { method: "DELETE" });
    expect(JSON.parse(again.text)).toEqual({ deleted: 0, revision });
    expect((await site.send(path)).status).toBe(404);
  });

  test("prev=true adds the deleted value", async () => {
    await put({ value: "a" });
    const gone = await bodyOf(site.send(`${path}?prev=true`, { method: "DELETE" }));
    expect(gone).toMatchObject({ deleted: 1, prev: { key, value: "a", version: 1 } });
    const again = await bodyOf(site.send(`${path}?prev=true`, { method: "DELETE" }));
    expect(again).toMatchObject({ deleted: 0, prev: null });
  });
});

test("a key that is created again is at version 1 again", async () => {
  await put({ value: "a" });
  await put({ value: "b" });
  await site.send(path, { method: "DELETE" });
  expect(await bodyOf(put({ value: "c" }))).toMatchObject({ version: 1 });
});

test("/keys and /v1/kv share one store", async () => {
  await put({ value: "text" });
  expect((await site.send(`/keys/${key}/`)).text).toBe('{"value":"text"}');
  await site.send(`/keys/${key}`, { method: "POST", body: { value: "other" } });
  expect(await bodyOf(site.send(path))).toMatchObject({ value: "other", version: 2 });
});
