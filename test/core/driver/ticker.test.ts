/** When the Raft core gets its ticks, in a simulated cluster. */
import { expect, test, vi } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { put } from "../kv/fixtures.ts";
import { ELECTION_MS } from "../../verify/sim/options.ts";
import { ReliableCluster } from "../../verify/sim/reliable-cluster.ts";
import { coreOf, leaderOf } from "../../verify/sim/sim-node.ts";

async function started() {
  // These options select one tick for each heartbeat.
  const cluster = new ReliableCluster("ticks", { nodes: 3, trailingEntries: 20 });
  for (const node of cluster.nodes) node.start();
  await cluster.runFor(10 * ELECTION_MS);
  const leader = leaderOf(cluster.nodes);
  const follower = cluster.nodes.find((node) => node !== leader);
  return { cluster, leader, follower, core: coreOf(follower) };
}

test("a follower ticks only when a message of the leader wakes it", async () => {
  const { cluster, core } = await started();
  const silences = [];
  vi.spyOn(core, "noteTick").mockImplementation(() => {
    silences.push(core.now - core.heardLeaderAt);
    return 0;
  });
  await cluster.runFor(100 * core.options.tickMs);
  expect(silences.length).toBeGreaterThan(90);
  expect(new Set(silences)).toEqual(new Set([0]));
});

test("a write between two heartbeats causes no tick at a follower", async () => {
  const { cluster, leader, core } = await started();
  const { lastTickAt, options, log } = core;
  await cluster.runUntil("a tick", ELECTION_MS, () => core.lastTickAt > lastTickAt);
  await cluster.runFor(0.6 * options.tickMs);
  const [tickedAt, index] = [core.lastTickAt, log.lastIndex];
  leader.life.node.submit([encodeCommand(put("k", "v"))], () => {});
  await cluster.runUntil("the append", ELECTION_MS, () => log.lastIndex > index);
  expect(core.lastTickAt).toBe(tickedAt);
});

test("a follower keeps ticking during constant writes, and detects no pause", async () => {
  const { cluster, leader, core } = await started();
  const { mock } = vi.spyOn(core, "noteTick");
  for (let write = 0; write < 400; write++) {
    leader.life.node.submit([encodeCommand(put("k", "v"))], () => {});
    await cluster.runFor(core.options.tickMs / 20);
  }
  expect(mock.results.length).toBeGreaterThanOrEqual(10);
  expect(new Set(mock.results.map(({ value }) => value))).toEqual(new Set([0]));
});

test("a follower campaigns exactly at its election deadline", async () => {
  const { cluster, follower, core } = await started();
  for (const node of cluster.nodes) if (node !== follower) node.stop("power");
  await cluster.runFor(20);
  const { deadline } = core.electionTimer;
  await cluster.runUntil("a campaign", 2 * ELECTION_MS, () => core.role.kind !== "follower");
  expect(core.now).toBeCloseTo(deadline, 3);
});

test("a heartbeat that arrives during a pause is read before the deadline is checked", async () => {
  const { cluster, leader, follower, core } = await started();
  const { round } = core;
  // The timer is due before the first heartbeat, and the pause is too short to be detected.
  cluster.network.clog(`${leader.id}>${follower.id}`, cluster.events.now + 200);
  await cluster.runFor(20);
  core.electionTimer["at"] = cluster.events.now + 100;
  follower.pause(200, false);
  vi.spyOn(core, "noteTick").mockReturnValue(0);
  await cluster.runFor(ELECTION_MS);
  expect(core.round).toBe(round);
});

test("after a transfer, the new leader ticks at the usual interval", async () => {
  const { cluster, leader, follower, core } = await started();
  leader.life.node.transfer(follower.id, () => {});
  await cluster.runFor(ELECTION_MS);
  expect([core.role.kind, core.missedHeartbeats]).toEqual(["leader", 0]);
});

test("a sole member is elected before its first regular tick", async () => {
  const cluster = new ReliableCluster("sole", { nodes: 1 });
  const [node] = cluster.nodes;
  node.start();
  await cluster.runUntil("the start", ELECTION_MS, () => node.life?.node !== undefined);
  const core = coreOf(node);
  await cluster.runFor(core.options.tickMs / 2);
  expect(core.term).toBe(1);
});

test("one of several founders waits for its election timeout", async () => {
  const cluster = new ReliableCluster("founder", { nodes: 3 });
  for (const node of cluster.nodes) node.start();
  await cluster.runFor(ELECTION_MS / 2);
  expect(cluster.nodes.map((node) => coreOf(node).role.kind)).toEqual(Array(3).fill("follower"));
});
