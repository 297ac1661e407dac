/** Measures idle CPU use, memory after a compaction, failover time and restart time. */
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/support/until.ts";
import { KEY, POLLING, type ServerCluster } from "./cluster.ts";

/** Keeps the compilation and garbage collection after a start out of the idle CPU time. */
const SETTLE_SECONDS = 15;
const IDLE_SECONDS = 10;
const COMPACTED_SECONDS = 20;
/** A restarted member grants no vote for one election timeout. */
const STEADY_MS = 1_000;
const HEARTBEAT_MS_MAX = 100;
const FAILOVER_MS_MAX = 60_000;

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
export async function killedLeaderMs(cluster: ServerCluster): Promise<number> {
  const leader = await steadyLeader(cluster);
  const [ms] = await Promise.all([nextWriteMs(cluster, leader), cluster.kill(leader)]);
  cluster.start(leader);
  await cluster.ready();
  return ms;
}

/** The same time for a leader that is suspended, so that its connections stay open. */
export async function frozenLeaderMs(cluster: ServerCluster): Promise<number> {
  const leader = await steadyLeader(cluster);
  cluster.signal("SIGSTOP", [leader]);
  const ms = await nextWriteMs(cluster, leader);
  cluster.signal("SIGCONT", [leader]);
  await cluster.ready();
  return ms;
}

/** Resolves at a random moment between two heartbeats. */
async function steadyLeader(cluster: ServerCluster): Promise<number> {
  for (const at of cluster.urls.keys())
    await until("a write is acknowledged", () => cluster.write(at), POLLING);
  await sleep(STEADY_MS + Math.random() * HEARTBEAT_MS_MAX);
  return cluster.leader();
}

/**
 * Starts a write at each interval, at the other nodes in turn, until one is acknowledged. etcd
 * drops a write that it has forwarded to a dead leader, so a single client would add its timeout.
 */
async function nextWriteMs(cluster: ServerCluster, leader: number): Promise<number> {
  const startedAt = performance.now();
  const others = [...cluster.urls.keys()].filter((at) => at !== leader);
  const times: number[] = [];
  for (let count = 0; times.length === 0; count++) {
    // The first write waits too, so that the old leader cannot acknowledge it.
    await sleep(POLLING.intervalMs);
    const write = cluster.write(others[count % others.length] as number);
    void write.then((isStored) => isStored && times.push(performance.now() - startedAt));
    if (performance.now() - startedAt > FAILOVER_MS_MAX) throw new Error("no write succeeds");
  }
  return times[0] as number;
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
