/** Measures linearizable reads at a follower, and checks the conditions of the measurement. */
import type { ServerCluster } from "./cluster.ts";
import { type Benchmark, type Measured, runBenchmark, underOneLeader } from "./loads.ts";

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

/** A follower must ask the leader, so this throws if a read took less than a round trip. */
export function checkDelay(readMs: number, roundTripMs: number): void {
  if (readMs >= roundTripMs - TIMER_SLACK_MS) return;
  throw new Error(`a read took ${readMs} ms, so the delay of ${roundTripMs} ms did not apply`);
}
