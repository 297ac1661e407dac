/** Locks with paused holders and failing nodes. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { call, type Reply } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";

const URL = "/v1/locks/job";
const GUARDED = "/v1/kv/guarded";
/** Longer than any test waits. */
const LONG_S = 60;
/** Longer than a write takes on a busy machine, but short enough to wait for. */
const SHORT_S = 3;

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start();
});
afterEach(() => cluster[Symbol.asyncDispose]());

interface Held {
  readonly token: number;
  readonly key: string;
}

interface LockRequest {
  readonly owner: string;
  readonly ttl: number;
  readonly wait?: number;
}

/** Acquires the lock, retrying across nodes. A retry keeps its place in the queue. */
async function take(nodes: readonly Member[], lockRequest: LockRequest): Promise<Held> {
  const timeoutMs = LONG_S * 1_000;
  const reply = await callWithRetry(nodes, URL, { method: "POST", body: lockRequest, timeoutMs });
  expect(reply).toMatchObject({ status: 200, body: { owner: lockRequest.owner } });
  return { token: Number(reply.body["token"]), key: String(reply.body["key"]) };
}

function release(nodes: readonly Member[], token: number): Promise<Reply> {
  return callWithRetry(nodes, `${URL}?token=${token}`, { method: "DELETE" });
}

async function lockState(): Promise<Reply["body"]> {
  return (await callWithRetry(cluster.running, URL)).body;
}

/** A write that is fenced by the lock's token, as in the documentation. */
function guardedWrite(member: Member, { key, token }: Held, value: string): Promise<Reply> {
  const body = {
    compare: [{ key, create_revision: token }],
    success: [{ put: { key: "guarded", value } }],
  };
  return call(`${member.url}/v1/txn`, { method: "POST", body });
}

test("a fenced write is refused if the lock holder paused for longer than its TTL", async () => {
  const [first, second] = cluster.members as [Member, Member];
  const paused = await take([first], { owner: "a", ttl: SHORT_S });
  const done = { status: 200, body: { succeeded: true } };
  expect(await guardedWrite(first, paused, "a")).toMatchObject(done);

  // The holder does not renew, so the waiter acquires the lock when the TTL expires.
  const held = await take([second], { owner: "b", ttl: LONG_S, wait: 20 });
  expect(held.token).toBeGreaterThan(paused.token);
  expect(await guardedWrite(second, held, "b")).toMatchObject(done);

  for (const member of cluster.members) {
    const late = await guardedWrite(member, paused, "a, late");
    expect(late).toMatchObject({ status: 200, body: { succeeded: false } });
    const renewal = { method: "PUT", body: { token: paused.token, ttl: LONG_S } } as const;
    const refused = { status: 409, body: { code: "LOCK_HELD" } };
    expect(await call(member.url + URL, renewal)).toMatchObject(refused);
    const found = { status: 200, body: { value: "b", version: 2 } };
    expect(await call(member.url + GUARDED)).toMatchObject(found);
  }
});

test("only the holder's token releases the lock, through any node", async () => {
  const lost = await take(cluster.members, { owner: "a", ttl: LONG_S });
  expect(await release(cluster.members, lost.token)).toMatchObject({ body: { released: true } });
  const held = await take(cluster.members, { owner: "b", ttl: LONG_S });
  for (const member of cluster.members) {
    for (const token of [lost.token, held.token + 1, 1]) {
      expect(await release([member], token)).toMatchObject({ body: { released: false } });
    }
    const taken = await call(member.url + URL, { method: "POST", body: { owner: "c", ttl: 1 } });
    expect(taken).toMatchObject({ status: 409, body: { code: "LOCK_HELD" } });
    expect(await lockState()).toMatchObject({ holder: { owner: "b", token: held.token } });
  }
  expect(await release(cluster.members, held.token)).toMatchObject({ body: { released: true } });
  expect(await lockState()).toMatchObject({ holder: null });
});

test("waiters acquire the lock in arrival order across a leader failure", async () => {
  const leader = await cluster.leader();
  const survivors = await cluster.followers();
  const owners = ["delta", "alpha", "echo", "bravo", "charlie"];
  const first = await take(survivors, { owner: "first", ttl: LONG_S });
  const served: string[] = [];
  const tokens = [first.token];
  const waits = owners.map(async (owner, at) => {
    const isNext = async () => (await lockState())["waiting"] === at;
    await until(`${owner} is next to enqueue`, isNext);
    // Every third client waits at the leader, loses its connection, and retries elsewhere.
    const nodes = at % 3 === 0 ? [leader, ...survivors] : survivors;
    // The fourth client crashes while it holds the lock, and neither renews nor releases it.
    const dies = owner === "bravo";
    const held = await take(nodes, { owner, ttl: dies ? SHORT_S : LONG_S, wait: 30 });
    served.push(owner);
    tokens.push(held.token);
    expect(await guardedWrite(survivors[0] as Member, held, owner)).toMatchObject({ status: 200 });
    if (!dies) await release(survivors, held.token);
  });
  await until("all clients are queued", async () => (await lockState())["waiting"] === 5);

  await leader.process.kill();
  await release(survivors, first.token);
  await Promise.all(waits);
  expect(served).toEqual(owners);
  expect(tokens).toEqual([...tokens].sort((a, b) => a - b));
  expect(new Set(tokens).size).toBe(6);
  expect(await lockState()).toMatchObject({ holder: null, waiting: 0 });
  const guarded = await callWithRetry(survivors, GUARDED);
  expect(guarded.body).toMatchObject({ value: "charlie", version: 5 });
});

test("lock waiters get 503 and leave the queue when their node shuts down", async () => {
  const name = Buffer.from("etcd").toString("base64");
  const [follower] = (await cluster.followers()) as [Member];
  const lock = `${follower.url}/v3/lock/lock`;
  await take([follower], { owner: "a", ttl: LONG_S });
  await call(lock, { method: "POST", body: { name } });
  const lockRequest = { owner: "b", ttl: LONG_S, wait: LONG_S };
  const waiting = [
    call(follower.url + URL, { method: "POST", body: lockRequest }),
    call(lock, { method: "POST", body: { name } }),
    call(`${follower.url}/v3/election/campaign`, { method: "POST", body: { name } }),
  ];
  const keysIn = async (prefix: string) => {
    return (await callWithRetry(cluster.running, `/v1/kv?prefix=${prefix}&count_only=true`)).body[
      "count"
    ];
  };
  await until("client b is queued", async () => (await lockState())["waiting"] === 1);
  await until("two etcd clients wait too", async () => (await keysIn("etcd/")) === 3);
  expect(await follower.stop()).toEqual({ code: 0, signal: null });
  const replies = await Promise.all(waiting);
  expect(replies.map(({ status }) => status)).toEqual([503, 503, 503]);
  expect(replies[0]?.body).toMatchObject({ code: "SHUTTING_DOWN", outcome: "not_applied" });
  expect(await lockState()).toMatchObject({ waiting: 0 });
  expect(await keysIn("etcd/")).toBe(1);
});
