/** Requests with an idempotency key are applied once when retried after an unknown outcome. */
import { readdirSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import { call } from "../support/client.ts";
import { Cluster, type ClusterOptions, type Member } from "../support/cluster.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";

const COUNTER = "/v1/kv/counter";
const TASKS = 3;
const INCREMENTS = 200;
const TOTAL = TASKS * INCREMENTS;

let cluster: Cluster;
afterEach(() => cluster[Symbol.asyncDispose]());

async function start(options: ClusterOptions = {}): Promise<void> {
  cluster = await Cluster.start({ settings: { "snapshot-entries": 100 }, ...options });
}

function increment(nodes: readonly Member[], key: string, by = 1) {
  const headers = { "idempotency-key": key };
  return callWithRetry(nodes, `${COUNTER}/increment`, { method: "POST", body: { by }, headers });
}

/** The first response for each idempotency key. */
type Responses = Map<string, unknown>;

/** Retries each increment until it succeeds. Each increment starts at a different node. */
async function count(task: number, responses: Responses): Promise<void> {
  for (let i = 0; i < INCREMENTS; i++) {
    const key = `task-${task}-${i}`;
    const from = (task + i) % cluster.members.length;
    const nodes = [...cluster.members.slice(from), ...cluster.members.slice(0, from)];
    const { status, body, headers, attempts } = await increment(nodes, key);
    expect(status).toBe(200);
    // A first attempt is never a replay.
    if (attempts === 1) expect(headers["idempotency-replayed"]).toBeUndefined();
    responses.set(key, body["value"]);
  }
}

/** Repeats the requests on one node. Each gets its first response, and the counter stays. */
async function expectReplays(node: Member, responses: Responses): Promise<void> {
  for (const [key, value] of responses) {
    const { status, headers, body } = await increment([node], key);
    expect({ key, status, value: body["value"] }).toEqual({ key, status: 200, value });
    expect(headers["idempotency-replayed"]).toBe("true");
  }
  expect((await callWithRetry([node], COUNTER)).body).toMatchObject({ value: String(TOTAL) });
}

/** Every node refuses a different request with the same idempotency key. */
async function expectConflicts(key: string): Promise<void> {
  for (const member of cluster.running) {
    const other = await increment([member], key, 2);
    expect(other).toMatchObject({ status: 409, body: { code: "IDEMPOTENCY_CONFLICT" } });
  }
}

function hasSnapshots(member: Member): boolean {
  return readdirSync(member.dataDir).filter((name) => name.endsWith(".snap")).length > 1;
}

/** Every `step`-th response. */
function someOf(responses: Responses, step: number): Responses {
  return new Map([...responses].filter((_, at) => at % step === 0));
}

test("600 increments apply exactly once across three leader kills and a restart", async () => {
  await start();
  const responses: Responses = new Map();
  const tasks = Array.from({ length: TASKS }, (_, task) => count(task, responses));
  for (const killAt of [100, 250, 400]) {
    await until(`${killAt} increments are done`, () => responses.size >= killAt);
    const leader = await cluster.leader();
    await leader.kill();
    leader.start();
    await cluster.ready();
  }
  await Promise.all(tasks);
  // The results are exactly 1 to TOTAL, so no increment ran twice or got another's response.
  const results = [...responses.values()].map(Number).sort((a, b) => a - b);
  expect(results).toEqual(Array.from({ length: TOTAL }, (_, at) => at + 1));
  const [first] = cluster.members as [Member];
  await expectReplays(first, someOf(responses, 5));
  await expectConflicts("task-0-0");

  await until("all nodes have snapshots", () => cluster.members.every(hasSnapshots));
  await Promise.all(cluster.members.map((member) => member.kill()));
  for (const member of cluster.members) member.start();
  await cluster.ready();
  for (const member of cluster.members) await expectReplays(member, someOf(responses, 20));
  await expectConflicts("task-0-0");
});

test("a node that caught up from a snapshot deduplicates retries of writes it missed", async () => {
  await start();
  const [late] = (await cluster.followers()) as [Member];
  await late.kill();
  const others = cluster.running;
  const responses: Responses = new Map();
  for (let i = 1; i <= TOTAL; i++) {
    const key = `missed-${i}`;
    responses.set(key, (await increment(others, key)).body["value"]);
  }
  const process = late.start();
  await process.waitForLog(/^snapshot \d+ installed/);
  await until("the node is ready", () => late.isReady());
  await expectReplays(late, someOf(responses, 20));
  await expectConflicts("missed-1");

  // The node still replays them after the leader is killed.
  const leader = await cluster.leader();
  await leader.kill();
  await expectReplays(late, someOf(responses, 50));
  await expectConflicts("missed-1");
});

test("a retry returns the original result if the leader's response was lost", async () => {
  await start({ partitionable: true });
  const leader = await cluster.leader();
  const [asked, other] = (await cluster.followers()) as [Member, Member];
  leader.proxy?.dropResponses(asked.name);
  const request = {
    method: "POST",
    body: { by: 1 },
    headers: { "idempotency-key": "lost" },
  } as const;
  const lost = await call(`${asked.url}${COUNTER}/increment`, request);
  expect(lost).toMatchObject({ status: 504, body: { outcome: "unknown" } });
  const retried = await increment([other], "lost");
  expect(retried).toMatchObject({ status: 200, body: { value: 1 } });
  expect(retried.headers["idempotency-replayed"]).toBe("true");
  cluster.heal();
  const again = await increment([asked], "lost");
  expect(again).toMatchObject({ status: 200, body: { value: 1 } });
  expect(again.headers["idempotency-replayed"]).toBe("true");
  expect((await callWithRetry([asked], COUNTER)).body).toMatchObject({ value: "1" });
});
