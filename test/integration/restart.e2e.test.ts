/** What a real node serves when it restarts without a quorum. */
import { expect, test } from "vitest";
import { call, get, keyUrl, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { eventually, until } from "../support/until.ts";

const READY = "ready to serve client requests";

/** The first response to a stale read, ignoring refusals while the node is starting. */
function firstStaleRead(node: Member) {
  return until("the node serves reads", async () => {
    const reply = await call(`${keyUrl(node, "k")}?consistency=stale`).catch(() => null);
    return reply !== null && reply.status !== 503 && reply;
  });
}

/** The cluster id and the revision at which a new watch starts. */
async function watchStart(node: Member) {
  const { status, headers, body } = await fetch(`${node.url}/v1/watch?key=k&consistency=stale`);
  await body.cancel();
  expect(status).toBe(200);
  return [headers.get("quorate-cluster-id"), headers.get("quorate-store-revision")];
}

test("a restarted node serves stale reads at once, but is ready only once caught up", async () => {
  await using cluster = await Cluster.start({ partitionable: true });
  const [node] = await cluster.followers();
  const other = cluster.members.find((member) => member !== node);
  await eventually(() => put(node, "k", "served"));
  const before = await watchStart(node);
  await node.stop();
  await eventually(() => put(other, "k", "missed"));

  cluster.isolate(node);
  const restarted = node.start();
  const read = await firstStaleRead(node);
  expect(read.body["value"]).toBe("served");
  expect(await watchStart(node)).toEqual(before);
  const backup = await fetch(`${node.url}/v1/admin/backup?consistency=stale`);
  expect(Buffer.from(await backup.arrayBuffer()).includes("served")).toBe(true);
  await restarted.waitForLog(/^a backup at revision \d+ may lack acknowledged writes/);

  // The node receives the leader's messages, but its own requests are dropped.
  node.proxy.heal();
  await until("the node knows a leader", async () => (await node.status())?.leader);
  const linearizable = await call(`${keyUrl(node, "k")}?timeout=200ms`);
  expect(linearizable.status).not.toBe(200);
  expect(restarted.messages("info")).not.toContain(READY);
  cluster.heal();
  await restarted.waitForLog(new RegExp(READY));
  expect((await firstStaleRead(node)).body["value"]).toBe("missed");
  expect(await eventually(() => get(node, "k"))).toBe("missed");
});

test("a clean restart of a single node gives no time back to an idle lease", async () => {
  await using cluster = await Cluster.start({ size: 1 });
  const [node] = cluster.members;
  await call(`${node.url}/v1/leases`, { method: "POST", body: { id: 7, ttl: 600 } });
  const leftMs = async () => (await call(`${node.url}/v1/leases/7`)).body["deadline_ms"];
  await until("the lease has aged", async () => (await leftMs()) < 597_000);
  await node.stop();
  await node.start().waitForLog(new RegExp(READY));
  expect(await leftMs()).toBeLessThan(597_000);
});
