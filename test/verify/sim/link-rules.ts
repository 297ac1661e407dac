/** Invariants I14 and I18 on links of limited bandwidth. Each seed checks one rule. */
import { assert } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import type { SimResult } from "./cluster.ts";
import { COMBINED_RULES } from "./combined-rules.ts";
import { LinkCluster, type StartCluster } from "./link-cluster.ts";
import {
  linksChangeTogether,
  quorumNeedsSnapshots,
  slowBesideCutLinks,
  slowLinkMoves,
} from "./link-fault-rules.ts";
import { burstOnFastLeader, burstsAmongEquals } from "./burst-rules.ts";
import { BYTES_PER_MS_AND_MBIT, FAST, type LinkShape } from "./links.ts";
import { TIMEOUT_MS } from "./reliable-cluster.ts";
import { renewalsBesideLoad, writesBesideRenewals } from "./renewal-rules.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";

const MIB = 2 ** 20;
const RECOVERY_MS = 30_000;
const STEADY_MS = 10_000;
const OVERLOAD_MS = 110_000;

const LINK_RULES = [
  slowMinority,
  equallySlow,
  slowBesideCutLinks,
  singleWrite,
  slowMinority,
  linksChangeTogether,
  slowMinority,
  quorumNeedsSnapshots,
  slowMinority,
  equallySlow,
  slowBesideCutLinks,
  slowLinkMoves,
];
const LOAD_RULES = [
  renewalsBesideLoad,
  burstOnFastLeader,
  renewalsBesideLoad,
  burstsAmongEquals,
  renewalsBesideLoad,
  writesBesideRenewals,
  renewalsBesideLoad,
];

/** Returns null if the seed belongs to another mode of the simulator. */
export function linkRulesOf(seed: string): typeof LINK_RULES | null {
  if (seed.startsWith("links-")) return LINK_RULES;
  if (seed.startsWith("causes-")) return COMBINED_RULES;
  return /^load-|^(?!liveness).*[2468]7$/.test(seed) ? LOAD_RULES : null;
}

/** The number at the end of the seed selects the rule. Rejects if the rule does not hold. */
export async function runLinkRule(seed: string, lines: string[]): Promise<SimResult> {
  const random = new Prng(`${seed}/links`);
  const drawn = { nodes: random.pick([3, 5]), electionMs: random.pick([500, 1_000]) };
  const rules = linkRulesOf(seed);
  const rule = rules[Number(/\d*$/.exec(seed)[0]) % rules.length];
  const { events, writes, checker, sometimes } = await rule(async (given = {}) => {
    const options = { ...drawn, ...given };
    lines.push(`${rule.name} ${JSON.stringify(options)}`);
    const cluster = new LinkCluster(seed, { ...options, trace: (line) => lines.push(line) });
    await cluster.start();
    return cluster;
  });
  return {
    events: events.count,
    simulatedMs: events.now,
    operations: writes.length,
    answered: writes.filter(({ isStored }) => isStored).length,
    leaders: checker.leaders,
    committed: checker.committed,
    rare: [...sometimes.counts],
  };
}

/** If a majority without the leader could carry the writes, they soon succeed again. */
async function slowMinority(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, leader } = cluster;
  const others = nodes.filter((node) => node !== leader);
  const second = nodes.length === 5 ? [random.pick(others)] : [];
  const healthy = others.filter((node) => !second.includes(node));
  const shape = drawSlowLink(random);
  // A slow member that is near acknowledges first, so it looks like the best successor.
  cluster.shape(healthy, { ...FAST, delayMs: random.pick([0, 20]) });
  cluster.shape([leader, ...second], shape);
  if (random.chance(20)) second[0]?.stop("power");
  if (random.chance(15)) leader.diskFaults.extraSyncMs = () => 300;
  const mbits = Math.min(shape.upMbits / others.length, shape.downMbits);
  const bytesPerMs = random.pick([1.6, 3, 6]) * mbits * BYTES_PER_MS_AND_MBIT;
  const bytes = random.pick([10_000, 20_000, 200_000]);
  cluster.trace(`writes of ${bytes} bytes, at ${bytesPerMs} KB/s`);
  cluster.writeEvery(bytes / bytesPerMs, bytes, healthy);
  if (random.chance(50)) cluster.writeEvery(500, 100, healthy);
  await expectRecovery(cluster, healthy);
  if (random.chance(30)) {
    cluster.shape([leader, ...second], FAST);
    await cluster.runFor(STEADY_MS);
    await returnLeadership(cluster, leader);
    cluster.shape([leader, ...second], shape);
    await expectRecovery(cluster, healthy);
    cluster.sometimes.saw("a slow member led again, and gave way again");
  }
  return cluster;
}

function drawSlowLink(random: Prng): LinkShape {
  const mbits = random.pick([0.5, 1]);
  const way = random.pick(["up", "up", "both", "both", "down"]);
  return {
    upMbits: way === "down" ? FAST.upMbits : mbits,
    downMbits: way === "up" ? FAST.downMbits : mbits,
    delayMs: random.pick([0, 0, 40]),
  };
}

async function returnLeadership(cluster: LinkCluster, to: SimNode): Promise<void> {
  to.diskFaults.extraSyncMs = () => 0;
  await cluster.runFor(2_000);
  cluster.leader.life.node.transfer(to.id, () => {});
  await cluster.runUntil("the transfer", TIMEOUT_MS, () => to.leads);
}

/** The time that the leader's uplink needs for the entries in transit. */
function transitMsOf({ links }: LinkCluster, { id, life }: SimNode): number {
  const bytes = life.node.backlog.links().reduce((sum, link) => sum + link.transitBytes, 0);
  return bytes / ((links.shapes.get(id) ?? FAST).upMbits * BYTES_PER_MS_AND_MBIT);
}

/**
 * Writes succeed again within 30 s of the first that fails. Each leader that hands over may add the
 * time for the entries that are in transit when it begins.
 */
async function expectRecovery(cluster: LinkCluster, healthy: readonly SimNode[]): Promise<void> {
  const { events, nodes, writes } = cluster;
  const onsetAt = events.now;
  const handingOver = new Set<SimNode>();
  let allowedMs = RECOVERY_MS;
  for (let healthySince = events.now; events.now - healthySince < STEADY_MS + TIMEOUT_MS; ) {
    await cluster.runFor(500);
    const leader = leaderOf(nodes);
    if (leader?.life.node.status().transferTo && !handingOver.has(leader)) {
      handingOver.add(leader);
      allowedMs += transitMsOf(cluster, leader);
    }
    const failed = writes.filter(({ sentAt, isStored }) => sentAt >= onsetAt && isStored === false);
    const [first, last] = [failed.at(0)?.sentAt ?? 0, failed.at(-1)?.sentAt ?? 0];
    assert(last - first < allowedMs, "writes fail for too long beside a healthy majority");
    assert(events.now - onsetAt < OVERLOAD_MS, "a slow member still leads");
    healthySince = healthy.includes(leader) ? Math.max(healthySince, last) : events.now;
  }
}

/**
 * If all links or disks are equally slow, the cluster stores about as much as one whose leader
 * never hands over for its link. It tries at most one minority of leaders.
 */
async function equallySlow(start: StartCluster): Promise<LinkCluster> {
  const [cluster, control] = [await start(), await start({ slowLinkHandover: false })];
  const cause = await overload(cluster);
  await overload(control);
  const handoversMax = cause === "disks" ? 0 : (cluster.nodes.length - 1) / 2;
  const handovers = cluster.electedAt.length - control.electedAt.length;
  assert(handovers <= handoversMax, `the leader changed ${handovers} times among equals`);
  if (handovers > 0) cluster.sometimes.saw("a leader handed over among equally slow links");
  const [got, expected] = [outcomeOf(cluster), outcomeOf(control)];
  const comparison = `${JSON.stringify(got)}, and without handovers ${JSON.stringify(expected)}`;
  cluster.trace(comparison);
  assert(got.applied >= 0.8 * expected.applied, `too few writes were applied: ${comparison}`);
  // A slight overload fills the queues slowly, but the pause of a handover fills them at once.
  assert(got.stored >= 0.7 * expected.stored, `too few writes succeeded: ${comparison}`);
  return cluster;
}

function outcomeOf({ nodes, writes }: LinkCluster): { applied: number; stored: number } {
  return {
    applied: Math.max(...nodes.map(({ life }) => life.store.revision)),
    stored: writes.filter(({ isStored }) => isStored).length,
  };
}

async function overload(cluster: LinkCluster): Promise<string> {
  const { random, nodes } = cluster;
  const cause = random.pick(["disks", "rate", "rate", "clients", "clients", "bursts"]);
  const bytes = random.pick([10_000, 30_000]);
  const load = random.pick([0.7, 0.9, 1.2, 1.6, 3]);
  const writeMs = (bytes * (nodes.length - 1)) / BYTES_PER_MS_AND_MBIT;
  cluster.trace(`${cause}: writes of ${bytes} bytes, at ${load} times the capacity`);
  if (cause === "disks") {
    const syncMs = random.pick([700, 2_000, 6_000]);
    for (const { diskFaults } of nodes) diskFaults.extraSyncMs = () => syncMs;
  } else {
    cluster.shape(nodes, { upMbits: 1, downMbits: 1, delayMs: random.pick([0, 20]) });
  }
  if (cause === "clients") {
    for (let at = 0; at < (load * TIMEOUT_MS) / writeMs; at++)
      cluster.writeInLoop(bytes, nodes[at % nodes.length]);
  } else if (cause === "bursts") {
    cluster.writeEvery(200, 100, nodes);
    // Each large write occupies the leader's link for 8 s.
    const burstBytes = (8_000 * BYTES_PER_MS_AND_MBIT) / (nodes.length - 1);
    cluster.writeEvery(random.pick([20_000, 35_000]), burstBytes, nodes);
  } else {
    cluster.writeEvery(writeMs / load, bytes, nodes);
  }
  await cluster.runFor(OVERLOAD_MS);
  return cause;
}

/** A single write at 10 Mbit/s causes no election, although small writes time out behind it. */
async function singleWrite(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { random, nodes, leader } = cluster;
  const shape = { upMbits: 10, downMbits: 10, delayMs: random.pick([0, 30]) };
  cluster.shape(random.pick([nodes, [leader]]), shape);
  if (random.chance(80)) cluster.writeEvery(200, random.pick([100, 5_000]), nodes);
  await cluster.runFor(1_100);
  const bytes = random.pick([1.5 * MIB, 1.5 * MIB, 4 * MIB, 8 * MIB]);
  cluster.trace(`a write of ${bytes} bytes`);
  const revision = leader.life.store.revision;
  cluster.write(random.pick(nodes), bytes);
  await cluster.runFor((1.3 * bytes * nodes.length) / (10 * BYTES_PER_MS_AND_MBIT) + STEADY_MS);
  assert(cluster.electedAt.length === 0 && leader.leads, "a single write caused an election");
  if (cluster.writes.filter(({ isStored }) => isStored === false).length > 1)
    cluster.sometimes.saw("small writes timed out behind a single write");
  const hasWrite = ({ life }: SimNode) =>
    life.store.revision > revision && life.raft.core.log.bytes > bytes;
  assert(nodes.every(hasWrite), "the write did not reach all members");
  return cluster;
}
