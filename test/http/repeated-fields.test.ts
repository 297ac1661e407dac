/** A JSON body must not repeat a field, because the parser would keep only the last value. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { NodeInfo } from "../../src/http/routes/status.ts";
import { routesOf } from "../../src/http/server.ts";
import { Gate } from "../../src/service/gate.ts";
import type { Lab } from "../service/lab.ts";
import { errorIn, type Reply, type RequestOptions, Site } from "./site.ts";

const WRITE = '"success":[{"put":{"key":"k","value":"lost"}}]';

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function send(url: string, body: string | Buffer, method = "POST"): Promise<Reply> {
  const headers = { "content-type": "application/json" };
  return site.send(url, { method: method as RequestOptions["method"], headers, body });
}

function expectRepeated(reply: Reply, name: string): void {
  expect(errorIn(reply)).toMatchObject({
    code: "INVALID_JSON",
    error: expect.stringContaining(`"${name}" twice`),
  });
}

const { serviceRoutes } = routesOf(new Gate(), {} as NodeInfo);

test.each(serviceRoutes.filter(({ body }) => body !== undefined))(
  "$id refuses a repeated field",
  async ({ methods: [method], example: { url, body = {} } }) => {
    const [name = ""] = Object.keys(body);
    const text = JSON.stringify(body).replace("{", `{"${name}":null,`);
    expectRepeated(await send(url, text, method.toUpperCase()), name);
  },
);

test.each([
  ["compare", `{"compare":[{"key":"k","exists":true}],"compare":[],${WRITE}}`],
  ["compare", `{"compare":[{"key":"k","exists":true}],"c\\u006fmpare"\n:[],${WRITE}}`],
  ["compare", `{"compare":[],"compare":[],${WRITE}}`],
  ["compare.exists", `{"compare":[{"key":"k","exists":true,"exists":false}],${WRITE}}`],
  ["success.put.ttl", '{"success":[{"put":{"key":"k","ttl":5,"value":"a:\\\\","ttl":600}}]}'],
  ["__proto__", `{"__proto__":1,"__proto__":2,${WRITE}}`],
])("the field %s is refused in %s, in every encoding", async (name, text) => {
  const utf16 = () => Buffer.from(`\ufeff${text}`, "utf16le");
  for (const body of [text, utf16(), utf16().swap16()]) {
    expectRepeated(await send("/v1/txn", body), name);
  }
  expect((await site.send("/v1/kv/k")).status).toBe(404);
});

test("a name may recur in other objects, and inside of strings", async () => {
  const value = '{"a":1,"a":2} \\":';
  const success = [{ put: { key: "value", value } }, { put: { key: "key:", value } }];
  expect((await send("/v1/txn", JSON.stringify({ success }))).status).toBe(200);
  expect((await site.send("/v1/kv/value?raw")).text).toBe(value);
});

test("a raw value may repeat a field", async () => {
  const body = '{"a":1,"a":2}';
  await site.send("/v1/kv/raw", { method: "PUT", body });
  expect((await site.send("/v1/kv/raw?raw")).text).toBe(body);
});
