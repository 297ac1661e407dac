/** Measures idle CPU use, memory after a compaction, failover time and restart time. */
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/support/until.ts";
import { KEY, POLLING, type ServerCluster } from "./cluster.ts";

/** Keeps the compilation and garbage collection after a start out of the idle CPU time. */
const SETTLE_SECONDS = 15;
const IDLE_SECONDS = 10;
const COMPACTED_SECONDS = 20;

/** The CPU usage of each idle node, as a percentage of one core. */
export async function idlePercent(cluster: ServerCluster): Promise<number> {
  await sleep(SETTLE_SECONDS * 1_000);
  const before = cluster.cpuSeconds;
  await sleep(IDLE_SECONDS * 1_000);
  return ((cluster.cpuSeconds - before) * 100) / IDLE_SECONDS / cluster.urls.length;
}

/** The memory of the largest node, a while after all history was compacted. */
export async function compactedMiB(cluster: ServerCluster): Promise<number> {
  const post = async (path: string, body: object) => {
    const text = await cluster.request(0, path, { body, timeoutMs: 60_000 });
    if (text === null) throw new Error(`${path} failed on ${cluster.kind.name}`);
    return JSON.parse(text) as { readonly header: { readonly revision: string } };
  };
  const { header } = await post("/v3/kv/range", { key: btoa(KEY) });
  await post("/v3/kv/compaction", { revision: header.revision, physical: true });
  await sleep(COMPACTED_SECONDS * 1_000);
  return cluster.residentMiB;
}

/** The time from kill -9 of the leader to the next write that is acknowledged, in milliseconds. */
export async function failoverMs(cluster: ServerCluster): Promise<number> {
  const leader = await cluster.leader();
  const survivor = cluster.after(leader);
  const write = () => until("a write is acknowledged", () => cluster.write(survivor), POLLING);
  await write();
  await cluster.kill(leader);
  const killedAt = performance.now();
  await write();
  const ms = performance.now() - killedAt;
  cluster.start(leader);
  await cluster.ready();
  return ms;
}

/** How long a follower takes from its start to being ready, in milliseconds. */
export async function restartMs(cluster: ServerCluster): Promise<number> {
  const follower = cluster.after(await cluster.leader());
  await cluster.kill(follower);
  const startedAt = performance.now();
  cluster.start(follower);
  await cluster.ready([follower]);
  return performance.now() - startedAt;
}
