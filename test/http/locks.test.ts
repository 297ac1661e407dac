/** The lock routes. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { type Lab, type LabNode, within } from "../service/lab.ts";
import { connectionsOf, failureIn, type RequestOptions, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let site: Site;
let lab: Lab;
let node: LabNode;
let count = 0;
let name: string;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
});

beforeEach(() => {
  name = `l${++count}`;
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

type Json = Readonly<Record<string, unknown>>;

const url = () => `/v1/locks/${name}`;

async function json(path: string, options: RequestOptions = {}): Promise<Json> {
  return JSON.parse((await site.send(path, options)).text) as Json;
}

function post(path: string, body: Json): Promise<Json> {
  return json(path, { method: "POST", body });
}

/** Reads an owner's key in the lock's queue. */
function queueKey(owner: string): Promise<Json> {
  return json(`/v1/kv/locks/${name}/${owner}`);
}

async function waiting(): Promise<number> {
  return Number((await json(url()))["waiting"]);
}

/** Requests the lock on a separate connection, which the test can destroy. */
async function acquireOverTcp(body: Json) {
  const connection = await site.connect();
  const text = JSON.stringify(body);
  const head = `POST ${url()} HTTP/1.1\r\nhost: x\r\ncontent-length: ${text.length}\r\n`;
  connection.send(`${head}content-type: application/json\r\n\r\n${text}`);
  return connection;
}

/** Requests the lock for a client that disconnects immediately. */
function abandonedAcquire(owner: string, { ttlMs, waitMs }: { ttlMs: number; waitMs: number }) {
  const { scope } = openRequest(testLayer());
  const taken = node.service.locks.acquire({ name, owner, ttlMs, waitMs }, { ...within(), scope });
  // Disconnect while the queue key is being written.
  setImmediate(() => scope.close());
  return taken;
}

describe("locks", () => {
  test("a lock has one holder, and each new holder gets a higher token", async () => {
    const first = await post(url(), { owner: "a", ttl: 30 });
    const second = await site.send(url(), { method: "POST", body: { owner: "b", ttl: 30 } });
    expect(failureIn(second)).toMatchObject({ status: 409, code: "LOCK_HELD" });
    expect(await json(url())).toMatchObject({ holder: { owner: "a" }, waiting: 0 });
    // A repeated request by the holder returns the same lock.
    expect(await post(url(), { owner: "a", ttl: 30 })).toEqual(first);
    const path = `${url()}?token=${String(first["token"])}`;
    expect(await json(path, { method: "DELETE" })).toEqual({ released: true });
    expect(await json(path, { method: "DELETE" })).toEqual({ released: false });
    const third = await post(url(), { owner: "b", ttl: 30 });
    expect(Number(third["token"])).toBeGreaterThan(Number(first["token"]));
  });

  test("waiters acquire the lock in arrival order", async () => {
    const first = await post(url(), { owner: "a", ttl: 30 });
    const order: string[] = [];
    const waits = ["b", "c"].map(async (owner, at) => {
      await eventually(async () => expect((await json(url()))["waiting"]).toBe(at));
      const held = await post(url(), { owner, ttl: 30, wait: 10 });
      order.push(owner);
      await json(`${url()}?token=${String(held["token"])}`, { method: "DELETE" });
    });
    await eventually(async () => expect((await json(url()))["waiting"]).toBe(2));
    await json(`${url()}?token=${String(first["token"])}`, { method: "DELETE" });
    await Promise.all(waits);
    expect(order).toEqual(["b", "c"]);
  });

  test("a wait that times out leaves no queue entry", async () => {
    await post(url(), { owner: "a", ttl: 30 });
    const body = { owner: "b", ttl: 30, wait: 0.2 };
    const reply = await site.send(url(), { method: "POST", body });
    expect(failureIn(reply)).toMatchObject({ status: 409, code: "LOCK_HELD" });
    expect(JSON.parse(reply.text)).toMatchObject({ details: { owner: "a" } });
    expect(await json(url())).toMatchObject({ holder: { owner: "a" }, waiting: 0 });
  });

  test("a repeated request by the holder returns its lock and resets the TTL", async () => {
    const first = await post(url(), { owner: "a", ttl: 300 });
    const leftMs = async () => Number((await json(`/v1/kv/${String(first["key"])}`))["ttl_ms"]);
    await eventually(async () => expect(await leftMs()).toBeLessThan(299_700));
    expect(await post(url(), { owner: "b", ttl: 30 })).toMatchObject({ code: "LOCK_HELD" });
    const since = performance.now();
    expect(await post(url(), { owner: "a", ttl: 300 })).toEqual(first);
    expect((await leftMs()) + (performance.now() - since)).toBeGreaterThan(299_900);
  });

  test("a disconnected waiter leaves the queue, unless it has retried", async () => {
    await post(url(), { owner: "a", ttl: 30 });
    const lost = await acquireOverTcp({ owner: "b", ttl: 30, wait: 30 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const entered = await queueKey("b");
    const again = await acquireOverTcp({ owner: "b", ttl: 30, wait: 30 });
    await eventually(async () => {
      const { mod_revision: now } = await queueKey("b");
      expect(now).toBeGreaterThan(entered["mod_revision"] as number);
    });
    const { revision } = node.store;
    lost.destroy();
    const other = await acquireOverTcp({ owner: "c", ttl: 30, wait: 30 });
    await eventually(async () => expect(await waiting()).toBe(2));
    other.destroy();
    await eventually(async () => expect(await waiting()).toBe(1));
    expect(await queueKey("b")).toMatchObject({ create_revision: entered["create_revision"] });
    expect(node.store.revision).toBe(revision + 2);
    again.destroy();
  });

  test("an expired holder loses the lock, and its fenced writes fail", async () => {
    const lost = await post(url(), { owner: "a", ttl: 0.2 });
    const held = await post(url(), { owner: "b", ttl: 30, wait: 10 });
    expect(held).toMatchObject({ owner: "b" });
    const write = ({ key, token }: Json, value: string) =>
      post("/v1/txn", {
        compare: [{ key, create_revision: token }],
        success: [{ put: { key: `${name}/guarded`, value } }],
      });
    expect(await write(held, "b")).toMatchObject({ succeeded: true });
    expect(await write(lost, "a, late")).toMatchObject({ succeeded: false });
    expect(await json(`/v1/kv/${name}/guarded`)).toMatchObject({ value: "b" });
    const body = { token: lost["token"], ttl: 30 };
    const renewal = await site.send(url(), { method: "PUT", body });
    expect(failureIn(renewal)).toMatchObject({ status: 409, code: "LOCK_HELD" });
  });
});

describe("delayed or duplicate requests of one owner", () => {
  const long = { ttlMs: 30_000, waitMs: 0 };

  // A lock with a short TTL would expire during a later test, and change the revision there.
  afterEach(() => json(`/v1/kv?prefix=locks/${name}/`, { method: "DELETE" }));

  test("an abandoned duplicate does not release the holder's lock", async () => {
    const held = await post(url(), { owner: "o", ttl: 30 });
    for (const wanted of [long, { ttlMs: 1_000, waitMs: 0 }, { ttlMs: 100, waitMs: 100 }]) {
      await expect(abandonedAcquire("o", wanted)).rejects.toMatchObject({ code: "LOCK_HELD" });
      const { holder } = await json(url());
      expect(holder).toMatchObject({ owner: "o", token: held["token"] });
      expect((await queueKey("o"))["ttl_ms"]).toBeGreaterThan(10_000);
    }
    expect(await post(url(), { owner: "p", ttl: 30 })).toMatchObject({ code: "LOCK_HELD" });
  });

  test("a duplicate with a shorter TTL does not shorten the lock", async () => {
    const held = await post(url(), { owner: "o", ttl: 30 });
    for (const body of [{ ttl: 1 }, { ttl: 0.1, wait: 0.1 }, { ttl: 1, wait: 10 }]) {
      expect(await post(url(), { owner: "o", ...body })).toEqual(held);
      expect((await queueKey("o"))["ttl_ms"]).toBeGreaterThan(10_000);
    }
  });

  test("a lock acquired immediately gets its TTL, without the wait time added", async () => {
    await post(url(), { owner: "o", ttl: 2, wait: 60 });
    expect((await queueKey("o"))["ttl_ms"]).toBeLessThanOrEqual(2_000);
  });

  test("an abandoned request removes the queue entry that it created", async () => {
    await expect(abandonedAcquire("o", long)).rejects.toMatchObject({ code: "LOCK_HELD" });
    expect(await json(url())).toMatchObject({ holder: null, waiting: 0 });
  });

  test("a duplicate that times out keeps the first request's queue entry", async () => {
    const held = await post(url(), { owner: "a", ttl: 30 });
    const first = post(url(), { owner: "b", ttl: 30, wait: 30 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const entered = await queueKey("b");
    const over = await post(url(), { owner: "b", ttl: 1, wait: 0.1 });
    expect(over).toMatchObject({ code: "LOCK_HELD", details: { owner: "a" } });
    expect(await queueKey("b")).toMatchObject({ create_revision: entered["create_revision"] });
    await json(`${url()}?token=${String(held["token"])}`, { method: "DELETE" });
    expect(await first).toMatchObject({ owner: "b", token: entered["create_revision"] });
  });

  test("a lock acquired by a retried waiter has only the requested TTL", async () => {
    const held = await post(url(), { owner: "a", ttl: 30 });
    const lost = await acquireOverTcp({ owner: "b", ttl: 2, wait: 40 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const entered = await queueKey("b");
    const again = post(url(), { owner: "b", ttl: 2, wait: 20 });
    await eventually(async () => {
      const { mod_revision: now } = await queueKey("b");
      expect(now).toBeGreaterThan(entered["mod_revision"] as number);
    });
    lost.destroy();
    await eventually(async () => expect(await connectionsOf(site.listener)).toBe(0));
    await json(`${url()}?token=${String(held["token"])}`, { method: "DELETE" });
    expect(await again).toMatchObject({ owner: "b", token: entered["create_revision"] });
    expect((await queueKey("b"))["ttl_ms"]).toBeLessThanOrEqual(2_000);
  });

  test("a duplicate with a longer wait stays queued after the first times out", async () => {
    const held = await post(url(), { owner: "a", ttl: 30 });
    const first = post(url(), { owner: "b", ttl: 30, wait: 2 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const entered = await queueKey("b");
    const again = post(url(), { owner: "b", ttl: 30, wait: 20 });
    expect(await first).toMatchObject({ code: "LOCK_HELD" });
    await json(`${url()}?token=${String(held["token"])}`, { method: "DELETE" });
    expect(await again).toMatchObject({ owner: "b", token: entered["create_revision"] });
  });
});

describe("Idempotency-Key", () => {
  const named = (key: string) => ({ "idempotency-key": `${name}-${key}` });
  const take = (key: string, body: Json, at = url()) =>
    site.send(at, { method: "POST", headers: named(key), body });
  const release = (key: string, token: unknown) =>
    site.send(`${url()}?token=${String(token)}`, { method: "DELETE", headers: named(key) });

  test.each([{}, { owner: "a" }])("a retry of %o returns the same lock and token", async (body) => {
    const first = await take("k", { ...body, ttl: 30 });
    const again = await take("k", { ...body, ttl: 30 });
    expect(again).toMatchObject({ status: 200, text: first.text });
    expect(first.headers).not.toHaveProperty("idempotency-replayed");
    expect(again.headers["idempotency-replayed"]).toBe("true");
    expect(await json(url())).toMatchObject({ waiting: 0 });
    expect(failureIn(await take("other", { ttl: 30 }))).toMatchObject({ code: "LOCK_HELD" });
  });

  test("a retry after LOCK_HELD tries again instead of replaying the error", async () => {
    const held = await post(url(), { owner: "a", ttl: 30 });
    expect(failureIn(await take("k", { ttl: 30 }))).toMatchObject({ code: "LOCK_HELD" });
    await json(`${url()}?token=${String(held["token"])}`, { method: "DELETE" });
    const again = await take("k", { ttl: 30 });
    expect(again.status).toBe(200);
    expect(again.headers).not.toHaveProperty("idempotency-replayed");
    expect(JSON.parse(again.text)).toMatchObject({ token: node.store.revision });
  });

  test("reusing an idempotency key with another lock or options fails with 409", async () => {
    await take("k", { ttl: 30 });
    const conflict = { status: 409, code: "IDEMPOTENCY_CONFLICT", outcome: "not_applied" };
    expect(failureIn(await take("k", { ttl: 30 }, `${url()}-too`))).toEqual(conflict);
    expect(failureIn(await take("k", { ttl: 31 }))).toEqual(conflict);
    expect(failureIn(await release("k", 7))).toEqual(conflict);
    expect(await json(`${url()}-too`)).toMatchObject({ holder: null, waiting: 0 });
  });

  test("a retried release replays the first result", async () => {
    const { token } = await post(url(), { owner: "a", ttl: 30 });
    const waits = post(url(), { owner: "b", ttl: 30, wait: 30 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const first = await release("k", token);
    expect(first.text).toBe('{"released":true}\n');
    expect(first.headers).not.toHaveProperty("idempotency-replayed");
    const next = await waits;
    for (let round = 0; round < 2; round++) {
      const again = await release("k", token);
      expect(again.text).toBe('{"released":true}\n');
      expect(again.headers["idempotency-replayed"]).toBe("true");
    }
    expect(await json(url())).toMatchObject({ holder: { token: next["token"] } });
    // With another idempotency key, this is a new release, and the lock is already released.
    expect((await release("other", token)).text).toBe('{"released":false}\n');
    expect((await release("other", token)).text).toBe('{"released":false}\n');
  });

  test("a release with a waiter's token releases nothing", async () => {
    await post(url(), { owner: "a", ttl: 30 });
    const lost = await acquireOverTcp({ owner: "b", ttl: 30, wait: 30 });
    await eventually(async () => expect(await waiting()).toBe(1));
    const { create_revision: behind } = await queueKey("b");
    for (let round = 0; round < 2; round++) {
      expect((await release("k", behind)).text).toBe('{"released":false}\n');
    }
    expect(await json(url())).toMatchObject({ holder: { owner: "a" }, waiting: 1 });
    lost.destroy();
  });
});

test("locks are listed in pages, ignoring other keys under their prefix", async () => {
  const names = ["a/b", "ü", "z"].map((part) => `${name}-${part}`);
  for (const each of names) {
    await post(`/v1/locks/${encodeURIComponent(each)}`, { owner: "me", ttl: 30 });
  }
  for (const key of [`${name}-none`, `${name}-%zz/x`]) {
    await json(`/v1/kv/locks/${encodeURIComponent(key)}`, { method: "PUT", body: { value: "" } });
  }
  const found: Json[] = [];
  for (let next: string | null = ""; next !== null; ) {
    const cursor = next === "" ? "" : `&cursor=${next}`;
    const page = await json(`/v1/locks?limit=2${cursor}`);
    found.push(...(page["items"] as Json[]));
    next = page["cursor"] as string | null;
  }
  const own = found.filter((lock) => String(lock["name"]).startsWith(`${name}-`));
  expect(new Set(own.map((lock) => lock["name"]))).toEqual(new Set(names));
  expect(own).toHaveLength(names.length);
  for (const lock of own) expect(lock).toMatchObject({ holder: { owner: "me" }, waiting: 0 });
});
