/** Less common forms of requests: `Prefer`, `initial`, `fail=409` and future revisions. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { eventually } from "../support/until.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { SseReader } from "../core/watch/validate.ts";
import { errorIn, failureIn, type RawConnection, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;
let node: LabNode;
const connections: RawConnection[] = [];

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const connection of connections.splice(0)) connection.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

async function put(key: string, value = "v"): Promise<number> {
  const reply = await site.send(`/v1/kv/${key}`, { method: "PUT", body: { value } });
  return Number(reply.headers["quorate-revision"]);
}

function post(url: string, body: Record<string, unknown>, headers = {}): Promise<Reply> {
  return site.send(url, { method: "POST", body, headers });
}

async function watch(path: string, header = "accept: text/event-stream"): Promise<RawConnection> {
  const connection = await site.connect();
  connections.push(connection);
  // In HTTP/1.0, the body has no chunks.
  connection.send(`GET ${path} HTTP/1.0\r\nhost: localhost\r\n${header}\r\n\r\n`);
  await connection.until(/^HTTP\/1\.1 200/);
  return connection;
}

/** Waits for `last`, and returns each event as "<kind> <key> <id>". */
async function eventsUntil(connection: RawConnection, last: RegExp): Promise<string[]> {
  const reader = new SseReader();
  reader.feed((await connection.until(last)).split("\r\n\r\n")[1] ?? "");
  return reader.messages.map(({ event, data: { key }, id }) => {
    return `${event} ${typeof key === "string" ? key : "-"} ${id ?? "-"}`;
  });
}

describe("Prefer: wait", () => {
  test.each(["/v1/kv/poll?", "/keys/poll/?", "/v1/kv?prefix=poll&"])("waits at %s", async (url) => {
    const headers = { prefer: "respond-async, wait=30" };
    const waiting = site.send(`${url}since=${await put("poll", "old")}`, { headers });
    await eventually(() => expect(node.service.watches.count).toBe(1));
    await put("poll", "new");
    expect((await waiting).text).toContain('"value":"new"');
  });

  test.each([
    ["/v1/kv?prefix=poll", "wait=30", 200],
    ["/v1/kv?start=a&since=$", "wait=30", 200],
    ["/v1/kv/poll?since=$", "wait=soon", 304],
    ["/v1/kv/poll?since=$&wait=0s", "wait=60", 304],
  ])("is ignored at %s with %s", async (url, prefer, status) => {
    const since = String(await put("poll"));
    expect((await site.send(url.replace("$", since), { headers: { prefer } })).status).toBe(status);
  });
});

test("Accept: application/octet-stream returns the bytes, unless JSON is listed too", async () => {
  await put("bytes", "as is");
  const get = (accept: string) => site.send("/v1/kv/bytes", { headers: { accept } });
  expect(await get("application/octet-stream")).toMatchObject({
    text: "as is",
    headers: { "content-type": "application/octet-stream", "x-content-type-options": "nosniff" },
  });
  expect((await get("application/json, application/octet-stream")).text).toContain('"key"');
});

describe("the watch parameter initial", () => {
  test("initial=true sends the existing keys without ids, then synced, then changes", async () => {
    await put("i/a");
    await put("i/b");
    const revision = await put("other");
    const connection = await watch("/v1/watch?prefix=i/&initial=true");
    const next = await put("i/c");
    expect(await eventsUntil(connection, /"i\/c".*\n\n/)).toEqual([
      "put i/a -",
      "put i/b -",
      `synced - ${revision}`,
      `put i/c ${next}`,
    ]);
  });

  test("initial=true sends a change made during the listing after the synced event", async () => {
    await put("p/1", "x".repeat(300_000));
    const revision = await put("p/2", "x".repeat(300_000));
    const { reads } = node.service;
    const list = reads.list.bind(reads);
    vi.spyOn(reads, "list")
      .mockImplementationOnce(list)
      .mockImplementationOnce(async (...asked) => {
        await site.send("/v1/kv/p/2", { method: "DELETE" });
        await put("p/0");
        return list(...asked);
      });
    const connection = await watch("/v1/watch?prefix=p/&initial=true");
    const events = await eventsUntil(connection, /"p\/0".*\n\n/);
    expect(events).toEqual([
      "put p/1 -",
      "put p/2 -",
      `synced - ${revision}`,
      `delete p/2 ${revision + 1}`,
      `put p/0 ${revision + 2}`,
    ]);
  });

  test("initial=true fails without sending synced if its revision is compacted", async () => {
    const { reads } = node.service;
    const list = reads.list.bind(reads);
    vi.spyOn(reads, "list").mockImplementationOnce(async (...asked) => {
      await post("/v1/admin/compact", { revision: await put("other") });
      return list(...asked);
    });
    const text = await (await watch("/v1/watch?prefix=c/&initial=true")).untilClosed();
    expect(text).toMatch(/retry: 1000\n\nevent: error\ndata: {"code":"REVISION_COMPACTED".*\n\n$/);
  });

  test("initial=true sends only the watched key", async () => {
    await put("one");
    const revision = await put("one/more");
    const connection = await watch("/v1/kv/one?initial=true");
    const events = await eventsUntil(connection, /synced\n.*\n\n/);
    expect(events).toEqual(["put one -", `synced - ${revision}`]);
  });

  test("initial=false, or initial=true with Last-Event-ID, sends no existing keys", async () => {
    const revision = await put("known");
    const off = await watch("/v1/kv/known?initial=false");
    const resumed = await watch("/v1/watch?key=known&initial=true", `last-event-id: ${revision}`);
    for (const connection of [off, resumed]) {
      expect(await eventsUntil(connection, /progress\n.*\n\n/)).toEqual([`progress - ${revision}`]);
    }
  });

  test.each(["since=1", "events=delete"])("initial=true is refused with %s", async (query) => {
    const reply = await site.send(`/v1/watch?key=k&initial=true&${query}`);
    expect(errorIn(reply)).toMatchObject({ error: expect.stringMatching(/^"initial"/) });
  });
});

describe("fail=409", () => {
  const URL = "/v1/txn?fail=409";
  const success = [{ put: { key: "guarded", value: "v" } }];
  const compare = [{ key: "missing", exists: true }];

  test("reports a failed compare as TXN_FAILED, also on an idempotent retry", async () => {
    const { revision } = node.store;
    const send = () => post(URL, { compare, success }, { "idempotency-key": "guarded" });
    const first = await send();
    expect(failureIn(first)).toEqual({ status: 409, code: "TXN_FAILED", outcome: "not_applied" });
    expect(errorIn(first)).toMatchObject({ retryable: false, details: { revision } });
    expect(await send()).toMatchObject({
      status: 409,
      headers: { "idempotency-replayed": "true" },
    });
    expect((await post(URL, { success })).status).toBe(200);
  });

  test("is refused if the failure branch has operations, and none of them is applied", async () => {
    const { revision } = node.store;
    const reply = await post(URL, { compare, failure: success });
    expect(errorIn(reply).error).toMatch(/^fail=409/);
    expect(node.store.revision).toBe(revision);
  });
});

describe("a revision in the near future", () => {
  test.each(["linearizable", "stale"])("is awaited by a %s read", async (consistency) => {
    const url = `/keys/next/?consistency=${consistency}&min_revision=${node.store.revision + 1}`;
    const listen = vi.spyOn(node.store, "listen");
    const waiting = site.send(`${url}&timeout=60s`);
    await eventually(() => expect(listen).toHaveBeenCalled());
    await put("next", consistency);
    expect((await waiting).text).toBe(`{"value":"${consistency}"}`);
  });

  test("fails with REVISION_NOT_REACHED if it is not written before the timeout", async () => {
    const reply = await site.send("/keys/next/?min_revision=9999&timeout=50ms&consistency=stale");
    expect(failureIn(reply)).toMatchObject({ status: 504, code: "REVISION_NOT_REACHED" });
  });

  test.each(["/v1/kv/next?", "/v1/kv/missing?", "/v1/kv?"])("returns 304 at %s", async (url) => {
    expect((await site.send(`${url}since=9999&wait=10ms`)).status).toBe(304);
  });

  test("can be the start revision of a watch", async () => {
    const connection = await watch(`/v1/watch?key=later&since=${node.store.revision + 1}`);
    await put("later", "skipped");
    const revision = await put("later", "sent");
    const events = await eventsUntil(connection, /"sent".*\n\n/);
    expect(events.filter((event) => event.startsWith("put"))).toEqual([`put later ${revision}`]);
  });

  test("resets a client's watch if the revision came from another cluster", async () => {
    const other = await Site.singleNode();
    const client = new QuorateClient({ endpoints: [`http://127.0.0.1:${await site.listen()}`] });
    const events = client.watch({ key: "moved", since: await put("other") });
    try {
      expect((await events.next()).value).toMatchObject({ type: "progress" });
      site.gate.serve(other.node.service);
      site.app.server.closeAllConnections();
      expect((await events.next()).value).toEqual({ type: "reset", revision: 1 });
    } finally {
      await events.return?.();
      await client.close();
      site.gate.serve(node.service);
      await other.site.close();
      await other.lab.close();
    }
  });
});

test("HEAD and GET of a large value have its Content-Length", async () => {
  await put("large", "ä\n".repeat(200_000));
  for (const url of ["/v1/kv/large", "/keys/large/"]) {
    const { headers } = await site.sendOverTcp(url, { method: "HEAD" });
    const whole = await site.sendOverTcp(url);
    expect(JSON.parse(whole.text)).toHaveProperty("value.length", 400_000);
    expect(Number(headers["content-length"])).toBe(whole.bytes.length);
    expect(whole.headers["content-length"]).toBe(headers["content-length"]);
  }
});

test("a client can choose a lease id of 2^52 or more, and attach several keys", async () => {
  const id = 2 ** 52 + 12_345;
  expect((await post("/v1/leases", { id, ttl: 900 })).status).toBe(201);
  for (const key of ["a", "b"]) await post(`/v1/kv/leased/${key}`, { value: "v", lease: id });
  const { text } = await site.send(`/v1/leases/${id}?keys`);
  expect(JSON.parse(text)).toMatchObject({ id, keys: ["leased/a", "leased/b"] });
});

test("only probes and metrics are exempt from the Host header check", async () => {
  const statusOf = async (url: string) => {
    return (await site.send(url, { headers: { host: "kv.example.com" } })).status;
  };
  expect(await statusOf("/livez")).toBe(200);
  expect(await statusOf("/readyz?verbose")).toBe(200);
  // This server lacks these two routes, so a 404 shows that the host was accepted.
  for (const url of ["/health", "/metrics"]) expect(await statusOf(url)).toBe(404);
  for (const url of ["/v1/kv/livez", "/livez/x/y", "/v1/kv?prefix=/livez"]) {
    expect(await statusOf(url)).toBe(421);
  }
});

test("a malformed Idempotency-Key is ignored on routes that do not use it", async () => {
  const headers = { "idempotency-key": "two words" };
  await post("/v1/leases", { id: 7, ttl: 900 });
  expect((await post("/v1/batch/get", { keys: ["k"] }, headers)).status).toBe(200);
  expect((await site.send("/v1/leases/7", { method: "PUT", headers })).status).toBe(200);
  expect((await post("/v1/kv/k", { value: "v" }, headers)).status).toBe(400);
});

test("a JSON body may have any amount of whitespace", async () => {
  const body = `{"value":"v"${" \t\r\n".repeat(100_000)}}`;
  expect((await site.send("/keys/spaced/", { method: "PUT", body })).text).toBe('{"value":"v"}');
});
