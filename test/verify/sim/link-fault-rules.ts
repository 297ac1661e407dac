/** Checks the handovers for slow links beside cut links, snapshots and links that change. */
import { assert } from "../../../src/lib/assert.ts";
import type { LinkCluster, StartCluster } from "./link-cluster.ts";
import { BYTES_PER_MS_AND_MBIT, FAST } from "./links.ts";
import { TIMEOUT_MS } from "./reliable-cluster.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";

const SLOW = { ...FAST, upMbits: 1 };
const WRITE_BYTES = 20_000;
const HANDOVER_MS_MAX = 45_000;
/** This is long enough for an overload to count as lasting. */
const SLOW_PERIOD_MS = 17_000;

/** Writes twice as much as a slow leader's uplink carries. */
function overloadSlowLeader(cluster: LinkCluster): void {
  const { nodes } = cluster;
  const bytesPerMs = (2 * SLOW.upMbits * BYTES_PER_MS_AND_MBIT) / (nodes.length - 1);
  cluster.writeEvery(WRITE_BYTES / bytesPerMs, WRITE_BYTES, nodes);
}

/**
 * The leader's uplink is too slow, and the other members cannot reach each other. Writes may fail,
 * but some member keeps serving reads, and failed handovers are not repeated at once.
 */
export async function slowBesideCutLinks(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, leader, events } = cluster;
  cluster.cutBetween(nodes.filter((node) => node !== leader));
  cluster.shape([leader], SLOW);
  // Large writes keep the leader's log far ahead of all others.
  if (random.chance(50)) cluster.writeEvery(5_000, 2_000_000 / (nodes.length - 1), [leader]);
  else overloadSlowLeader(cluster);
  // Of five members, the successor cannot win, so the old leader must be elected again.
  const pauseMsMax = (nodes.length === 3 ? 6 : 8) * leader.life.raft.core.options.electionMs;
  let readAt = events.now;
  for (const end = events.now + 80_000; events.now < end; await cluster.runFor(500)) {
    for (const node of nodes) cluster.read(node, () => (readAt = events.now));
    if (leader.life.node.status().transferTo !== null)
      cluster.sometimes.saw("a handover was tried beside cut links");
    assert(events.now - readAt < pauseMsMax, "no member serves reads");
  }
  const elections = cluster.electedAt.length;
  assert(elections <= 1, `${elections} elections, although only one member reaches all others`);
  return cluster;
}

/** If every quorum needs a snapshot, the leader stays, and writes resume after the transfer. */
export async function quorumNeedsSnapshots(start: StartCluster): Promise<LinkCluster> {
  // Each chunk takes a round trip, so the transfer lasts longer than an overload may.
  const snapshots = { snapshotLogBytes: 200_000, trailingEntries: 0, snapshotChunkBytes: 2_000 };
  const cluster = await start({ nodes: 5, ...snapshots });
  const { random, nodes, leader, events, writes } = cluster;
  const [second, down, ...behind] = nodes.filter((node) => node !== leader);
  for (const node of behind) node.stop("power");
  for (let count = random.between(40, 60); count > 0; count--) {
    cluster.write(leader, WRITE_BYTES, { key: `key${count}` });
    await cluster.runFor(50);
  }
  await cluster.runFor(2_000);
  cluster.shape(behind, { ...FAST, delayMs: 20 });
  for (const node of behind) node.start();
  await cluster.runFor(2_000);
  down.stop("power");
  const stoppedAt = events.now;
  cluster.writeEvery(200, 100, [leader, second]);
  const hasResumed = () => writes.some(({ sentAt, isStored }) => isStored && sentAt >= stoppedAt);
  while (!hasResumed()) {
    await cluster.runFor(500);
    assert(cluster.electedAt.length === 0, "snapshots caused an election");
    assert(events.now - stoppedAt < 60_000, "writes did not resume after the snapshots");
  }
  assert(events.now - stoppedAt > 3 * TIMEOUT_MS, "the snapshots were too short for this rule");
  return cluster;
}

/** If all uplinks keep changing together, the leadership does not return to a slow leader soon. */
export async function linksChangeTogether(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start({ nodes: 3 });
  const { random, nodes } = cluster;
  const fastMs = random.pick([20_000, 25_000]);
  overloadSlowLeader(cluster);
  for (let cycle = 0; cycle < 3; cycle++) {
    cluster.shape(nodes, { ...FAST, upMbits: 10 });
    await cluster.runFor(fastMs);
    cluster.shape(nodes, SLOW);
    await cluster.runFor(SLOW_PERIOD_MS);
  }
  const elections = cluster.electedAt.length;
  assert(elections < nodes.length, `three slow periods caused ${elections} elections`);
  if (elections > 0) cluster.sometimes.saw("a leader handed over while all links changed together");
  return cluster;
}

/** If the slow link moves from the leader to its successor, the successor gives way too. */
export async function slowLinkMoves(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, writes, events } = cluster;
  const former: SimNode[] = [];
  const hasNewLeader = () => leaderOf(nodes.filter((node) => !former.includes(node)))?.leads;
  overloadSlowLeader(cluster);
  while (former.length < 2) {
    const { leader } = cluster;
    cluster.shape(former, FAST);
    cluster.shape([leader], SLOW);
    former.push(leader);
    await cluster.runUntil("a handover", HANDOVER_MS_MAX, hasNewLeader);
    await cluster.runFor(random.between(12_000, 15_000));
  }
  const recent = writes.filter(({ sentAt }) => sentAt > events.now - TIMEOUT_MS);
  assert(
    recent.some(({ isStored }) => isStored),
    "writes fail under a leader with a fast link",
  );
  return cluster;
}
