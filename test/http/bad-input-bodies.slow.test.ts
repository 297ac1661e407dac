/** Invalid request bodies, for every route that takes a body. */
import { afterAll, beforeAll, describe, test } from "vitest";
import type { Code } from "../../src/http/errors.ts";
import { sampled } from "../support/sized.ts";
import { type Refusal, Refusals } from "./refusals.ts";
import type { RequestOptions } from "./site.ts";

let refusals: Refusals;

beforeAll(async () => {
  refusals = await Refusals.start();
});

afterAll(() => refusals.close());

const MIB = 1024 * 1024;
const KEYS = "/keys/k/";
const KV = "/v1/kv/k";
const json = { "content-type": "application/json" };
const deep = (depth: number) => `${"[".repeat(depth)}${"]".repeat(depth)}`;

/** Each route with a valid body. */
const routes = [
  { method: "PUT", path: KEYS, good: '{"value":"after"}' },
  { method: "POST", path: KEYS, good: '{"value":"after"}' },
  { method: "PUT", path: KV, good: '{"value":"after"}' },
  { method: "POST", path: KV, good: '{"value":"after"}' },
  { method: "POST", path: "/v1/kv/n/increment", good: '{"by":1}' },
  { method: "POST", path: "/v1/txn", good: '{"success":[{"put":{"key":"k","value":"after"}}]}' },
  { method: "POST", path: "/v1/batch/get", good: '{"keys":["k"]}' },
  { method: "POST", path: "/v1/leases", good: '{"ttl":30}' },
  { method: "POST", path: "/v1/locks/l", good: '{"owner":"a","ttl":30}' },
  { method: "PUT", path: "/v1/locks/l", good: '{"token":1,"ttl":30}' },
] as const;

describe.each(routes)("$method $path", ({ method, path, good }) => {
  const refuse = (
    body: string | Uint8Array,
    refusal: Refusal,
    headers: RequestOptions["headers"] = json,
  ) => refusals.expect(path, { method, headers, body }, refusal);

  test.each([
    ["whitespace", "  \n"],
    ["plain text", "value"],
    ["JSON that is cut off", good.slice(0, -1)],
    ["JSON that is cut off within a string", good.slice(0, good.indexOf('"') + 2)],
    ["trailing characters", `${good}}`],
    ["two documents", `${good}${good}`],
    ["single quotes", good.replaceAll('"', "'")],
    ["a comment", `/* */${good}`],
    ["a trailing comma", `${good.slice(0, -1)},}`],
    ["truncated UTF-16", Buffer.from(`\ufeff${good} `, "utf16le").subarray(0, -1)],
    ["an array", `[${good}]`],
    ["a string", '"after"'],
    ["null", "null"],
    ["a number", "7"],
    ["true", "true"],
    ["NaN", "NaN"],
    ["invalid UTF-8", Buffer.from('{"value":"\xff"}', "latin1")],
    ["a surrogate in UTF-8", Buffer.from('{"value":"\xed\xa0\x80"}', "latin1")],
    ["a property nested too deeply", `${good.slice(0, -1)},"x":${deep(16)}}`],
  ])("INVALID_JSON: %s", async (_name, body) => {
    await refuse(body, { code: "INVALID_JSON" });
  });

  const large = [
    ["deep arrays", () => deep(4_000_000)],
    ["unclosed deep arrays", () => "[".repeat(8_000_000)],
    ["deep objects", () => `${'{"a":'.repeat(400_000)}1${"}".repeat(400_000)}`],
    ["millions of elements", () => `${good.slice(0, -1)},"x":[${"1,".repeat(3_000_000)}1]}`],
    ["an unterminated string", () => `${good.slice(0, -1)},"x":"${'\\"'.repeat(3_000_000)}`],
  ] as const;
  const at = routes.findIndex((route) => route.method === method && route.path === path);
  test.each(sampled(large, large.length, at))("INVALID_JSON: %s", async (_name, make) => {
    await refuse(make(), { code: "INVALID_JSON" });
  });

  test.each([
    ["an unknown property", '"vresion":1'],
    ["a __proto__ property", '"__proto__":{"value":"x"}'],
    ["a constructor property", '"constructor":{"prototype":{"x":1}}'],
    ["an empty property name", '"":1'],
    ["a property in the wrong letter case", '"TTL":30'],
    ["a deep property", `"x":${deep(15)}`],
    ["a very long property name", `"${"x".repeat(100_000)}":1`],
  ])("INVALID_PARAM: %s", async (_name, property) => {
    await refuse(`${good.slice(0, -1)},${property}}`, { code: "INVALID_PARAM" });
  });

  test.each([
    "application/x-www-form-urlencoded",
    "multipart/form-data; boundary=x",
    "text/html",
    "application/jsonp",
    "application/json; charset=utf-32",
    "application/json\tcharset=utf-8",
    "json",
    "application/",
    "*/*",
  ])("UNSUPPORTED_MEDIA_TYPE: %s", async (type) => {
    await refuse(good, { code: "UNSUPPORTED_MEDIA_TYPE" }, { "content-type": type });
  });

  test("UNSUPPORTED_MEDIA_TYPE: a compressed body", async () => {
    const headers = { ...json, "content-encoding": "gzip" };
    await refuse(good, { code: "UNSUPPORTED_MEDIA_TYPE" }, headers);
  });

  test("VALUE_TOO_LARGE: more than 8 MiB", async () => {
    await refuse(`${good}${" ".repeat(8 * MIB)}`, { code: "VALUE_TOO_LARGE" });
  });
});

const needsBody = routes.filter(({ path }) => !path.endsWith("/increment"));

test.each(needsBody)("INVALID_JSON: $method $path without a body", async ({ method, path }) => {
  const options = { method, headers: json, body: "" };
  await refusals.expect(path, options, { code: "INVALID_JSON" });
});

/** Invalid fields for both `/keys` and `/v1/kv`. */
const fields: readonly [string, Code][] = [
  [`{"value":${deep(15)}}`, "INVALID_VALUE"],
  ["{}", "INVALID_VALUE"],
  ['{"value":null}', "INVALID_VALUE"],
  ['{"value":7}', "INVALID_VALUE"],
  ['{"value":true}', "INVALID_VALUE"],
  ['{"value":["after"]}', "INVALID_VALUE"],
  ['{"value":{"value":"after"}}', "INVALID_VALUE"],
  ['{"Value":"after"}', "INVALID_PARAM"],
  ['{"value":"\\ud83d"}', "INVALID_VALUE"],
  ['{"value":"\\ude00x"}', "INVALID_VALUE"],
  ['{"__proto__":{"value":"after"}}', "INVALID_PARAM"],
  ...['""', "-1", "0", "0.05", "1e400", "true", "null", "[30]", '"soon"', '"1e3"', '"KEEP"'].map(
    (ttl): [string, Code] => [`{"value":"after","ttl":${ttl}}`, "INVALID_PARAM"],
  ),
  ...['"1"', "-1", "0", "1.5", "1e300", "9007199254740992", "null", "[1]"].map(
    (lease): [string, Code] => [`{"value":"after","lease":${lease}}`, "INVALID_PARAM"],
  ),
  ...['"1"', "-1", "1.5", "1e300", "9007199254740992", "null", "true", "{}"].map(
    (version): [string, Code] => [`{"value":"after","version":${version}}`, "INVALID_PARAM"],
  ),
  ['{"value":"after","ttl":30,"lease":1}', "INVALID_PARAM"],
];

describe.each([KEYS, KV])("the fields of PUT %s", (path) => {
  test.each(fields)("%.60s is refused with %s", async (body, code) => {
    await refusals.expect(path, { method: "PUT", headers: json, body }, { code });
  });

  test.each([
    ["one byte too many", "x".repeat(MIB + 1)],
    ["multi-byte characters over the byte limit", "€".repeat(MIB / 2)],
  ])("VALUE_TOO_LARGE: %s", async (_name, value) => {
    await refusals.expect(path, { method: "PUT", body: { value } }, { code: "VALUE_TOO_LARGE" });
  });

  test("LEASE_NOT_FOUND: an unknown lease", async () => {
    const body = { value: "after", lease: 987_654 };
    await refusals.expect(path, { method: "PUT", body }, { code: "LEASE_NOT_FOUND" });
  });

  test("DELETE takes no body", async () => {
    const body = { version: 1 };
    await refusals.expect(path, { method: "DELETE", body }, { code: "INVALID_PARAM" });
  });
});

describe("raw and base64 values", () => {
  test.each(["text/plain", "application/octet-stream"])(
    "/keys rejects the content type %s",
    async (type) => {
      const options = { method: "PUT", headers: { "content-type": type }, body: "after" } as const;
      await refusals.expect(KEYS, options, { code: "UNSUPPORTED_MEDIA_TYPE" });
    },
  );

  test("VALUE_TOO_LARGE: one byte over the limit", async () => {
    const headers = { "content-type": "application/octet-stream" };
    const options = { method: "PUT", headers, body: new Uint8Array(MIB + 1) } as const;
    await refusals.expect(KV, options, { code: "VALUE_TOO_LARGE" });
  });

  test.each(["dGV4dA", "dGV4dA=", "dGV4dA===", "dGV4dB==", "dGV4 dA==", "_-8=", 7, null])(
    "invalid base64 is rejected: %j",
    async (value) => {
      const options = { method: "PUT", body: { value, encoding: "base64" } } as const;
      await refusals.expect(KV, options, { code: "INVALID_VALUE" });
    },
  );

  test.each(["hex", "", "UTF8", null, 64])(
    "an unknown encoding is rejected: %j",
    async (encoding) => {
      const options = { method: "PUT", body: { value: "00", encoding } } as const;
      await refusals.expect(KV, options, { code: "INVALID_VALUE" });
    },
  );

  test("/keys rejects the encoding field", async () => {
    const options = { method: "PUT", body: { value: "after", encoding: "utf8" } } as const;
    await refusals.expect(KEYS, options, { code: "INVALID_PARAM" });
  });
});
