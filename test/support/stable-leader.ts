/**
 * For tests that assert that no election takes place. On a busy machine any process can stall for
 * longer than the usual election timeout, and an election is then correct.
 */
import { call } from "./client.ts";
import { Cluster, type Member, type Settings } from "./cluster.ts";
import { until } from "./until.ts";

/** With these flags, a node starts no election and drops no connection during a stall. */
export const LONG_TIMEOUTS = { "election-ms": 10_000, "heartbeat-ms": 400 } as const;

/**
 * Starts a stopped cluster, and returns n2, which stays the leader. Only n1 has the usual timeouts:
 * it wins the first election quickly and hands over, and cannot win another while n2 runs.
 */
export async function startWithStableLeader(
  cluster: Cluster,
  leaderSettings: Settings = {},
): Promise<Member> {
  const [first, leader] = [cluster.member("n1"), cluster.member("n2")];
  first.start();
  leader.start({ ...LONG_TIMEOUTS, "heartbeat-ms": 100, ...leaderSettings });
  for (const member of cluster.members.slice(2)) member.start(LONG_TIMEOUTS);
  await cluster.ready();
  const transfer = { method: "POST", body: { target: leader.name } } as const;
  await until(`${leader.name} leads`, async () => {
    return (await call(`${first.url}/v1/cluster/leader`, transfer)).status === 200;
  });
  await cluster.ready();
  return leader;
}

/**
 * Three voters with long timeouts, for leadership transfer tests. n1 is the first leader, because
 * it starts alone and needs no election timeout.
 */
export async function stableCluster(): Promise<Cluster> {
  const cluster = await Cluster.start({ size: 1, settings: LONG_TIMEOUTS });
  try {
    const newcomers = [await cluster.createJoiner("n2"), await cluster.createJoiner("n3")];
    for (const member of newcomers) member.start();
    await cluster.ready();
    await until("the new members are voters", async () => {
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

/** Histograms, each with the longest stall in seconds that causes no election. */
const STALL_THRESHOLDS = {
  quorate_event_loop_delay_seconds: 0.256,
  etcd_disk_wal_fsync_duration_seconds: 0.512,
};

/** How often the event loops or disks of these nodes have stalled since their start. */
export async function countStalls(nodes: readonly { readonly url: string }[]): Promise<number> {
  let stalls = 0;
  for (const { url } of nodes) {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
    const valueOf = (series: string) => {
      const line = lines.find((each) => each.startsWith(`${series} `));
      if (line === undefined) throw new Error(`${url} has no ${series}`);
      return Number(line.slice(series.length));
    };
    for (const [name, bound] of Object.entries(STALL_THRESHOLDS)) {
      stalls += valueOf(`${name}_count`) - valueOf(`${name}_bucket{le="${bound}"}`);
    }
  }
  return stalls;
}
