/** A follower with slow syncs, in a simulated cluster with the limits of production. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { BATCH_BYTES_MAX, raftOptions } from "../../../src/server/config/sizing.ts";
import { serviceLimits } from "../../../src/service/limits.ts";
import { SimLinks } from "../../verify/sim/links.ts";
import { ReliableCluster } from "../../verify/sim/reliable-cluster.ts";
import { coreOf, leaderOf, type SimNode } from "../../verify/sim/sim-node.ts";

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const TIMING = { heartbeatMs: 100, electionMs: 500, leaseDrift: null };
const LOAD_SYNCS = 12;
/** A write waits for the batch before it, and a new segment or the first batches add a sync. */
const LAG_SYNCS_MAX = 4;
/** After the follower's backlog, it saves its vote and the new leader's first entry. */
const FAILOVER_SYNCS_MAX = LAG_SYNCS_MAX + 3;

async function startCluster(): Promise<ReliableCluster> {
  const raft = { ...raftOptions(TIMING), logBytesMax: GIB };
  const storage = {
    snapshotEntries: GIB,
    snapshotLogBytes: GIB,
    // The simulated disk copies a file at each write, so large segments would be slow.
    segmentBytesMax: MIB,
    batchBytesMax: BATCH_BYTES_MAX,
  };
  const limits = { writes: serviceLimits(TIMING.electionMs, {}, GIB).writes, valueBytesMax: GIB };
  const cluster = new ReliableCluster("slow-follower", { nodes: 3, raft, ...storage }, limits);
  // Links deliver messages in order, as TCP does.
  cluster.network.links = new SimLinks(cluster.events);
  for (const node of cluster.nodes) node.start();
  const isServing = () => cluster.nodes.every(({ life }) => life?.store.commands > 0);
  await cluster.runUntil("the first command", 20_000, isServing);
  return cluster;
}

function put(cluster: ReliableCluster, node: SimNode, value: Uint8Array): void {
  const command = { type: "put", key: "key", value, conditions: [], returnPrevious: false };
  cluster.services.hasSettled = true;
  cluster.services
    .serviceOf(node)
    .write(command, cluster.call())
    .catch((error: unknown) => cluster.errors.push(error));
}

test.each([
  { syncMs: 500, valueBytes: 400_000, writesPerSync: 10 },
  { syncMs: 200, valueBytes: 40_000, writesPerSync: 100 },
  { syncMs: 1_000, valueBytes: 1_200_000, writesPerSync: 7 },
])(
  "a follower with syncs of $syncMs ms is a few syncs behind writes of $valueBytes bytes",
  async ({ syncMs, valueBytes, writesPerSync }) => {
    const cluster = await startCluster();
    const { events, nodes } = cluster;
    const leader = must(leaderOf(nodes), "there is no leader");
    const [slow, fast] = nodes.filter((node) => node !== leader);
    slow.diskFaults.extraSyncMs = () => syncMs;

    const value = new Uint8Array(valueBytes);
    let lagWrites = 0;
    for (let count = 0; count < LOAD_SYNCS * writesPerSync; count++) {
      put(cluster, leader, value);
      let isDue = false;
      events.after(syncMs / writesPerSync, () => (isDue = true));
      await cluster.runUntil("the next write", syncMs, () => isDue);
      lagWrites = Math.max(lagWrites, coreOf(leader).log.committed - coreOf(slow).log.durable);
    }
    expect.soft(lagWrites / writesPerSync).toBeLessThanOrEqual(LAG_SYNCS_MAX);

    await cluster.runFor(TIMING.heartbeatMs);
    const { lastIndex } = coreOf(leader).log;
    leader.stop("kill");
    const withinMs = 2 * TIMING.electionMs + FAILOVER_SYNCS_MAX * syncMs;
    await cluster.runUntil("a commit", withinMs, () => coreOf(fast).log.committed > lastIndex);
  },
);
