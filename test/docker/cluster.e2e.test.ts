/** Three containers of the image, which are killed, partitioned and replaced. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { call } from "../support/client.ts";
import { countStalls } from "../support/stable-leader.ts";
import { eventually, until } from "../support/until.ts";
import { DockerCluster, type DockerNode } from "./docker-cluster.ts";
import { engineMissing } from "./engine.ts";

describe.skipIf(engineMissing !== null)(engineMissing ?? "three containers", () => {
  let cluster: DockerCluster;
  beforeAll(async () => {
    cluster = await DockerCluster.start();
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  /**
   * Checks that a returning node follows `next`. Another leader is accepted only if the other nodes
   * have stalled since `next` was elected, at which point their stall count was `stalls`.
   */
  async function expectToFollow(node: DockerNode, next: DockerNode, stalls: number) {
    const status = await until("the node knows a leader", async () => {
      const found = await node.status();
      return found.leader !== null && found;
    });
    if (status.leader !== next.name && (await countStalls(cluster.others(node))) > stalls) return;
    expect(status).toMatchObject({ role: "follower", leader: next.name });
  }

  test("all nodes become healthy and replicate writes", async () => {
    await cluster.healthy();
    for (const node of cluster.nodes) {
      await node.put("written by", node.name);
      for (const other of cluster.others(node))
        expect(await other.get("written by")).toBe(node.name);
    }
  });

  test("followers redirect clients to the leader's client URL", async () => {
    // Leadership may move while the nodes are asked.
    await eventually(async () => {
      const leader = await cluster.leader();
      for (const { url } of cluster.others(leader)) {
        const response = await fetch(`${url}/keys/sent/`, {
          method: "PUT",
          headers: { "content-type": "application/json", "quorate-forward": "never" },
          body: '{"value":"on"}',
        });
        expect(response).toMatchObject({ status: 200, url: `${leader.url}/keys/sent/` });
      }
    });
  });

  test("a killed leader is replaced, and rejoins as a follower", async () => {
    const old = await cluster.leader();
    await old.put("k", "before");
    await old.kill();
    const stalls = await countStalls(cluster.others(old));
    const next = await cluster.leader(cluster.others(old));
    expect(await next.get("k")).toBe("before");
    await next.put("k", "after");

    await old.start();
    const reads = async () => (await old.get("k")) === "after";
    await until("the killed node has caught up", reads);
    await expectToFollow(old, next, stalls);
  });

  test("a partitioned leader is replaced, and rejoins as a follower", async () => {
    const old = await cluster.leader();
    await cluster.unplug(old);
    const stalls = await countStalls(cluster.others(old));
    const next = await cluster.leader(cluster.others(old));
    await next.put("k", "while it was away");
    const hasSteppedDown = async () => (await old.status()).role !== "leader";
    await until("the old leader steps down", hasSteppedDown);
    expect(await old.get("k", "2s")).toBeNull();

    await cluster.plug(old);
    const reads = async () => (await old.get("k")) === "while it was away";
    await until("the node has caught up", reads);
    await expectToFollow(old, next, stalls);
  });

  test("new containers with the old volumes have the old data", async () => {
    const [first] = cluster.nodes;
    if (first === undefined) throw new Error("no nodes");
    await first.put("durable", "yes");
    expect(await Promise.all(cluster.nodes.map((node) => node.stop()))).toEqual([0, 0, 0]);
    await cluster.removeContainers();
    await cluster.startContainers();
    for (const node of cluster.nodes) {
      const reads = async () => (await node.get("durable")) === "yes";
      await until(`${node.name} has its data`, reads);
    }
  });

  test("after docker kill, writes resume before the election timeout", async ({ annotate }) => {
    const electionMs = 5_000;
    await cluster.removeContainers();
    await cluster.startContainers({ QUORATE_ELECTION_MS: String(electionMs) });
    // A restarted node grants no vote for one election timeout.
    await sleep(electionMs);
    const old = await cluster.leader();
    const write = async ({ url }: DockerNode) => {
      const reply = await call(`${url}/keys/pause/`, { method: "POST", body: { value: "x" } });
      return reply.status === 200;
    };
    const [survivor] = cluster.others(old);
    for (const node of cluster.nodes) await until("a write succeeds", () => write(node));

    let isDead = false;
    const killing = old.kill().finally(() => (isDead = true));
    let pauseMs = 0;
    for (let lastAt = performance.now(), isLast = false; !isLast; lastAt = performance.now()) {
      isLast = isDead;
      await until("a write succeeds", () => write(survivor), { intervalMs: 1 });
      pauseMs = Math.max(pauseMs, performance.now() - lastAt);
    }
    await killing;
    await annotate(`the longest pause between two writes was ${Math.round(pauseMs)} ms`);
    expect(pauseMs).toBeLessThan(0.9 * electionMs);
  });
});
