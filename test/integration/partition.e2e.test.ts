/** Network partitions between real nodes, and recovery after they heal. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { call, get, keyUrl, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { startWithStableLeader } from "../support/stable-leader.ts";
import { eventually, until } from "../support/until.ts";

let cluster: Cluster;
beforeEach(async () => {
  cluster = await Cluster.start({ partitionable: true, stopped: true });
});
afterEach(() => cluster[Symbol.asyncDispose]());

/**
 * Isolates the leader, sends it a write, and waits until it steps down. Returns null if a stall
 * made it step down before the write arrived.
 */
async function cutOffWithWrite() {
  const old = await cluster.leader();
  cluster.isolate(old);
  const before = await until("the leader responds", () => old.status());
  const lost = call(`${keyUrl(old, "k")}?timeout=2s`, { method: "POST", body: { value: "lost" } });
  const after = await until("the leader steps down", async () => {
    const status = await old.status();
    return status?.role !== "leader" && status;
  });
  if (before.role === "leader" && after.log.last > before.log.last) return { old, lost };
  await lost;
  cluster.heal();
  return null;
}

test("an isolated leader steps down, and serves neither writes nor reads", async () => {
  for (const member of cluster.members) member.start();
  await cluster.ready();
  await eventually(async () => put(await cluster.leader(), "k", "before"));
  const { old, lost } = await until("an isolated leader has a pending write", cutOffWithWrite);
  const [follower = old] = cluster.members.filter((member) => member !== old);
  const next = await until("the others elect a new leader", async () => {
    const found = (await follower.status())?.leader ?? null;
    return found !== old.name && found;
  });
  expect(next).not.toBe(old.name);
  await eventually(() => put(follower, "k", "after"));

  const read = await call(`${keyUrl(old, "k")}?timeout=500ms`);
  expect(read.status).toBeGreaterThanOrEqual(500);
  expect(await lost).toMatchObject({ status: 504, body: { outcome: "unknown" } });

  cluster.heal();
  await cluster.ready();
  expect(await eventually(() => get(old, "k"))).toBe("after");
});

test("an isolated follower rejoins without an election", async () => {
  const leader = await startWithStableLeader(cluster);
  const follower = cluster.member("n1");
  const term = (await leader.status())?.term;
  cluster.isolate(follower);
  await until("the follower has no leader", async () => (await follower.status())?.leader === null);
  await put(leader, "k", "while it was away");

  cluster.heal();
  await until(
    "the follower has its leader again",
    async () => (await follower.status())?.leader === leader.name,
  );
  expect(await get(follower, "k")).toBe("while it was away");
  expect(await leader.status()).toMatchObject({ role: "leader", term });
});
