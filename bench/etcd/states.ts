/** Measures idle CPU use, failover time and restart time. */
import { setTimeout as sleep } from "node:timers/promises";
import { type ServerCluster, until } from "./cluster.ts";

/** The CPU usage of each idle node, as a percentage of one core. */
export async function idlePercent(cluster: ServerCluster, seconds: number): Promise<number> {
  const before = cluster.cpuSeconds;
  await sleep(seconds * 1_000);
  return ((cluster.cpuSeconds - before) * 100) / seconds / cluster.urls.length;
}

/** The time from kill -9 of the leader to the next write that is acknowledged, in milliseconds. */
export async function failoverMs(cluster: ServerCluster): Promise<number> {
  const leader = await cluster.leader();
  const write = () => until("a write is acknowledged", () => cluster.write(cluster.after(leader)));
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
