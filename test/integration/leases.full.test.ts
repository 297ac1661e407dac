/** Lease expiry across leader failures, leader pauses and wall clock jumps. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { call } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { LeaseRenewer } from "./lease-renewer.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";
import { WatchClient } from "../support/watch-client.ts";

const CHANGES_MAX = 5;

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start({ imports: ["test/integration/jumping-clock.ts"] });
});
afterEach(() => cluster[Symbol.asyncDispose]());

interface Put {
  readonly key: string;
  readonly ttlMs: number;
}

/** Returns when the put was sent and confirmed. The TTL started between these times. */
async function putWithTtl(nodes: readonly Member[], { key, ttlMs }: Put) {
  const sentAt = performance.now();
  const body = { value: "v", ttl: ttlMs / 1_000 };
  const reply = await callWithRetry(nodes, `/v1/kv/${key}`, { method: "PUT", body });
  expect(reply).toMatchObject({ status: 201, attempts: 1 });
  return { sentAt, confirmedAt: performance.now() };
}

/** Returns the time at which a linearizable read first found the key missing. */
async function goneAt(nodes: () => readonly Member[], key: string): Promise<number> {
  const isGone = async () => (await callWithRetry(nodes(), `/v1/kv/${key}`)).status === 404;
  await until(`${key} is gone`, isGone);
  return performance.now();
}

/** Kills the leader, waits for a new one, and restarts the killed node. */
async function changeLeader(): Promise<void> {
  const leader = await cluster.leader();
  await leader.kill();
  await cluster.leader();
  leader.start();
  await cluster.ready();
}

/**
 * Stops renewing, and checks that the key lived a full TTL after its last renewal. The key may have
 * expired already if the machine was too busy to renew it.
 */
async function expectFullTtl(renewer: LeaseRenewer, { key, ttlMs }: Put): Promise<void> {
  await renewer.stop();
  const ended = renewer.lostAt ?? (await goneAt(() => cluster.running, key));
  expect(ended - renewer.sentAt).toBeGreaterThan(ttlMs);
}

test("leader changes neither expire a key early nor restart its TTL", async () => {
  const put = { key: "ends", ttlMs: 24_000 };
  const kept = { key: "kept", ttlMs: 4_000 };
  const renewer = await LeaseRenewer.start({ nodes: cluster.members, ...kept });
  const { sentAt } = await putWithTtl(cluster.members, put);
  const ending = goneAt(() => cluster.running, put.key);
  const leftMs = async () => {
    const { body } = await callWithRetry(cluster.running, `/v1/kv/${put.key}`);
    return Number(body["ttl_ms"] ?? 0);
  };
  await until("part of the TTL has passed", async () => (await leftMs()) < put.ttlMs - 4_000);
  // Stop changing leaders well before the key expires.
  for (let change = 0; change < CHANGES_MAX; change++) {
    const before = await leftMs();
    await changeLeader();
    expect(await leftMs(), "the new leader does not restart the TTL").toBeLessThanOrEqual(before);
    if (performance.now() - sentAt > put.ttlMs / 2) break;
  }
  await expectFullTtl(renewer, kept);
  expect((await ending) - sentAt).toBeGreaterThan(put.ttlMs);
});

test("a leader paused for longer than a TTL revokes no live lease (etcd #15247)", async () => {
  const paused = await cluster.leader();
  const others = await cluster.followers();
  const kept = { key: "kept", ttlMs: 4_000 };
  const put = { key: "ends", ttlMs: 9_000 };
  const renewer = await LeaseRenewer.start({ nodes: others, ...kept });
  const watch = new WatchClient(others, "/v1/watch?prefix=&events=expire&since=0");
  const { sentAt, confirmedAt } = await putWithTtl(others, put);
  const before = await call(`${paused.url}/v1/kv/${kept.key}`);

  paused.process.signal("SIGSTOP");
  const ended = await goneAt(() => others, put.key);
  expect(ended - sentAt).toBeGreaterThan(put.ttlMs);

  // According to the paused leader's stale state, the renewed key expired long ago.
  expect(performance.now() - confirmedAt).toBeGreaterThan(2 * kept.ttlMs);
  paused.process.signal("SIGCONT");
  const follows = async () => (await paused.status())?.role === "follower";
  await until("the resumed node is a follower", follows);
  const target = renewer.renewals + 10;
  await until("the lease is renewed repeatedly", () => renewer.renewals >= target);
  for (const member of cluster.members) {
    const { status, body } = await call(`${member.url}/v1/kv/${kept.key}`);
    expect({ status, body }).toMatchObject({
      status: 200,
      body: { create_revision: before.body["create_revision"] },
    });
  }
  await expectFullTtl(renewer, kept);
  const expired = () => watch.messages.filter(({ event }) => event === "expire");
  await until("both expire events arrive", () => expired().length >= 2);
  await watch.close();
  expect(expired().map(({ data }) => data["key"])).toEqual([put.key, kept.key]);
});
