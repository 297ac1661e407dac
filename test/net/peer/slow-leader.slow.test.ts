/**
 * A leader gives way to a majority with faster links. Raft and the real transport run together. No
 * queue holds the writes back, as on members before 0.12.0.
 */
import { expect, test } from "vitest";
import { type Member, type NarrowCluster, startCluster } from "./narrow-cluster.ts";
import { FAST, LAYOUTS, Links } from "./narrow-layouts.ts";

const SLOW = { mbits: 1, queueBytes: 16 * 1024 };
const WRITE_INTERVAL_MS = 200;

function leaderOf({ members }: NarrowCluster): Member | undefined {
  return members.find(({ raft }) => raft.core.role.kind === "leader");
}

/** Writes at the leader, or at the last majority in turn. Returns a function that stops. */
function keepWriting(cluster: NarrowCluster, bytes: number, isForwarded = false): () => void {
  const majority = (cluster.members.length + 1) / 2;
  let count = 0;
  const timer = setInterval(() => {
    const leader = leaderOf(cluster);
    const writer = isForwarded ? cluster.members.at(-1 - (count++ % majority)) : leader;
    if (writer === leader) leader?.propose(new Uint8Array(bytes));
    else if (leader !== undefined) void writer.forward(leader, new Uint8Array(bytes));
  }, WRITE_INTERVAL_MS);
  return () => clearInterval(timer);
}

test.each([
  { cause: "uplink", size: 3, slow: 1, bytes: 20_000 },
  { cause: "uplink", size: 5, slow: 2, bytes: 20_000 },
  { cause: "downlink", size: 3, slow: 1, bytes: 100_000 },
  { cause: "downlink", size: 5, slow: 2, bytes: 40_000 },
])(
  "$slow of $size with a slow $cause give way ($bytes bytes)",
  async ({ cause, size, slow, bytes }) => {
    const links = new Links(SLOW, (from, to) => {
      const member = cause === "uplink" ? from : to;
      return member < slow ? String(member) : null;
    });
    await using cluster = await startCluster(size, links.topology);
    const { network, members } = cluster;
    const stop = keepWriting(cluster, bytes, cause === "downlink");
    const isReplaced = () => members.indexOf(leaderOf(cluster)) >= slow;
    await network.run(35_000, isReplaced);
    expect(isReplaced()).toBe(true);
    expect([...members[0].slowCauses]).toEqual(["link"]);
    await network.run(1_000);
    const leader = leaderOf(cluster);
    const before = leader.committedBytes;
    await network.run(10 * WRITE_INTERVAL_MS);
    stop();
    expect(leader.committedBytes - before).toBeGreaterThanOrEqual(9 * bytes);
  },
);

test("among equally slow members, one leader resigns, and the next one stays", async () => {
  const links = new Links(SLOW, (from) => String(from));
  await using cluster = await startCluster(3, links.topology);
  const stop = keepWriting(cluster, 20_000);
  await cluster.network.run(80_000);
  const leader = leaderOf(cluster);
  const { term } = leader.raft.core;
  expect(leader).not.toBe(cluster.members[0]);
  expect([...leader.slowCauses]).toEqual(["link"]);
  await cluster.network.run(50_000);
  stop();
  expect([leaderOf(cluster), leader.raft.core.term]).toEqual([leader, term]);
});

test("an equally slow successor stays, although it first has one follower less", async () => {
  const links = new Links(SLOW, (from) => String(from));
  await using cluster = await startCluster(3, links.topology);
  const { network, members } = cluster;
  const stop = keepWriting(cluster, 20_000);
  await network.run(30_000, () => leaderOf(cluster) !== members[0]);
  members[0].isDown = true;
  await network.run(15_000);
  members[0].isDown = false;
  const { term } = leaderOf(cluster).raft.core;
  await network.run(40_000);
  stop();
  expect([...leaderOf(cluster).slowCauses]).toEqual(["link"]);
  expect(leaderOf(cluster).raft.core.term).toBe(term);
});

test("a leader stays if its link to a minority is slow", async () => {
  const links = new Links(SLOW, (_from, to) => (to === 2 ? "down" : null));
  await using cluster = await startCluster(3, links.topology);
  const stop = keepWriting(cluster, 50_000);
  await cluster.network.run(30_000);
  stop();
  const [{ raft, slowCauses }] = cluster.members;
  expect([raft.core.term, slowCauses.size]).toEqual([1, 0]);
});

test("a leader stays if its backlog ends by itself", async () => {
  const links = new Links(SLOW, LAYOUTS["the leader's uplink"]);
  await using cluster = await startCluster(3, links.topology);
  const [leader] = cluster.members;
  for (let count = 0; count < 50; count++) leader.propose(new Uint8Array(20_000));
  await cluster.network.run(20_000);
  expect([leader.raft.core.term, leader.committedBytes]).toEqual([1, 1_000_000]);
});

test.each([
  { length: "short", bytes: 800_000, handovers: 0 },
  { length: "long", bytes: 1_400_000, handovers: 1 },
])(
  "among equals, recurring $length bursts cause $handovers handovers",
  async ({ bytes, handovers }) => {
    const links = new Links(SLOW, (from) => String(from));
    await using cluster = await startCluster(3, links.topology);
    const stop = keepWriting(cluster, 100);
    const terms: number[] = [];
    for (let burst = 0; burst < 4; burst++) {
      leaderOf(cluster).propose(new Uint8Array(bytes));
      await cluster.network.run(28_000);
      terms.push(leaderOf(cluster).raft.core.term);
    }
    stop();
    expect(terms).toEqual(Array(4).fill(1 + handovers));
    expect(leaderOf(cluster).committedBytes).toBeGreaterThan(3 * bytes);
  },
);

test("a successor that has carried the writes gives way if its link becomes slow", async () => {
  const links = new Links(FAST, (from) => String(from));
  await using cluster = await startCluster(3, links.topology);
  const { network, members } = cluster;
  const stop = keepWriting(cluster, 20_000);
  for (let round = 0; round < 3; round++) {
    const slow = leaderOf(cluster);
    const uplink = links.topology(members.indexOf(slow), 0);
    uplink.shape = SLOW;
    await network.run(30_000, () => leaderOf(cluster) !== slow);
    expect(leaderOf(cluster)).not.toBe(slow);
    uplink.shape = FAST;
    await network.run(15_000);
  }
  stop();
});
