/** Multi-key behavior that needs a store of its own. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { type RequestOptions, Site } from "./site.ts";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

type Json = Readonly<Record<string, unknown>>;

async function json(url: string, options: RequestOptions = {}): Promise<Json> {
  return JSON.parse((await site.send(url, options)).text) as Json;
}

async function putMany(count: number): Promise<void> {
  for (let begin = 0; begin < count; begin += 128) {
    const length = Math.min(128, count - begin);
    const success = Array.from({ length }, (_, at) => ({
      put: { key: `many/${String(begin + at).padStart(5, "0")}`, value: "v" },
    }));
    const { status } = await site.send("/v1/txn", { method: "POST", body: { success } });
    expect(status).toBe(200);
  }
}

test("a page has 100 keys by default, and at most 1000", async () => {
  await putMany(1_001);
  const usual = await json("/v1/kv?prefix=many/&keys_only");
  expect(usual["items"]).toHaveLength(100);
  expect(usual["cursor"]).toBeTypeOf("string");
  expect((await json("/v1/kv?prefix=many/&keys_only&limit=1000"))["items"]).toHaveLength(1_000);
  expect((await site.send("/v1/kv?limit=1001")).status).toBe(400);
});

test("concurrent increments are never lost", async () => {
  const url = "/v1/kv/counter/increment";
  const before = Number((await json("/v1/status"))["revision"]);
  const all = await Promise.all(
    Array.from({ length: 50 }, () => json(url, { method: "POST", body: { by: 2, initial: 100 } })),
  );
  const values = all.map(({ value }) => Number(value)).toSorted((a, b) => a - b);
  expect(values).toEqual(Array.from({ length: 50 }, (_, at) => 102 + 2 * at));
  expect((await json("/v1/status"))["revision"]).toBe(before + 50);
});

test("a transaction uses one revision for all its operations", async () => {
  const success = [
    { put: { key: "one/a", value: "1" } },
    { put: { key: "one/b", value: "2" } },
    { increment: { key: "one/c" } },
    { delete_prefix: { prefix: "many/0000" } },
  ];
  const before = Number((await json("/v1/status"))["revision"]);
  const { revision } = await json("/v1/txn", { method: "POST", body: { success } });
  expect(revision).toBe(before + 1);
  const { items } = (await json("/v1/kv?prefix=one/")) as { items: Json[] };
  expect(items.map((item) => item["mod_revision"])).toEqual([revision, revision, revision]);
});

test("DELETE /v1/kv?all=true deletes all keys in one revision", async () => {
  const { count } = await json("/v1/kv?count_only");
  const before = Number((await json("/v1/status"))["revision"]);
  expect(count).toBeGreaterThan(100);
  const gone = await json("/v1/kv?all=true", { method: "DELETE" });
  expect(gone).toEqual({ deleted: count, revision: before + 1 });
  expect(await json("/v1/kv")).toMatchObject({ items: [], count: 0 });
});

test("key_encoding also applies to the prefix of a transaction's get", async () => {
  await site.send("/v1/kv/encoded/a", { method: "PUT", body: { value: "v" } });
  const get = { prefix: btoa("encoded/"), key_encoding: "base64", count_only: true };
  const { results } = await json("/v1/txn", { method: "POST", body: { success: [{ get }] } });
  expect(results).toMatchObject([{ get: { count: 1 } }]);
});
