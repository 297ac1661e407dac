/** Measures reads, puts and events at a follower, and checks the conditions of the measurement. */
import { must } from "../../src/lib/assert.ts";
import type { ServerCluster } from "./cluster.ts";
import {
  type Benchmark,
  type FollowerTimes,
  type Measured,
  runBenchmark,
  runFollowerLoad,
  underOneLeader,
} from "./loads.ts";
import { delaySyncs } from "./slow-syncs.ts";

/** The proxy's timer for each direction can fire up to a millisecond early. */
const TIMER_SLACK_MS = 2;

export function readAtFollower(
  cluster: ServerCluster,
  load: Pick<Benchmark, "clients" | "count">,
): Promise<Measured> {
  return underOneLeader(cluster, async (leader) => {
    const reads = { ...load, work: "range", at: cluster.after(leader) } as const;
    const figures = await runBenchmark(cluster, reads);
    checkDelay(figures.shortest, cluster.roundTripMs);
    return figures;
  });
}

/** Moves a follower away from the other nodes, where it stays. */
export function measureFarMember(cluster: ServerCluster): Promise<FollowerTimes> {
  return underOneLeader(cluster, async (leader) => {
    cluster.moveAway(cluster.after(leader));
    const times = await runFollowerLoad(cluster, leader);
    checkDelay(times.shortestPut, cluster.farRoundTripMs);
    checkDelay(times.shortestEvent, cluster.farRoundTripMs / 2);
    return times;
  });
}

export function measureSlowFollower(
  cluster: ServerCluster,
  syncMs: number,
): Promise<FollowerTimes> {
  return underOneLeader(cluster, async (leader) => {
    const pid = must(cluster.pids[cluster.after(leader)], "the follower is not running");
    const injector = await delaySyncs(cluster, pid, syncMs);
    try {
      return await runFollowerLoad(cluster, leader);
    } finally {
      await injector.detach();
    }
  });
}

/** Throws if an operation took less than the delay of the links that it must cross. */
export function checkDelay(tookMs: number, delayMs: number): void {
  if (tookMs >= delayMs - TIMER_SLACK_MS) return;
  throw new Error(`an operation took ${tookMs} ms, so the delay of ${delayMs} ms did not apply`);
}
