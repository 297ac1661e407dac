/** A cluster whose leader changes only on request, for tests that name the leader. */
import { Cluster, type Settings } from "../integration/cluster.ts";
import { until } from "../integration/until.ts";

/** No stall of a busy machine causes an election, or makes a member count as unreachable. */
export const STEADY: Settings = { "election-ms": 5_000 };

/** Three voters, led by n1. Only a node that starts alone leads without an election timeout. */
export async function steadyCluster(): Promise<Cluster> {
  const cluster = await Cluster.start({ size: 1, settings: STEADY });
  try {
    const newcomers = [await cluster.newcomer("n2"), await cluster.newcomer("n3")];
    for (const member of newcomers) member.start();
    await cluster.ready();
    await until("the newcomers vote", async () => {
      const response = await fetch(`${cluster.member("n1").url}/v1/cluster`);
      const { changing, members } = await response.json();
      return !changing && members.filter(({ role }) => role === "voter").length === 3;
    });
    return cluster;
  } catch (error) {
    await cluster[Symbol.asyncDispose]();
    throw error;
  }
}
