/** Every method of the client, against three real nodes. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { type Entry, QuorateClient } from "../../src/client/index.ts";
import { eventually } from "../support/until.ts";
import { clusterAndClient, deadUrls, failureOf, urlsOf } from "./fixtures.ts";

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;
let client: QuorateClient;
let count = 0;
let key: string;

beforeAll(async () => {
  fixture = await clusterAndClient();
  ({ client } = fixture);
});

beforeEach(() => {
  key = `k${++count}/a`;
});

afterAll(() => fixture.end());

async function all(entries: AsyncIterable<Entry>): Promise<string[]> {
  const keys: string[] = [];
  for await (const entry of entries) keys.push(entry.key);
  return keys;
}

describe("single keys", () => {
  test("put reports whether it created the key, and get returns the entry or null", async () => {
    expect(await client.get(key)).toBeNull();
    const created = await client.put(key, "1");
    expect(created).toMatchObject({ created: true, version: 1 });
    expect(created.modRevision).toBe(created.revision);
    expect(created).not.toHaveProperty("previous");
    const again = await client.put(key, "2", { previous: true });
    const { createRevision } = created;
    expect(again).toMatchObject({ created: false, version: 2, createRevision });
    expect(again.previous).toMatchObject({ key, value: "1", version: 1 });
    const { revision: modRevision } = again;
    const found = await client.get(key);
    expect(found).toMatchObject({ key, value: "2", version: 2, createRevision, modRevision });
    expect(await client.get(key, { revision: created.revision })).toMatchObject({ value: "1" });
    const other = await client.put(`${key}2`, "", { previous: true });
    expect(other.previous).toBeNull();
  });

  test("text and binary values round-trip exactly", async () => {
    const bytes = new Uint8Array([0, 255, 13, 10]);
    await client.put(key, bytes);
    expect([...((await client.get(key))?.bytes ?? [])]).toEqual([...bytes]);
    await client.put(key, "ä\0\r\n");
    expect((await client.get(key))?.value).toBe("ä\0\r\n");
    await client.put(key, "");
    expect(await client.get(key)).toMatchObject({ value: "" });
  });

  test("putJson and getJson round-trip a value, and reject invalid JSON", async () => {
    const value = { workers: 4, names: ["ä"] };
    expect(await client.getJson(key)).toBeNull();
    await client.putJson(key, value, { ifVersion: 0 });
    expect(await client.getJson<typeof value>(key)).toEqual(value);
    expect((await client.get(key))?.value).toBe(JSON.stringify(value));
    await expect(client.putJson(key, undefined)).rejects.toThrow(TypeError);
    await client.put(key, "{");
    expect(await failureOf(client.getJson(key))).toMatchObject({ code: "NOT_JSON" });
  });

  test("getJson and updateJson read a value that has a byte order mark", async () => {
    await client.put(key, '\ufeff{"retries": 3}\r\n');
    expect(await client.getJson(key)).toEqual({ retries: 3 });
    const { value } = await client.updateJson(key, (old) => ({ ...old, debug: true }));
    expect(value).toEqual({ retries: 3, debug: true });
  });

  test.each(["..", "a//b/", "%2F", "x/increment", "__proto__", "ä ?#&+", "\n"])(
    "the key %o can be written, read and deleted",
    async (name) => {
      await client.put(name, "v");
      expect(await client.get(name)).toMatchObject({ key: name, value: "v" });
      expect(await client.delete(name)).toMatchObject({ deleted: 1 });
    },
  );

  test("a failed condition changes nothing, and reports the current version", async () => {
    const { revision } = await client.put(key, "1", { ifVersion: 0 });
    const taken = await failureOf(client.put(key, "2", { ifVersion: 0 }));
    expect(taken).toMatchObject({ code: "VERSION_MISMATCH", outcome: "not_applied", status: 409 });
    expect(taken.details).toMatchObject({ version: 1, mod_revision: revision });
    const stale = await failureOf(client.put(key, "2", { ifRevision: revision - 1 }));
    expect(stale).toMatchObject({ code: "PRECONDITION_FAILED", outcome: "not_applied" });
    const kept = await failureOf(client.delete(key, { ifVersion: 7 }));
    expect(kept.code).toBe("VERSION_MISMATCH");
    expect(await client.get(key)).toMatchObject({ value: "1", version: 1 });
    await client.put(key, "2", { ifRevision: revision, ifVersion: 1 });
    expect(await client.delete(key, { ifVersion: 2 })).toMatchObject({ deleted: 1 });
    expect(await client.delete(key)).toMatchObject({ deleted: 0 });
  });

  test("a condition on revision 0 holds only while the key is missing", async () => {
    const missing = { ifRevision: 0 };
    expect(await client.delete(key, missing)).toMatchObject({ deleted: 0 });
    expect(await client.put(key, "1", missing)).toMatchObject({ created: true });
    const refusal = { code: "PRECONDITION_FAILED", outcome: "not_applied" };
    expect(await failureOf(client.put(key, "2", missing))).toMatchObject(refusal);
    expect(await failureOf(client.delete(key, missing))).toMatchObject(refusal);
    expect(await client.get(key)).toMatchObject({ value: "1" });
  });

  test("a TTL is reported by get, kept by keepTtl, and cleared by a plain put", async () => {
    await client.put(key, "1", { ttlMs: 60_000 });
    const { ttlMs = 0 } = (await client.get(key)) ?? {};
    expect(ttlMs).toBeGreaterThan(50_000);
    expect(ttlMs).toBeLessThanOrEqual(60_000);
    await client.put(key, "2", { keepTtl: true });
    expect(await client.get(key)).toHaveProperty("ttlMs");
    await client.put(key, "3");
    expect(await client.get(key)).not.toHaveProperty("ttlMs");
  });

  test("increment adds to a counter, and rejects a non-numeric value", async () => {
    expect(await client.increment(key)).toMatchObject({ value: 1, version: 1 });
    expect(await client.increment(key, -5)).toMatchObject({ value: -4, version: 2 });
    const other = await client.increment(`${key}2`, 2, { initial: 40 });
    expect(other).toMatchObject({ value: 42 });
    await client.put(key, "x");
    expect(await failureOf(client.increment(key))).toMatchObject({ code: "NOT_A_NUMBER" });
  });

  test("a read honors minRevision, and rejects one that is far in the future", async () => {
    const { revision } = await client.put(key, "1");
    const stale = { consistency: "stale", minRevision: revision } as const;
    expect(await client.get(key, stale)).toMatchObject({ value: "1" });
    const error = await failureOf(client.get(key, { minRevision: revision + 1_000_000 }));
    expect(error).toMatchObject({ code: "REVISION_IN_FUTURE", outcome: "not_applied" });
  });
});

describe("many keys", () => {
  let prefix: string;
  beforeEach(async () => {
    prefix = `many${count}/`;
    for (const name of ["a", "b/1", "b/2", "c"]) await client.put(prefix + name, name);
  });

  test("list paginates at one revision, and supports reverse order", async () => {
    const first = await client.list({ prefix, limit: 3 });
    expect(first.items.map(({ value }) => value)).toEqual(["a", "b/1", "b/2"]);
    await client.put(`${prefix}d`, "later");
    const cursor = first.cursor ?? undefined;
    const second = await client.list({ prefix, limit: 3, cursor });
    expect(second.items.map(({ value }) => value)).toEqual(["c"]);
    expect(second).toMatchObject({ cursor: null, revision: first.revision });
    const last = await client.list({ prefix, limit: 1, reverse: true });
    expect(last.items[0]?.value).toBe("later");
  });

  test("list supports delimiter, start and end, keysOnly and since", async () => {
    const grouped = await client.list({ prefix, delimiter: "/" });
    expect(grouped.prefixes).toEqual([`${prefix}b/`]);
    expect(grouped.items).toHaveLength(2);
    const range = { start: `${prefix}b`, end: `${prefix}c` };
    const { items } = await client.list({ ...range, keysOnly: true });
    expect(items).toMatchObject([
      { key: `${prefix}b/1`, value: "" },
      { key: `${prefix}b/2`, value: "" },
    ]);
    const { revision } = await client.put(`${prefix}a`, "new");
    const since = await client.list({ prefix, since: revision - 1 });
    expect(since.items).toMatchObject([{ value: "new" }]);
  });

  test("count and listAll cover all keys with a prefix", async () => {
    expect(await client.count({ prefix })).toBe(4);
    const names = ["a", "b/1", "b/2", "c"].map((name) => prefix + name);
    expect(await all(client.listAll({ prefix }))).toEqual(names);
    expect(await all(client.listAll({ prefix, reverse: true }))).toEqual(names.toReversed());
  });

  test("getMany returns entries in request order, with null for missing keys", async () => {
    const found = await client.getMany([`${prefix}c`, "nobody", `${prefix}a`]);
    expect(found.map((entry) => entry?.value)).toEqual(["c", undefined, "a"]);
    expect(found[1]).toBeNull();
  });

  test("deletePrefix and deleteAll delete the matching keys", async () => {
    expect(await client.deletePrefix(`${prefix}b/`)).toMatchObject({ deleted: 2 });
    expect(await client.count({ prefix })).toBe(2);
    const { deleted } = await client.deleteAll();
    expect(deleted).toBeGreaterThanOrEqual(2);
    expect(await client.count()).toBe(0);
  });

  test("listAll reads all pages at one revision despite concurrent writes", async () => {
    const puts = Array.from({ length: 1_100 }, (_, at) => ({
      put: { key: `${prefix}x/${String(at).padStart(4, "0")}`, value: "v" },
    }));
    for (let at = 0; at < puts.length; at += 100) {
      await client.txn({ success: puts.slice(at, at + 100) });
    }
    const entries = client.listAll({ prefix: `${prefix}x/` });
    expect((await entries.next()).value).toMatchObject({ key: `${prefix}x/0000` });
    await client.deletePrefix(`${prefix}x/`);
    expect(await all(entries)).toHaveLength(1_099);
  });
});

test("txn runs the branch that its comparisons select, and returns each result", async () => {
  await client.put(key, "1");
  await client.put(`${key}3`, "old");
  const result = await client.txn({
    compare: [
      { key, value: "1" },
      { key, version: 0, op: ">" },
      { key: `${key}2`, exists: false },
    ],
    success: [
      { put: { key, value: new Uint8Array([255]), previous: true, ttlMs: 60_000 } },
      { increment: { key: `${key}2`, by: 3 } },
      { get: { prefix: key, limit: 1 } },
      { delete: { key: `${key}3`, previous: true } },
      { deletePrefix: { prefix: "nobody/" } },
    ],
  });
  expect(result).toMatchObject({
    succeeded: true,
    results: [
      { put: { version: 2, previous: { value: "1" }, modRevision: result.revision } },
      { increment: { value: 3, version: 1 } },
      { get: { items: [{ key }], count: 3, more: true } },
      { delete: { deleted: 1, previous: [{ value: "old" }] } },
      { delete: { deleted: 0, previous: [] } },
    ],
  });
  const other = await client.txn({
    compare: [{ key, modRevision: 1 }],
    success: [{ delete: { key } }],
    failure: [{ get: { key } }],
  });
  expect(other).toMatchObject({ succeeded: false, results: [{ get: { count: 1 } }] });
});

test("status returns the status of every endpoint", async () => {
  const [first = ""] = urlsOf(fixture.cluster);
  // Each node reports its own view, which differs during an election.
  await eventually(async () => {
    const statuses = await client.status();
    expect(statuses.map(({ status }) => status?.name)).toEqual(["n1", "n2", "n3"]);
    expect(statuses.filter(({ status }) => status?.role === "leader")).toHaveLength(1);
    for (const { status } of statuses) {
      expect(status?.digest.chain).toMatch(/^[0-9a-f]{16}$/);
      expect(status?.digest.commands).toBeGreaterThan(0);
    }
    const one = await client.statusOf(first);
    expect(one).toMatchObject({ clientUrl: first, inDoubt: false, ready: true });
    const { p50, p99, max } = one.loopDelayMs;
    expect(p50).toBeLessThanOrEqual(p99);
    expect(p99).toBeLessThanOrEqual(max);
  });
});

test("invalid arguments cause a TypeError without a reachable node", async () => {
  expect(() => new QuorateClient({ endpoints: [] })).toThrow(TypeError);
  expect(() => new QuorateClient({ endpoints: ["4001"] })).toThrow(TypeError);
  const endpoints = await deadUrls(1);
  expect(() => new QuorateClient({ endpoints, timeoutMs: 0 })).toThrow(TypeError);
  const client = new QuorateClient({ endpoints });
  const wrong: readonly (() => unknown)[] = [
    () => client.get(""),
    () => client.get("\ud800"),
    () => client.get(key, { revision: -1 }),
    () => client.put(key, "\udc00"),
    () => client.put(key, 1 as unknown as string),
    () => client.put(key, "v", { ifRevision: -1 }),
    () => client.put(key, "v", { ttlMs: 1_000, lease: 1 }),
    () => client.put(key, "v", { ttlMs: Number.NaN }),
    () => client.put(key, "v", { timeoutMs: 300_001 }),
    () => client.increment(key, 0.5),
    () => client.deletePrefix(""),
    () => client.list({ prefix: "a", start: "b" }),
    () => client.list({ limit: 0 }),
    () => client.leases.grant(Number.POSITIVE_INFINITY),
    () => client.lock(""),
  ];
  for (const use of wrong) await expect(use()).rejects.toThrow(TypeError);
  expect(() => client.watch({})).toThrow(TypeError);
  expect(() => client.watch({ key, prefix: "" })).toThrow(TypeError);
  expect(() => client.watch({ key, initial: true, since: 1 })).toThrow(TypeError);
  expect(() => client.watch({ key, events: [] })).toThrow(TypeError);
  await client.close();
});

test("a call rejects with its signal's reason on abort, and with CLOSED on close", async () => {
  const reason = new Error("enough");
  await expect(client.get(key, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  // A server that accepts connections and never responds.
  const silent = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void silent.close());
  await once(silent, "listening");
  const { port } = silent.address() as AddressInfo;
  const other = new QuorateClient({ endpoints: [`http://127.0.0.1:${port}`] });
  const stop = new AbortController();
  const waiting = other.get(key, { signal: stop.signal });
  await once(silent, "connection");
  stop.abort(reason);
  await expect(waiting).rejects.toBe(reason);
  const pending = failureOf(other.get(key));
  await once(silent, "connection");
  await other.close();
  expect(await pending).toMatchObject({ code: "CLOSED", outcome: "not_applied" });
  expect(await failureOf(other.put(key, "v"))).toMatchObject({ outcome: "not_applied" });
});

test("a transaction decodes keys and values that are given in base64", async () => {
  const encoded = { key: btoa(key), keyEncoding: "base64" } as const;
  const value = { value: btoa("plain"), encoding: "base64" } as const;
  await client.txn({ success: [{ put: { ...encoded, ...value } }] });
  expect(await client.get(key)).toMatchObject({ value: "plain" });
  await client.txn({ compare: [{ ...encoded, ...value }], success: [{ delete: encoded }] });
  expect(await client.get(key)).toBeNull();
});

test("a loop can start with a null cursor", async () => {
  await client.txn({ success: ["1", "2"].map((end) => ({ put: { key: key + end, value: "" } })) });
  const first = await client.list({ prefix: key, limit: 1, cursor: null });
  const second = await client.list({ prefix: key, limit: 1, cursor: first.cursor });
  expect([first.items[0].key, second.items[0].key]).toEqual([`${key}1`, `${key}2`]);
});
