/** Invariants I14, I18 and I19 while two or three causes of trouble act together. */
import { assert } from "../../../src/lib/assert.ts";
import { bursts, distantMembers, impatientClients, manyLocks } from "./causes.ts";
import type { LinkCluster, StartCluster } from "./link-cluster.ts";
import { BYTES_PER_MS_AND_MBIT, FAST } from "./links.ts";
import { TIMEOUT_MS } from "./reliable-cluster.ts";
import { leaderOf } from "./sim-node.ts";

const RECOVERY_MS = 30_000;
const SETTLED_MS = 20_000;
/** A write needs a few round trips. */
const RESUME_MS = 500;

export const COMBINED_RULES = [
  healthyMajority,
  noHandicap,
  healthyMajority,
  failover,
  diskHandicap,
  slowedInPause,
  manyClients,
];

function drawCauses(cluster: LinkCluster, all: readonly string[], counts: number[]): Set<string> {
  const count = cluster.random.pick(counts);
  const causes = new Set<string>();
  while (causes.size < count) causes.add(cluster.random.pick(all));
  cluster.trace(`causes: ${[...causes].join(", ")}`);
  return causes;
}

async function runChecking(cluster: LinkCluster, ms: number, check: () => void): Promise<void> {
  for (const end = cluster.events.now + ms; cluster.events.now < end; check())
    await cluster.runFor(100);
}

/** A cluster without a handicap has no election and keeps its locks, whatever its clients do. */
async function noHandicap(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random } = cluster;
  const causes = drawCauses(cluster, ["distance", "bursts", "short timeouts", "locks"], [2, 3]);
  const followers = nodes.filter((node) => node !== leader);
  const checkLocks = causes.has("locks") ? await manyLocks(cluster, nodes, 100) : () => {};
  if (causes.has("distance")) distantMembers(cluster);
  const timeoutMs = causes.has("short timeouts") ? 300 : TIMEOUT_MS;
  if (causes.has("bursts"))
    bursts(cluster, random.pick([followers, nodes]), { bytes: 40_000, timeoutMs });
  if (causes.has("short timeouts")) impatientClients(cluster, nodes);
  await runChecking(cluster, 15_000, checkLocks);
  assert(cluster.electedAt.length === 0, "clients caused an election in a healthy cluster");
  return cluster;
}

/**
 * The leader's uplink is too slow for the usual writes, and a majority has fast links. Whatever
 * else is wrong, those writes succeed again within 30 s, the elections end, and locks are kept.
 */
async function healthyMajority(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random, events, writes } = cluster;
  const all = ["slow disk", "low disk", "distance", "bursts", "short timeouts", "locks"];
  const causes = drawCauses(cluster, nodes.length > 3 ? [...all, "failover"] : all, [1, 2]);
  const others = nodes.filter((node) => node !== leader);
  const [second, ...rest] = others;
  const clients = causes.has("failover") ? rest : others;
  // The renewals alone take up to a third of the slow link.
  const count = others.length === 2 ? 200 : 70;
  const checkLocks = causes.has("locks") ? await manyLocks(cluster, clients, count) : () => {};
  // The nearest member acknowledges first, so it looks like the best successor.
  cluster.shape(rest, { ...FAST, delayMs: 10 });
  if (causes.has("low disk")) cluster.lowDisks.add(second.id);
  await cluster.runFor(2_000);
  cluster.shape([leader], { ...FAST, upMbits: 1 });
  if (causes.has("distance")) distantMembers(cluster);
  if (causes.has("slow disk")) random.pick([leader, second]).diskFaults.extraSyncMs = () => 300;
  // One write from each node must fill the link for much less than a third of a lock's TTL.
  const bytes = 80_000 / others.length ** 2;
  const burst = { bytes: 2 * bytes, timeoutMs: TIMEOUT_MS };
  if (causes.has("bursts")) bursts(cluster, [random.pick(clients)], burst);
  if (causes.has("failover")) events.after(random.between(0, 15_000), () => second.stop("power"));
  const bytesPerMs = (3 * BYTES_PER_MS_AND_MBIT) / others.length;
  const timeoutMs = causes.has("short timeouts") ? 800 : TIMEOUT_MS;
  cluster.writeEvery(bytes / bytesPerMs, bytes, clients, timeoutMs);
  const onsetAt = events.now;
  await runChecking(cluster, RECOVERY_MS + SETTLED_MS, checkLocks);
  const failed = writes.filter(({ isStored, isUsual }) => isUsual && isStored === false);
  const failingMs = (failed.at(-1)?.sentAt ?? 0) - (failed[0]?.sentAt ?? 0);
  assert(failingMs < RECOVERY_MS, "writes fail for 30 s beside a healthy majority");
  const electedAt = cluster.electedAt.map((at) => at - onsetAt);
  const isSettled = electedAt.length <= 3 && electedAt.every((at) => at < RECOVERY_MS);
  assert(isSettled, `the elections did not end: ${electedAt.join(", ")} ms`);
  if (!leader.leads) cluster.sometimes.saw("a slow leader was replaced beside a second cause");
  return cluster;
}

/** A leader with a bad disk gives way to a member without a handicap, and that member stays. */
async function diskHandicap(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random } = cluster;
  const [second, ...healthy] = nodes.filter((node) => node !== leader);
  const [low, lagging] = random.pick([
    [leader, second],
    [second, leader],
  ]);
  cluster.shape(healthy, { ...FAST, delayMs: 10 });
  cluster.writeEvery(50, 1_000, nodes);
  lagging.diskFaults.extraSyncMs = () => 400;
  await cluster.runFor(random.between(0, 2_000));
  cluster.lowDisks.add(low.id);
  await cluster.runFor(RECOVERY_MS);
  assert(healthy.includes(cluster.leader), "a member with a bad disk still leads");
  assert(cluster.electedAt.length <= 2, `${cluster.electedAt.length} elections for two bad disks`);
  return cluster;
}

/** The leader gives way if many clients overload its uplink, although the queue keeps it short. */
async function manyClients(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random } = cluster;
  cluster.shape([leader], { ...FAST, upMbits: random.pick([2, 4]) });
  const bytes = random.pick([10_000, 100_000]);
  const node = random.pick([leader, random.pick(nodes)]);
  const write = () => leader.leads && cluster.write(node, bytes, { onEnd: () => next() });
  const next = () => cluster.events.after(1, write);
  for (let client = 0; client < 200; client++) next();
  await cluster.runUntil("a handover", RECOVERY_MS - TIMEOUT_MS, () => !leader.leads);
  return cluster;
}

/** A link that has become slow between two bursts costs no lock. */
async function slowedInPause(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random } = cluster;
  const checkLocks = await manyLocks(cluster, nodes, 10);
  const node = random.pick(nodes);
  const burst = () => Array.from({ length: 100 }, () => cluster.write(node, 40_000));
  if (random.chance(50)) distantMembers(cluster);
  const first = burst();
  await cluster.runUntil("the burst ends", TIMEOUT_MS, () => first.every((it) => it.isStored));
  await cluster.runFor(random.pick([100, 600, 3_000]));
  cluster.shape([leader], { ...FAST, upMbits: (nodes.length - 1) / 2 });
  burst();
  await runChecking(cluster, 15_000, checkLocks);
  if (cluster.hasFailedWrites)
    cluster.sometimes.saw("locks were kept while a burst timed out on a slowed link");
  return cluster;
}

/** Writes resume when a new leader has committed its first entry, and locks are kept. */
async function failover(start: StartCluster): Promise<LinkCluster> {
  const cluster = await start();
  const { nodes, leader, random, events } = cluster;
  const causes = drawCauses(cluster, ["large write", "short timeouts", "locks"], [1, 2]);
  const others = nodes.filter((node) => node !== leader);
  const checkLocks = causes.has("locks") ? await manyLocks(cluster, others, 100) : () => {};
  await cluster.runFor(random.between(0, 3_000));
  leader.pause(60_000, false);
  const node = random.pick(others);
  if (causes.has("large write")) cluster.write(node, 100_000);
  if (causes.has("short timeouts")) impatientClients(cluster, [node]);
  const hasCommitted = () => {
    const core = leaderOf(others)?.life.raft.core;
    return core !== undefined && core.log.termAt(core.log.committed) === core.term;
  };
  await cluster.runUntil("the first commit of a new leader", 2 * TIMEOUT_MS, hasCommitted);
  const committedAt = events.now;
  const write = cluster.write(node, 10);
  await cluster.runUntil("a write ends", 2 * TIMEOUT_MS, () => write.isStored !== null);
  const waitedMs = events.now - committedAt;
  assert(write.isStored && waitedMs < RESUME_MS, `a write took ${waitedMs} ms after a failover`);
  await runChecking(cluster, 10_000, checkLocks);
  return cluster;
}
