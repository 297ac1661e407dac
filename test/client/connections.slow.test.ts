/** Parallel calls share a bounded number of connections. The nodes are scripted servers. */
import type { ServerResponse } from "node:http";
import { describe, expect, onTestFinished, test } from "vitest";
import { Caller } from "../../src/client/transport/caller.ts";
import { until } from "../support/until.ts";
import { clientOf, deadUrls } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

const LIMIT = 4;
/** The limit of each other lane. */
const SIDE_LIMIT = LIMIT / 2;
const PATIENT = { maxConnections: LIMIT, timeoutMs: 300_000 };
const STALE = { consistency: "stale" };
const LASTING = { ttlMs: 3_600_000 };
/** A response that suits every call of these tests. */
const BODY = {
  id: 7,
  ttl_ms: LASTING.ttlMs,
  token: 9,
  key: "k",
  items: [],
  prefixes: [],
  members: [],
  cursor: null,
  revision: 1,
};

/** A node that holds the requests that match, and responds to all others at once. */
async function nodeThatHolds(pattern: RegExp) {
  const held: ServerResponse[] = [];
  const requests: string[] = [];
  const sockets = new Set();
  const url = await serve((response) => {
    const request = `${response.req.method} ${response.req.url}`;
    requests.push(request);
    sockets.add(response.socket);
    if (pattern.test(request)) held.push(response);
    else respond(response, BODY);
  });
  const holds = (count: number) => until(`${count} requests are held`, () => held.length >= count);
  return { url, held, requests, sockets, holds };
}

/** Starts calls whose errors a test may ignore. */
function many(count: number, call: (at: number) => Promise<unknown>): Promise<unknown>[] {
  return Array.from({ length: count }, (_, at) => call(at).catch((error) => error));
}

test.each(
  Object.entries({
    reads: (client) => client.get("k"),
    writes: (client) => client.put("k", "v"),
    "status calls": (client) => client.statusOf(client.endpoints[0]),
    renewals: (_, lease) => lease.renew(),
    "locks without a wait": (client) => client.withLock("l", LASTING, () => {}),
  }),
)("300 parallel %s succeed on few connections", async (name, call) => {
  // Locks have connections of their own, and two further lanes.
  const limit = name.startsWith("locks") ? 3 * SIDE_LIMIT : LIMIT;
  const node = await nodeThatHolds(/^$/);
  const client = clientOf({ endpoints: [node.url], ...PATIENT });
  const lease = await client.leases.find(7);
  await Promise.all(Array.from({ length: 300 }, () => call(client, lease)));
  expect(node.sockets.size).toBeLessThanOrEqual(limit);
});

test("the default is 100 connections to a node", async () => {
  const node = await nodeThatHolds(/^$/);
  const client = clientOf({ endpoints: [node.url], timeoutMs: PATIENT.timeoutMs });
  await Promise.all(Array.from({ length: 300 }, () => client.get("k")));
  expect(node.sockets.size).toBeLessThanOrEqual(100);
});

test("waiting calls are sent in order", async () => {
  const node = await nodeThatHolds(/^$/);
  const client = clientOf({ endpoints: [node.url], ...PATIENT, maxConnections: 1 });
  await Promise.all(many(20, (at) => client.put(`${at}`, "v")));
  expect(node.requests).toEqual(Array.from({ length: 20 }, (_, at) => `PUT /v1/kv/${at}`));
});

describe("a call that ends while it waits for a connection", () => {
  async function busyClient() {
    const node = await nodeThatHolds(/busy/);
    const client = clientOf({ endpoints: [node.url], ...PATIENT });
    const busy = many(LIMIT, () => client.put("busy", "v"));
    await node.holds(LIMIT);
    return { node, client, busy };
  }

  test("times out as not applied, and is never sent", async () => {
    const { node, client, busy } = await busyClient();
    await expect(client.put("late", "v", { timeoutMs: 50 })).rejects.toMatchObject({
      code: "NO_ANSWER",
      outcome: "not_applied",
      retryable: true,
      message: expect.stringContaining("maxConnections"),
    });
    for (const response of node.held) respond(response, BODY);
    await Promise.all([...busy, client.put("next", "v")]);
    expect(node.requests.slice(LIMIT)).toEqual(["PUT /v1/kv/next"]);
  });

  test("rejects with the reason of its signal", async () => {
    const { client } = await busyClient();
    const stop = new AbortController();
    const waiting = client.put("late", "v", { signal: stop.signal });
    stop.abort("enough");
    await expect(waiting).rejects.toBe("enough");
  });

  test("is not applied if the client is closed, unlike the calls that were sent", async () => {
    const { client, busy } = await busyClient();
    const waiting = many(3 * LIMIT, () => client.put("late", "v"));
    await client.close();
    for (const error of await Promise.all(waiting)) {
      expect(error).toMatchObject({ code: "CLOSED", outcome: "not_applied" });
    }
    expect(await busy[0]).toMatchObject({ code: "CLOSED", outcome: "unknown" });
  });

  test("has an unknown outcome if an earlier attempt was sent", async () => {
    const node = await nodeThatHolds(/./);
    const client = clientOf({ endpoints: [node.url], ...PATIENT, maxConnections: 1 });
    const [first] = many(1, () => client.put("first", "v"));
    void many(1, () => client.put("second", "v"));
    await node.holds(1);
    node.held[0].destroy();
    await node.holds(2);
    await client.close();
    expect(await first).toMatchObject({ code: "CLOSED", outcome: "unknown" });
  });
});

test("when a burst times out, the calls that only waited are not applied", async () => {
  const node = await nodeThatHolds(/./);
  const client = clientOf({ endpoints: [node.url], ...PATIENT, timeoutMs: 2_000 });
  const errors = await Promise.all(many(100, (at) => client.put(`${at}`, "v")));
  const unknown = errors.flatMap(({ outcome }, at) =>
    outcome === "unknown" ? [`PUT /v1/kv/${at}`] : [],
  );
  expect(unknown).toEqual(expect.arrayContaining(node.requests));
  expect(unknown.length).toBeLessThan(50);
});

test("waiting calls move to the next node if theirs is silent", async () => {
  const [frozen, healthy] = [await nodeThatHolds(/./), await nodeThatHolds(/^$/)];
  const client = clientOf({ endpoints: [frozen.url, healthy.url], ...PATIENT });
  const calls = many(50, () => client.get("k"));
  for (const result of await Promise.all(calls.slice(LIMIT))) expect(result.key).toBe("k");
  expect(frozen.held).toHaveLength(LIMIT);
  expect(frozen.held.filter(({ destroyed }) => destroyed)).toEqual([]);
});

test("a burst passes the nodes that refuse connections", async () => {
  const node = await nodeThatHolds(/^$/);
  const client = clientOf({ endpoints: [...(await deadUrls(2)), node.url], ...PATIENT });
  await Promise.all(Array.from({ length: 300 }, () => client.put("k", "v")));
  expect(node.requests.filter((request) => request.startsWith("PUT"))).toHaveLength(300);
});

describe.each(
  Object.entries({
    "a renewal": [/^PUT \/v1\/leases/, ({ lease }) => lease.renew()],
    "a revocation": [/^DELETE \/v1\/leases/, ({ lease }) => lease.revoke()],
    "a release": [/^DELETE \/v1\/locks/, ({ lock }) => lock.release()],
    "a lock": [/^POST \/v1\/locks\/m/, ({ client }) => client.withLock("m", LASTING, () => {})],
    "a lock wait": [
      /^POST \/v1\/locks\/m/,
      ({ client }) => client.withLock("m", { ...LASTING, waitMs: Infinity }, () => {}),
    ],
    "a watch": [/^GET \/v1\/watch/, ({ client }) => client.watch({ key: "k" }).next()],
    "a followed value": [/^GET \/v1\/watch/, ({ client }) => client.followPrefix("a/")],
  }),
)("%s", (_, [pattern, start]) => {
  async function holder(held: RegExp) {
    const node = await nodeThatHolds(held);
    const client = clientOf({ endpoints: [node.url], ...PATIENT });
    const [lease, lock] = [await client.leases.find(7), await client.lock("l", LASTING)];
    return { node, client, lease, lock };
  }

  /** Lets the test's lock be released, so that closing the client causes no warning. */
  async function end({ node, lock }): Promise<void> {
    const stop = new AbortController();
    const released = lock.release({ signal: stop.signal }).catch(() => null);
    stop.abort();
    for (const response of node.held) respond(response, BODY);
    await released;
  }

  test("does not wait behind other calls", async () => {
    const context = await holder(new RegExp(`busy|${pattern.source}`));
    void many(3 * LIMIT, () => context.client.put("busy", "v"));
    await context.node.holds(LIMIT);
    void many(1, () => start(context));
    await context.node.holds(LIMIT + 1);
    expect(context.node.requests.at(-1)).toMatch(pattern);
    await end(context);
  });

  test("does not block other calls", async () => {
    const context = await holder(pattern);
    void many(3 * LIMIT, () => start(context));
    await context.node.holds(SIDE_LIMIT);
    await expect(context.client.put("k", "v")).resolves.toBeDefined();
    await end(context);
  });
});

test("a renewal does not wait behind releases", async () => {
  const node = await nodeThatHolds(/^DELETE/);
  const client = clientOf({ endpoints: [node.url], ...PATIENT, maxConnections: 1 });
  const lease = await client.leases.find(7);
  void many(3, () => lease.revoke());
  await node.holds(1);
  expect(await lease.renew()).toMatchObject({ id: 7 });
});

test("renewals and releases that have waited for a while get further connections", async () => {
  const node = await nodeThatHolds(/^(PUT|DELETE)/);
  const client = clientOf({ endpoints: [node.url], ...PATIENT, maxConnections: 1 });
  const [lease, lock] = [await client.leases.find(7), await client.lock("l", LASTING)];
  void many(1, () => lease.revoke());
  void many(1, () => lease.renew());
  await node.holds(2);
  const calls = [lease.renew({ timeoutMs: 8_000 }), lock.release({ timeoutMs: 8_000 })];
  await Promise.race([node.holds(4), ...calls]);
  for (const response of node.held) respond(response, BODY);
  await Promise.all(calls);
});

/** Only the client's own calls can set the time after which a call is slow. */
function readerOf(url: string): (options: object) => Promise<unknown> {
  const caller = new Caller({ endpoints: [url], ...PATIENT });
  onTestFinished(() => caller.close());
  return (options) => caller.call({ kind: "read", method: "GET", path: "/v1/kv/k" }, options);
}

test("slow calls are repeated although they occupy all connections", async () => {
  const held: ServerResponse[] = [];
  const url = await serve((response) =>
    held.length < LIMIT ? held.push(response) : respond(response, BODY),
  );
  const read = readerOf(url);
  const calls = Array.from({ length: 3 * LIMIT }, () => read({ hedgeMs: 20 }));
  expect(await Promise.all(calls)).toHaveLength(3 * LIMIT);
});

test("the repeats of slow calls are limited too", async () => {
  const node = await nodeThatHolds(/./);
  const read = readerOf(node.url);
  void many(3 * LIMIT, () => read({ hedgeMs: 1 }));
  await node.holds(LIMIT + SIDE_LIMIT);
  await expect(read({ timeoutMs: 200 })).rejects.toMatchObject({ code: "NO_ANSWER" });
  expect(node.held).toHaveLength(LIMIT + SIDE_LIMIT);
});

test.each(
  Object.entries({
    get: (client, options) => client.get("k", { ...options, ...STALE }),
    getMany: (client, options) => client.getMany(["k"], { ...options, ...STALE }),
    list: (client, options) => client.list({ ...options, ...STALE }),
    "cluster.status": (client, options) => client.cluster.status(options),
  }),
)("%s needs no quorum, and does not wait behind calls that need one", async (_, read) => {
  const node = await nodeThatHolds(/busy/);
  const client = clientOf({ endpoints: [node.url], ...PATIENT });
  void many(3 * LIMIT, () => client.put("busy", "v"));
  await node.holds(LIMIT);
  await expect(read(client, { timeoutMs: 10_000 })).resolves.toBeDefined();
});
