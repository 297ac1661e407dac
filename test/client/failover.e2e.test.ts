/** Client failover and retries when nodes die, hang, or reject requests. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { WRITE_RETRY_MAX_MS } from "../../src/client/transport/attempts.ts";
import { QuorateError } from "../../src/client/index.ts";
import { RESPONSE_MIN_MS } from "../../src/core/kv/idempotency.ts";
import { until } from "../support/until.ts";
import {
  behindProxy,
  clientOf,
  clusterAndClient,
  deadUrls,
  failureOf,
  killForTest,
  urlsOf,
} from "./fixtures.ts";

let fixture: Awaited<ReturnType<typeof clusterAndClient>>;

beforeAll(async () => {
  fixture = await clusterAndClient();
});

afterAll(() => fixture.end());

/** Starts a server that returns the same response to every request. */
async function fixedResponseServer(status: number, body: string) {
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

test("500 increments are each applied once when the leader is killed", async () => {
  const { cluster } = fixture;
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
  await until("150 increments are done", () => values.length >= 150);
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

test("a write whose response is lost is retried, and applied once", async () => {
  const [first, other] = fixture.cluster.members;
  const { proxy, endpoint } = await behindProxy(first);
  const client = clientOf({ endpoints: [endpoint, other?.url ?? ""] });
  expect(await client.increment("lossy")).toMatchObject({ value: 1 });
  proxy.dropResponses("");
  const second = client.increment("lossy");
  await until(
    "the write is applied",
    async () => (await fixture.client.get("lossy"))?.value === "2",
  );
  proxy.close();
  expect(await second).toMatchObject({ value: 2, version: 2 });
  expect(await fixture.client.get("lossy")).toMatchObject({ value: "2" });
});

test("an unreachable cluster causes UNREACHABLE with outcome not_applied", async () => {
  const client = clientOf({ endpoints: await deadUrls(3) });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not_applied", retryable: true });
  expect(error).toMatchObject({ status: 0 });
  expect(await failureOf(client.get("a"))).toMatchObject({ code: "UNREACHABLE" });
  const events = client.watch({ prefix: "" });
  expect(await failureOf(events.next())).toMatchObject({ code: "UNREACHABLE" });
});

test("a write to a node that never responds has outcome unknown", async () => {
  const server = createTcpServer((socket) => socket.on("error", () => {}).resume());
  const silentUrl = await listen(server);
  const client = clientOf({ endpoints: [silentUrl], timeoutMs: 300 });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "NO_ANSWER", outcome: "unknown" });
  expect(await failureOf(client.get("a"))).toMatchObject({ outcome: "not_applied" });
  // The unresponsive server uses up half of the timeout, and the other half must outlast an
  // election.
  const other = clientOf({ endpoints: [silentUrl, ...urlsOf(fixture.cluster)], timeoutMs: 10_000 });
  expect(await other.put("a", "b")).toMatchObject({ created: true });
  server.close();
});

test("PERMISSION_DENIED on a retry leaves the outcome of the first attempt unknown", async () => {
  const server = createTcpServer((socket) => socket.once("data", () => socket.destroy()));
  const denied = { code: "PERMISSION_DENIED", error: "no", outcome: "not_applied" };
  const { url, server: refusing } = await fixedResponseServer(403, JSON.stringify(denied));
  const client = clientOf({ endpoints: [await listen(server), url] });
  const facts = { code: "PERMISSION_DENIED", status: 403 };
  expect(await failureOf(client.put("a", "b"))).toMatchObject({ ...facts, outcome: "unknown" });
  expect(await failureOf(client.put("a", "b"))).toMatchObject({ ...facts, outcome: "not_applied" });
  server.close();
  refusing.close();
});

test("a write is retried only while its idempotency key is retained", async () => {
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
  // The second attempt begins halfway through the first, and both end at the same time.
  expect(timeoutsMs[0]).toBeLessThanOrEqual(WRITE_RETRY_MAX_MS);
  expect(timeoutsMs[1]).toBeLessThanOrEqual(WRITE_RETRY_MAX_MS / 2);
  // The last retry may be delayed in transit by another `WRITE_RETRY_MAX_MS`.
  expect(2 * WRITE_RETRY_MAX_MS).toBeLessThanOrEqual(RESPONSE_MIN_MS);
  server.close();
});

test("a response from a server that is not Quorate causes BAD_ANSWER", async () => {
  const server = createServer((_, response) => response.end("{}"));
  const client = clientOf({ endpoints: [await listen(server)] });
  const error = await failureOf(client.put("a", "b"));
  expect(error).toMatchObject({ code: "BAD_ANSWER", outcome: "unknown", status: 200 });
  server.close();
});

test("the retry budget limits retries to a burst plus a tenth of the requests", async () => {
  const code = { code: "OVERLOADED", error: "too much", outcome: "not_applied", retryable: true };
  const { url, count, server } = await fixedResponseServer(503, JSON.stringify(code));
  // The timeout is long enough that only the budget limits the retries.
  const client = clientOf({ endpoints: [url], timeoutMs: 20_000 });
  const calls = Array.from({ length: 300 }, () => client.put("a", "b").catch((error) => error));
  const errors = await Promise.all(calls);
  for (const error of errors) expect(error).toBeInstanceOf(QuorateError);
  expect(errors[0]).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  expect(count()).toBeGreaterThanOrEqual(300 + 100);
  expect(count()).toBeLessThanOrEqual(300 + 100 + 30);
  server.close();
});

test("a rejected write is not retried near the deadline, to avoid an unknown outcome", async () => {
  const code = { code: "OVERLOADED", error: "too much", outcome: "not_applied", retryable: true };
  const { url, count, server } = await fixedResponseServer(503, JSON.stringify(code));
  onTestFinished(() => void server.close());
  // After the first attempt, the remaining time barely exceeds the longest backoff.
  const times = [0, 30_000 - 120, 30_000];
  const clock = vi.spyOn(performance, "now").mockImplementation(() => times[count()] ?? 0);
  onTestFinished(() => clock.mockRestore());
  const error = await failureOf(clientOf({ endpoints: [url], timeoutMs: 30_000 }).put("a", "b"));
  expect(error).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  expect(count()).toBe(1);
});

test("lock fails before waitMs if the cluster was never reachable", async () => {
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
