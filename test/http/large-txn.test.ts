/** Transactions of up to 10,000 comparisons, and as many operations in each branch. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { errorIn, failureIn, Site } from "./site.ts";

const MIB = 1024 * 1024;
const LENGTH_MAX = 10_000;
const JSON_TYPE = { "content-type": "application/json" };
let started;

beforeAll(async () => {
  started = await Site.singleNode();
});

afterAll(async () => {
  await started.site.close();
  await started.lab.close();
});

const revision = () => started.node.store.revision;
const listOf = (length, itemAt) => Array.from({ length }, (_, at) => itemAt(at));
const puts = (prefix, length) =>
  listOf(length, (at) => ({ put: { key: prefix + at, value: "v" } }));

function txn(body, { site = started.site, headers = {} } = {}) {
  return site.send("/v1/txn", { method: "POST", body, headers: { ...JSON_TYPE, ...headers } });
}

test("the longest lists fit, even if each item has all its fields and long numbers", async () => {
  const named = (name, at) => ({ key: btoa(`${name}/${at}`), key_encoding: "base64" });
  const most = Number.MAX_SAFE_INTEGER;
  const compare = (at) => ({ ...named("all", at), op: "!=", create_revision: most });
  const put = (at) => {
    return {
      put: { ...named("all", at), value: "", encoding: "utf8", ttl: 86_400.5, prev: false },
    };
  };
  const increment = (at) => ({ increment: { ...named("all", at), by: -most, initial: -most } });
  const before = revision();
  const reply = await txn({
    compare: listOf(LENGTH_MAX, compare),
    success: listOf(LENGTH_MAX, put),
    failure: listOf(LENGTH_MAX, increment),
  });
  const { succeeded, results } = JSON.parse(reply.text);
  expect([succeeded, revision()]).toEqual([true, before + 1]);
  expect(results).toHaveLength(LENGTH_MAX);
  expect(results.at(-1)).toMatchObject({ put: { version: 1, mod_revision: before + 1 } });
});

test("the last of many comparisons selects the branch", async () => {
  const compare = listOf(1_000, (at) => ({ key: `last/${at}`, exists: at === 999 }));
  const failure = listOf(1_000, (at) => ({ get: { key: `last/${at}` } }));
  const before = revision();
  const reply = JSON.parse((await txn({ compare, success: puts("last/", 1_000), failure })).text);
  expect([reply.succeeded, reply.results.length, revision()]).toEqual([false, 1_000, before]);
});

test("a mistake in the last item is named, and nothing is written", async () => {
  const before = revision();
  const success = [...puts("wrong/", 2_000), { put: { key: "wrong/last", valeu: "v" } }];
  expect(errorIn(await txn({ success })).error).toContain('"success.2000.put.valeu"');
  expect(revision()).toBe(before);
});

test("an idempotency key is refused above 128 items, with the remedy", async () => {
  const headers = { "idempotency-key": "release-1" };
  const before = revision();
  const reply = await txn({ success: puts("once/", 129) }, { headers });
  expect(failureIn(reply)).toEqual({ status: 400, code: "INVALID_PARAM", outcome: "not_applied" });
  expect(errorIn(reply).error).toMatch(/more than 128 .* without the key/);
  expect(revision()).toBe(before);
  expect((await txn({ success: puts("once/", 128) }, { headers })).status).toBe(200);
});

test("a prefix quota refuses the whole transaction", async () => {
  const body = { prefix: "quota/", max_keys: 999 };
  await started.site.send("/v1/quotas", { method: "PUT", body });
  const before = revision();
  expect(errorIn(await txn({ success: puts("quota/", 1_000) })).code).toBe("NO_SPACE");
  expect(revision()).toBe(before);
});

test.each([
  ["items", `[${"{},".repeat(450_000)}{}]`, /more than \d+ parts/],
  ["field names", JSON.stringify(listOf(20_000, (at) => ({ [at]: 0 }))), /different field names/],
  ["nested lists", `[${"[[[[[[[[]]]]]]]],".repeat(100_000)}0]`, /outside of strings/],
])("a body with too many %s is refused before it is parsed", async (_name, list, message) => {
  const error = errorIn(await txn(`{"success":${list}}`));
  expect(error).toMatchObject({ code: "INVALID_JSON", error: expect.stringMatching(message) });
});

test("other routes keep their small limits", async () => {
  const body = { keys: listOf(20_000, () => "k") };
  const reply = await started.site.send("/v1/batch/get", { method: "POST", body });
  expect(errorIn(reply).code).toBe("INVALID_JSON");
});

test("the memory for a transaction counts its items, and not only its bytes", async () => {
  const limits = { memoryBytesMax: 16 * MIB, isMemoryFree: (bytes) => bytes < 8 * MIB };
  const { site, lab } = await Site.singleNode({ limits });
  onTestFinished(() => site.close().then(() => lab.close()));
  const many = { success: puts("k", LENGTH_MAX), failure: puts("k", LENGTH_MAX) };
  const one = { success: [{ put: { key: "k", value: "x".repeat(JSON.stringify(many).length) } }] };
  expect((await txn(one, { site })).status).toBe(200);
  const refusal = { status: 503, code: "OVERLOADED", outcome: "not_applied" };
  expect(failureIn(await txn(many, { site }))).toEqual(refusal);
  await expect.poll(() => site.requests.memory.bytes).toBe(0);
});
