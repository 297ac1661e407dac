/** TTLs and leases. */
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { failureIn, type RequestOptions, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let site: Site;
let lab: Lab;
let count = 0;
let name: string;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

beforeEach(() => {
  name = `l${++count}`;
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

type Json = Readonly<Record<string, unknown>>;

async function json(url: string, options: RequestOptions = {}): Promise<Json> {
  return JSON.parse((await site.send(url, options)).text) as Json;
}

function post(url: string, body: Json): Promise<Json> {
  return json(url, { method: "POST", body });
}

interface KeyPage {
  readonly keys: readonly unknown[];
  readonly bytes: number;
}

/** All pages of the keys of a lease. */
async function keyPages(url: string): Promise<readonly KeyPage[]> {
  const pages: KeyPage[] = [];
  for (let next = ""; pages.length < 100; ) {
    const { text } = await site.send(`${url}${next}`);
    const { keys, cursor } = JSON.parse(text) as { keys: unknown[]; cursor: string | null };
    pages.push({ keys, bytes: text.length });
    if (cursor === null) break;
    next = `&cursor=${cursor}`;
  }
  return pages;
}

async function isThere(key: string): Promise<boolean> {
  return (await site.send(`/v1/kv/${key}`)).status === 200;
}

describe("a TTL", () => {
  test("is reported, and deletes the key when it expires", async () => {
    await json(`/v1/kv/${name}`, { method: "PUT", body: { value: "v", ttl: 300 } });
    const reply = await site.send(`/v1/kv/${name}`);
    expect(Number(reply.headers["quorate-ttl-ms"])).toBeGreaterThan(0);
    expect((JSON.parse(reply.text) as Json)["ttl_ms"]).toBeLessThanOrEqual(300_000);
    const since = performance.now();
    await json(`/v1/kv/${name}`, { method: "PUT", body: { value: "v", ttl: 0.3 } });
    await eventually(async () => expect(await isThere(name)).toBe(false));
    expect(performance.now() - since).toBeGreaterThan(300);
  });

  test("is reported in lists and batch reads", async () => {
    const lease = await post("/v1/leases", { ttl: 30 });
    await json(`/v1/kv/${name}/a?lease=${String(lease["id"])}`, {
      method: "PUT",
      body: { value: "v" },
    });
    await json(`/v1/kv/${name}/b`, { method: "PUT", body: { value: "v", ttl: 30 } });
    await json(`/v1/kv/${name}/c`, { method: "PUT", body: { value: "v" } });
    const ttl = expect.any(Number) as number;
    const keys = ["a", "b", "c"].map((key) => `${name}/${key}`);
    const listed = await json(`/v1/kv?prefix=${name}/&keys_only`);
    const batch = await post("/v1/batch/get", { keys });
    for (const { items } of [listed, batch] as unknown as { items: Json[] }[]) {
      expect(items[0]).toMatchObject({ lease: lease["id"], ttl_ms: ttl });
      expect(items[1]).toMatchObject({ lease: ttl, ttl_ms: ttl });
      expect(items[2]).not.toHaveProperty("ttl_ms");
    }
  });

  test("is cleared by a plain put, and kept by ttl=keep", async () => {
    const put = (body: Json) => json(`/v1/kv/${name}`, { method: "PUT", body });
    await put({ value: "1", ttl: 100 });
    expect(await put({ value: "2", ttl: "keep" })).toHaveProperty("ttl_ms");
    expect(await json(`/v1/kv/${name}`)).toMatchObject({ value: "2", version: 2 });
    expect(await put({ value: "3" })).not.toHaveProperty("ttl_ms");
  });
});

describe("the lease of a key with a ttl", () => {
  test("never collides with a client-chosen id, and can be read and renewed", async () => {
    const other = await Site.singleNode();
    const ask = async (url: string, options: RequestOptions = {}) => {
      const { status, text } = await other.site.send(url, options);
      return { status, body: JSON.parse(text) as Json };
    };
    const put = { method: "PUT", body: { value: "v", ttl: 30 } } as const;
    const { body: key } = await ask("/v1/kv/k", put);
    const url = `/v1/leases/${String(key["lease"])}`;
    const id = 1;
    const granted = await ask("/v1/leases", { method: "POST", body: { id, ttl: 60 } });
    expect(granted).toMatchObject({ status: 201, body: { id } });
    expect(await ask("/v1/leases/1?keys")).toMatchObject({ status: 200, body: { keys: [] } });
    expect(await ask(`${url}?keys`)).toMatchObject({ status: 200, body: { keys: ["k"] } });
    expect(await ask(url, { method: "PUT" })).toMatchObject({ status: 200 });
    const next = Number(key["lease"]) + 1;
    const taken = { method: "POST", body: { id: next, ttl: 60 } } as const;
    expect(await ask("/v1/leases", taken)).toMatchObject({ status: 201 });
    expect((await ask("/v1/kv/later", put)).body["lease"]).toBeGreaterThan(next);
    const second = { method: "PUT", body: { value: "v", lease: key["lease"] } } as const;
    expect(await ask("/v1/kv/second", second)).toMatchObject({ status: 404 });
    expect(await ask(url, { method: "DELETE" })).toMatchObject({ body: { deleted: 1 } });
    expect(await ask("/v1/kv/k")).toMatchObject({ status: 404 });
    await other.site.close();
    await other.lab.close();
  });
});

describe("leases", () => {
  test("are listed in pages, with the leases of TTL keys last", async () => {
    await json(`/v1/kv/${name}`, { method: "PUT", body: { value: "v", ttl: 30 } });
    const chosen = [9_000_001, 9_000_002, 9_000_003];
    for (const id of chosen) await post("/v1/leases", { id, ttl: 60 });
    const own = (await json(`/v1/kv/${name}`))["lease"];
    const ids: unknown[] = [];
    for (let next: string | null = "9000001"; next !== null; ) {
      const { items, cursor } = await json(`/v1/leases?limit=2&cursor=${next}`);
      const page = items as { id: number }[];
      expect(page.length).toBeLessThanOrEqual(2);
      ids.push(...page.map(({ id }) => id));
      next = cursor as string | null;
    }
    expect(ids.slice(0, 3)).toEqual(chosen);
    expect(ids).toContain(own);
  });

  test("are granted, read, renewed and revoked with their keys", async () => {
    const reply = await site.send("/v1/leases", { method: "POST", body: { ttl: 30 } });
    expect(reply.status).toBe(201);
    const { id } = JSON.parse(reply.text) as { id: number };
    expect(reply.headers["location"]).toBe(`/v1/leases/${id}`);
    for (const key of ["b", "a"]) {
      await json(`/v1/kv/${name}/${key}?lease=${id}`, { method: "PUT", body: { value: "v" } });
    }
    expect(await json(`/v1/kv/${name}/a`)).toMatchObject({ lease: id });
    const found = await json(`/v1/leases/${id}?keys`);
    expect(found).toMatchObject({ id, ttl_ms: 30_000, keys: [`${name}/a`, `${name}/b`] });
    expect(await json(`/v1/leases/${id}`, { method: "PUT" })).toMatchObject({ id });
    expect(await json(`/v1/leases/${id}`, { method: "DELETE" })).toMatchObject({ deleted: 2 });
    expect(await isThere(`${name}/a`)).toBe(false);
    const gone = await site.send(`/v1/leases/${id}`);
    expect(failureIn(gone)).toMatchObject({ status: 404, code: "LEASE_NOT_FOUND" });
  });

  test("list their keys in pages limited by count and size", async () => {
    const { id } = await post("/v1/leases", { ttl: 60 });
    const lease = Number(id);
    const names = Array.from({ length: 256 }, (_, at) => {
      return `${String.fromCharCode(1).repeat(4090)}${name}-${at + 1_000}`.slice(-4096);
    });
    for (const part of [names.slice(0, 128), names.slice(128)]) {
      const success = part.map((key) => ({ put: { key, value: "", lease } }));
      expect(await post("/v1/txn", { success })).toMatchObject({ succeeded: true });
    }
    const pages = await keyPages(`/v1/leases/${lease}?keys`);
    expect(pages.flatMap(({ keys }) => keys)).toEqual(names);
    // A page holds 256 KiB of 4 KiB keys. Each of their bytes takes six in JSON.
    expect(pages.map(({ keys }) => keys.length)).toEqual([64, 64, 64, 64]);
    expect(Math.max(...pages.map(({ bytes }) => bytes))).toBeLessThan(2 * 1024 * 1024);
    const few = await json(`/v1/leases/${lease}?keys&limit=2`);
    expect(few["keys"]).toEqual(names.slice(0, 2));
    expect(await json(`/v1/leases/${lease}`)).not.toHaveProperty("cursor");
  });

  test("list binary keys, and resume after a key that was deleted meanwhile", async () => {
    const { id } = await post("/v1/leases", { ttl: 60 });
    const lease = Number(id);
    const names = ["+PA=", "+vA=", "/PA=", "/v8="];
    const binary = names.map((key) => ({ key, key_encoding: "base64" }));
    const success = binary.map((key) => ({ put: { ...key, value: "", lease } }));
    await post("/v1/txn", { success });
    const { keys, cursor } = await json(`/v1/leases/${lease}?keys&limit=2`);
    expect(keys).toEqual(binary.slice(0, 2));
    await post("/v1/txn", { success: [{ delete: { key: names[1], key_encoding: "base64" } }] });
    const rest = await json(`/v1/leases/${lease}?keys&cursor=${String(cursor)}`);
    expect(rest).toMatchObject({ keys: binary.slice(2), cursor: null });
  });

  test("stay alive while renewed, and expire afterwards", async () => {
    // Time passes only between the requests, so a slow fsync cannot use up the TTL.
    lab.stopClock();
    onTestFinished(() => lab.resumeClock());
    const { id } = await post("/v1/leases", { ttl: 0.4 });
    await json(`/v1/kv/${name}?lease=${String(id)}`, { method: "PUT", body: { value: "v" } });
    for (let round = 0; round < 8; round++) {
      lab.resumeClock();
      await new Promise((resolve) => setTimeout(resolve, 100));
      lab.stopClock();
      expect(await json(`/v1/leases/${String(id)}`, { method: "PUT" })).toMatchObject({ id });
    }
    expect(await isThere(name)).toBe(true);
    lab.resumeClock();
    await eventually(async () => expect(await isThere(name)).toBe(false));
  });

  test("batch concurrent renewals into few log entries", async () => {
    const { id } = await post("/v1/leases", { ttl: 60 });
    const entries = () => site.gate.open().raftStatus().lastIndex;
    const before = entries();
    const url = `/v1/leases/${String(id)}`;
    await Promise.all(Array.from({ length: 200 }, () => site.send(url, { method: "PUT" })));
    expect(entries() - before).toBeLessThan(50);
  });

  test.each([{}, { ttl: 0 }, { ttl: "x" }, { ttl: 1e12 }, { ttl: 1, id: 0 }, { ttl: 1, more: 1 }])(
    "%o is refused",
    async (body) => {
      const reply = await site.send("/v1/leases", { method: "POST", body });
      expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
    },
  );
});
