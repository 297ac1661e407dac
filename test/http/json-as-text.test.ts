/** The JSON of a put that lacks its content type is refused. Every other raw body is stored. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { errorIn, type Reply, type RequestOptions, Site } from "./site.ts";

const PATH = "/v1/kv/owner";
const PUT = '{"value":"web-2","version":0}';
const MANY_ITEMS = `[${"1,".repeat(200_000)}1]`;

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

const PUTS: readonly (readonly [string, string | Buffer])[] = [
  ["a condition", PUT],
  ["only a value", '{"value":"web-2"}'],
  ["all fields", '{"ttl":5,"lease":7,"encoding":"base64","version":0,"value":"YQ=="}'],
  ["white space", `${" \r\n\t".repeat(1_000)}{\n  "value" : "a",\n  "ttl" : 5\n}\n`],
  ["escapes", '{"v\\u0061lue":"\\"other\\":1,\\\\","version":0}'],
  ["a repeated field", '{"value":"a","version":0,"version":1}'],
  ["an object as its value", '{"value":{"other":[1,{"more":2}]},"version":0}'],
  ["a large value", JSON.stringify({ value: "x".repeat(1_000_000), version: 0 })],
  ["more items than a request may have", `{"value":${MANY_ITEMS},"version":0}`],
  ["a byte order mark", `\ufeff${PUT}`],
  ["UTF-16LE", Buffer.from(`\ufeff${PUT}`, "utf16le")],
  ["UTF-16BE", Buffer.from(`\ufeff${PUT}`, "utf16le").swap16()],
  ["Latin-1", Buffer.from('{"value":"grün","version":0}', "latin1")],
];

const OTHERS: readonly (readonly [string, string | Buffer])[] = [
  ["another field first", '{"unit":"ms","value":5}'],
  ["another field last", `{"value":${MANY_ITEMS},"unit":"ms"}`],
  ["a field that every object inherits", '{"value":5,"constructor":1}'],
  ["no value", '{"version":3}'],
  ["only a nested value", '{"ttl":{"value":3}}'],
  ["an empty object", "{}"],
  ["an array", `[${PUT}]`],
  ["two lines of JSON", `${PUT}\n${PUT}\n`],
  ["two large lines of JSON", `{"value":${MANY_ITEMS}}\n${PUT}\n`],
  ["text before the object", `put ${PUT}`],
  ["text after the object", `${PUT};`],
  ["an incomplete object", '{"value":"a'],
  ["a template", '{"value":{{ color }}}'],
  ["an invalid escape", '{"\\x":1}'],
  ["invalid UTF-16", Buffer.from('{\0"\0v', "latin1")],
  ["only zeros", Buffer.alloc(100_000)],
];

async function stored(): Promise<Buffer> {
  return Buffer.from((await site.send(`${PATH}?raw`)).bytes);
}

function putBytes(body: string | Buffer): Promise<Reply> {
  const headers = { "content-type": "application/octet-stream" };
  return site.send(PATH, { method: "PUT", headers, body });
}

describe.each<[string, RequestOptions]>([
  ["a PUT without a type", { method: "PUT" }],
  ["a PUT of text", { method: "PUT", headers: { "content-type": "text/plain" } }],
  ["a POST by fetch", { method: "POST", headers: { "content-type": "Text/Plain;charset=UTF-8" } }],
])("%s", (_name, options) => {
  test.each(PUTS)("is refused if it is the JSON of a put with %s", async (_what, body) => {
    await putBytes("web-1");
    const reply = await site.sendOverTcp(PATH, { ...options, body });
    expect(reply.status).toBe(415);
    expect(errorIn(reply).error).toMatch(/application\/json.*application\/octet-stream/);
    expect((await stored()).toString()).toBe("web-1");
  });

  test.each(OTHERS)("is stored unchanged if it has %s", async (_what, body) => {
    await putBytes("web-1");
    expect((await site.sendOverTcp(PATH, { ...options, body })).status).toBe(200);
    expect((await stored()).equals(Buffer.from(body))).toBe(true);
  });
});

test.each(PUTS)(
  "application/octet-stream stores the JSON of a put with %s",
  async (_what, body) => {
    await putBytes(body);
    expect((await stored()).equals(Buffer.from(body))).toBe(true);
  },
);

test("a POST without a type is read as JSON", async () => {
  await putBytes("web-1");
  const reply = await site.sendOverTcp(PATH, { method: "POST", body: PUT });
  expect(errorIn(reply).code).toBe("VERSION_MISMATCH");
});
