/** What the client makes of nodes that die, hang, or say no (reliability: X1, X3, X4). */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { REPEAT_MAX_MS } from "../../src/client/caller.ts";
import { QuorateError } from "../../src/client/index.ts";
import { RESPONSE_MIN_MS } from "../../src/kv/idempotency.ts";
import { until } from "../support/until.ts";
import {
  behindProxy,
  clientOf,
  clusterAndClient,
  deadUrls,
  failureOf,
  killForTest,
  urlsOf,
} from "./faces.ts";

let site: Awaited<ReturnType<typeof clusterAndClient>>;

beforeAll(async () => {
  site = await clusterAndClient();
});

afterAll(() => site.end());

/** A server that answers all requests alike. */
async function answering(status: number, body: string) {
  let count = 0;
  const server: Server = createServer((request, response) => {
    count += 1;
    request.resume();
    response.writeHead(status, { "quorate-node": "n1" }).end(body);
  });
  const url = await listen(server);
  return { url, count: () => count, server };
}

async function listen(server: Server | ReturnType<typeof createTcpServer>): Promise<string> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("X1: kill -9 of the leader amid 500 increments: exactly 500 in the end", async () => {
  const { cluster } = site;
  const leader = await cluster.leader();
  const others = urlsOf(cluster).filter((url) => url !== leader.url);
  const endpoints = [...(await deadUrls(1)), leader.url, ...others];
  const client = clientOf({ endpoints, timeoutMs: 20_000 });
  const values: number[] = [];
  let begun = 0;
  const work = async () => {
    while (begun < 500) {
      begun += 1;
      values.push((await client.increment("count")).value);
    }
  };
  const workers = Promise.all(Array.from({ length: 8 }, work));
  await until("150 increments", () => values.length >= 150);
  await killForTest(cluster, leader);
  await workers;
  expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 500 }, (_, at) => at + 1));
  expect(await client.get("count")).toMatchObject({ value: "500", version: 500 });
  const statuses = await client.status();
  expect(statuses.map(({ error }) => error?.code)).toEqual([
    "UNREACHABLE",
    "UNREACHABLE",
    undefined,
    undefined,
  ]);
});

test("X4: an answer that is lost is asked for again, and the write is applied once", async () => {
  const [first, other] = site.cluster.members;
  const { proxy, endpoint } = await behindProxy(first);
  const client = clientOf({ endpoints: [endpoint, other?.url ?? ""] });
  expect(await client.increment("lossy")).toMatchObject({ value: 1 });
  proxy.loseAnswers("");
  const second = client.increment("lossy");
  await until("it is applied", async () => (await site.client.get("lossy"))?.value === "2");
  proxy.close();
  expect(await second).toMatchObject({ value: 2, version: 2 });
  expect(await site.client.get("lossy")).toMatchObject({ value: "2" });
});

test("X3: whom nobody can reach is told UNREACHABLE, and that nothing was applied", async () => {
  const client = clientOf({ endpoints: await deadUrls(3) });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not_applied", retryable: true });
  expect(error).toMatchObject({ status: 0 });
  expect(await failureOf(client.get("a"))).toMatchObject({ code: "UNREACHABLE" });
  const events = client.watch({ prefix: "" });
  expect(await failureOf(events.next())).toMatchObject({ code: "UNREACHABLE" });
});

test("X3: where a node took a write and is silent, the outcome is unknown", async () => {
  const server = createTcpServer((socket) => socket.on("error", () => {}).resume());
  const mute = await listen(server);
  const client = clientOf({ endpoints: [mute], timeoutMs: 300 });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "NO_ANSWER", outcome: "unknown" });
  expect(await failureOf(client.get("a"))).toMatchObject({ outcome: "not_applied" });
  // The silent server takes half of the time, and the rest has to outlast an election.
  const other = clientOf({ endpoints: [mute, ...urlsOf(site.cluster)], timeoutMs: 10_000 });
  expect(await other.put("a", "b")).toMatchObject({ created: true });
  server.close();
});

test("X3: a right that is taken before the second attempt says nothing of the first", async () => {
  const server = createTcpServer((socket) => socket.once("data", () => socket.destroy()));
  const denied = { code: "PERMISSION_DENIED", error: "no", outcome: "not_applied" };
  const { url, server: refusing } = await answering(403, JSON.stringify(denied));
  const client = clientOf({ endpoints: [await listen(server), url] });
  const facts = { code: "PERMISSION_DENIED", status: 403 };
  expect(await failureOf(client.put("a", "b"))).toMatchObject({ ...facts, outcome: "unknown" });
  expect(await failureOf(client.put("a", "b"))).toMatchObject({ ...facts, outcome: "not_applied" });
  server.close();
  refusing.close();
});

test("X1: a write of which nobody knows is repeated only while it is remembered", async () => {
  const server = createTcpServer((socket) => socket.on("error", () => {}).resume());
  const timeoutsMs: number[] = [];
  server.on("connection", (socket) => {
    socket.once("data", (head) => {
      timeoutsMs.push(Number(/quorate-timeout-ms: (\d+)/.exec(String(head))?.[1]));
    });
  });
  const client = clientOf({ endpoints: [await listen(server)], timeoutMs: 300_000 });
  expect(await failureOf(client.put("a", "b"))).toMatchObject({
    code: "NO_ANSWER",
    outcome: "unknown",
  });
  // Each attempt waits for the whole time that it announces.
  expect(timeoutsMs.reduce((sum, ms) => sum + ms)).toBeLessThanOrEqual(REPEAT_MAX_MS);
  expect(timeoutsMs.length).toBeGreaterThan(1);
  // What is sent by then may arrive as much later.
  expect(2 * REPEAT_MAX_MS).toBeLessThanOrEqual(RESPONSE_MIN_MS);
  server.close();
});

test("whoever is no Quorate is not taken for it", async () => {
  const server = createServer((_, response) => response.end("{}"));
  const client = clientOf({ endpoints: [await listen(server)] });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "BAD_ANSWER", outcome: "unknown", status: 200 });
  server.close();
});

test("retries are a tenth of the requests in the long run, however many fail", async () => {
  const code = { code: "OVERLOADED", error: "too much", outcome: "not_applied", retryable: true };
  const { url, count, server } = await answering(503, JSON.stringify(code));
  // Time enough for all the retries that there may be.
  const client = clientOf({ endpoints: [url], timeoutMs: 20_000 });
  const calls = Array.from({ length: 300 }, () => client.put("a", "b").catch((error) => error));
  const errors = await Promise.all(calls);
  for (const error of errors) expect(error).toBeInstanceOf(QuorateError);
  expect(errors[0]).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  expect(count()).toBeGreaterThanOrEqual(300 + 100);
  expect(count()).toBeLessThanOrEqual(300 + 100 + 30);
  server.close();
});

test("a refused write is not retried so late that its outcome would be unknown", async () => {
  const code = { code: "OVERLOADED", error: "too much", outcome: "not_applied", retryable: true };
  const { url, count, server } = await answering(503, JSON.stringify(code));
  onTestFinished(() => void server.close());
  // After the first attempt there is time for the longest pause, and for little else.
  const times = [0, 30_000 - 120, 30_000];
  const clock = vi.spyOn(performance, "now").mockImplementation(() => times[count()] ?? 0);
  onTestFinished(() => clock.mockRestore());
  const error = await failureOf(clientOf({ endpoints: [url], timeoutMs: 30_000 }).put("a", "b"));
  expect(error).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  expect(count()).toBe(1);
});

test("nobody waits for a lock of a cluster that is not there", async () => {
  const client = clientOf({ endpoints: await deadUrls(3), timeoutMs: 300 });
  const waitMs = 60_000;
  // A simulated clock, which advances with each reading.
  let now = performance.now();
  const begun = now;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (now += 20));
  onTestFinished(() => clock.mockRestore());
  const error = await failureOf(client.lock("l", { waitMs }));
  expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not_applied" });
  expect(now - begun).toBeLessThan(waitMs);
});
