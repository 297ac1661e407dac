/** Checks that a burst on top of the usual writes has no lasting effect on leadership. */
import { assert } from "../../../src/lib/assert.ts";
import type { LinkCluster } from "./link-cluster.ts";
import { BYTES_PER_MS_AND_MBIT, FAST } from "./links.ts";
import { TIMEOUT_MS } from "./reliable-cluster.ts";

const USUAL_BYTES = 9_000;
const BURST_BYTES = 50_000;
const RECOVERY_MS = 30_000;
const BURST_INTERVAL_MS = 25_000;

/**
 * Only the leader's uplink can carry the usual writes. They succeed again within 30 s of the end of
 * a burst, even if the leader has handed over during it.
 */
export async function burstOnFastLeader(start: () => Promise<LinkCluster>): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, leader, writes, events } = cluster;
  const mbits = 10;
  cluster.shape(nodes, { ...FAST, upMbits: random.pick([1, 2]) });
  cluster.shape([leader], { ...FAST, upMbits: mbits });
  const bytesPerMs = (mbits * BYTES_PER_MS_AND_MBIT) / (nodes.length - 1);
  cluster.writeEvery(USUAL_BYTES / (bytesPerMs / 3), USUAL_BYTES, [leader]);
  await cluster.runFor(5_000);
  await burst(cluster, { bytesPerMs, ms: random.pick([13_000, 20_000]) });
  await cluster.runFor(RECOVERY_MS);
  const recoveredAt = events.now;
  await cluster.runFor(2 * TIMEOUT_MS);
  const failed = writes.filter(
    ({ sentAt, isStored }) => sentAt >= recoveredAt && isStored === false,
  );
  assert(failed.length === 0, `${failed.length} usual writes failed long after a burst`);
  if (cluster.electedAt.length > 0)
    cluster.sometimes.saw("a burst deposed the only leader with a fast link");
  return cluster;
}

/** On equal links, which the usual writes fill to a third, recurring bursts cause one series. */
export async function burstsAmongEquals(start: () => Promise<LinkCluster>): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, events } = cluster;
  const mbits = random.pick([2, 4]);
  cluster.shape(nodes, { ...FAST, upMbits: mbits, delayMs: random.pick([0, 20]) });
  const bytesPerMs = (mbits * BYTES_PER_MS_AND_MBIT) / (nodes.length - 1);
  cluster.writeEvery(USUAL_BYTES / (bytesPerMs / 3), USUAL_BYTES, nodes);
  const ms = random.pick([6_000, 13_000]);
  for (let count = 0; count < 4; count++) {
    const startedAt = events.now;
    await burst(cluster, { bytesPerMs, ms });
    await cluster.runFor(startedAt + BURST_INTERVAL_MS - events.now);
  }
  const elections = cluster.electedAt.length;
  assert(elections <= (nodes.length - 1) / 2, `four bursts caused ${elections} elections`);
  if (elections > 0) cluster.sometimes.saw("a burst caused a handover among equal links");
  return cluster;
}

/**
 * Writes what the leader's link carries in `ms`, or twice that if the writes are spread over that
 * time. The writers may wait for longer than the default timeout.
 */
async function burst(
  cluster: LinkCluster,
  { bytesPerMs, ms }: { bytesPerMs: number; ms: number },
): Promise<void> {
  const { random, nodes, events } = cluster;
  const node = random.pick([nodes.find(({ leads }) => leads) ?? nodes[0], random.pick(nodes)]);
  const isSpread = random.chance(50);
  const timeoutMs = isSpread ? TIMEOUT_MS : random.pick([TIMEOUT_MS, 4 * TIMEOUT_MS]);
  const count = ((isSpread ? 2 : 1) * ms * bytesPerMs) / BURST_BYTES;
  cluster.trace(`a burst of ${ms} ms at ${node.id}: ${JSON.stringify({ isSpread, timeoutMs })}`);
  for (let at = 0; at < count; at++) {
    const write = () => cluster.write(node, BURST_BYTES, { timeoutMs });
    events.after(isSpread ? Math.round((at * ms) / count) : 0, write);
  }
  await cluster.runFor(ms);
}
