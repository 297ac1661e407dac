/**
 * A narrow link costs time, but no election and no repeated transfer. Each row runs Raft and the
 * peer transport with the default timeouts, on a simulated clock.
 */
import { describe, expect, test } from "vitest";
import { Backlog } from "../../../src/core/driver/backlog.ts";
import { peerServerLimits } from "../../../src/net/peer/serving/peer-server.ts";
import { type NarrowCluster, startCluster, TIMING } from "./narrow-cluster.ts";
import { FAST, type Layout, LAYOUTS, Links } from "./narrow-layouts.ts";
import type { LinkShape } from "./narrow-network.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** The largest value by default, and the largest command. */
const VALUE_BYTES = 1.5 * MIB;
const COMMAND_BYTES = 12 * MIB;

function expectUndisturbed({ members }: NarrowCluster): void {
  const states = members.map(({ raft: { core }, losses }) => [core.term, core.leader, losses]);
  expect(states).toEqual(members.map(() => [1, "n1", 0]));
}

interface Row {
  readonly layout: keyof typeof LAYOUTS;
  readonly shape: LinkShape;
  readonly bytes: number;
  readonly count: number;
  readonly size?: number;
}

const TEN: LinkShape = { mbits: 10, queueBytes: 128 * KIB };
const DISTANT: LinkShape = { mbits: 10, queueBytes: 64 * KIB, latencyMs: 60 };
const ONE: LinkShape = { mbits: 1, queueBytes: 16 * KIB };

const WRITES: readonly Row[] = [
  { layout: "one link for all", shape: TEN, bytes: 100, count: 8 },
  { layout: "one link for all", shape: TEN, bytes: 60 * KIB, count: 16 },
  { layout: "one link for all", shape: TEN, bytes: 400 * KIB, count: 1 },
  { layout: "one link for all", shape: TEN, bytes: VALUE_BYTES, count: 3 },
  { layout: "one link for all", shape: TEN, bytes: COMMAND_BYTES, count: 1 },
  { layout: "one link for all", shape: DISTANT, bytes: VALUE_BYTES, count: 1 },
  { layout: "one link for all", shape: ONE, bytes: 60 * KIB, count: 8 },
  { layout: "a link for each direction of each pair", shape: ONE, bytes: VALUE_BYTES, count: 1 },
  { layout: "the leader's uplink", shape: TEN, bytes: VALUE_BYTES, count: 2, size: 5 },
  { layout: "the leader's downlink", shape: TEN, bytes: 60 * KIB, count: 16 },
  { layout: "the leader's downlink", shape: ONE, bytes: 5 * MIB, count: 1 },
  { layout: "the links of all but one follower", shape: TEN, bytes: 5 * MIB, count: 1, size: 5 },
];

describe.each(["the leader", "the followers"])("writes at %s cause no election", (place) => {
  test.each(WRITES)("$count of $bytes bytes, with $shape on $layout", async (row) => {
    const { bytes, count, size = 3 } = row;
    const links = new Links(row.shape, LAYOUTS[row.layout]);
    await using cluster = await startCluster(size, links.topology);
    const { network, members } = cluster;
    const [leader, ...followers] = members;
    const replies: Promise<string>[] = [];
    for (let at = 0; at < count; at++) {
      const command = new Uint8Array(bytes);
      if (place === "the leader") leader.propose(command);
      else replies.push(followers[at % followers.length].forward(leader, command));
    }
    const total = count * bytes;
    const neededBytes = total * (followers.length + Math.sign(replies.length));
    const isDone = (): boolean => members.every(({ committedBytes }) => committedBytes >= total);
    await network.run(links.limitMs(neededBytes), isDone);
    await network.run(1_000);
    expectUndisturbed(cluster);
    expect(members.map(({ committedBytes }) => committedBytes)).toEqual(members.map(() => total));
    expect(await Promise.all(replies)).toEqual(replies.map(() => "taken"));
    expect(links.carried).toBeLessThan(1.5 * neededBytes + 32 * KIB);
  });
});

/** A queue that takes more than a second to drain. */
const DEEP: LinkShape = { mbits: 1, queueBytes: 192 * KIB };
const toLastMember: Layout = (from, to) => (from === 2 || to === 2 ? `${from} ${to}` : null);

describe("a member receives at most 1.5 times the bytes that it lacks", () => {
  test.each([
    { shape: ONE, bytes: 1_000, count: 500 },
    { shape: ONE, bytes: 100_000, count: 20 },
    { shape: ONE, bytes: COMMAND_BYTES, count: 1 },
    { shape: DEEP, bytes: 100_000, count: 20 },
    { shape: { ...ONE, mbits: 2, latencyMs: 100 }, bytes: VALUE_BYTES, count: 2 },
  ])("of $count entries of $bytes bytes, with $shape and further writes", async (row) => {
    const links = new Links(FAST, toLastMember);
    await using cluster = await startCluster(3, links.topology);
    const { network, members } = cluster;
    const [leader, , behind] = members;
    behind.isDown = true;
    for (let at = 0; at < row.count; at++) leader.propose(new Uint8Array(row.bytes));
    await network.run(2_000);
    leader.step({ type: "unreachable", peer: behind.id });
    await network.run(200);
    for (const link of links.narrow) link.shape = row.shape;
    behind.isDown = false;
    const carriedBefore = links.carried;
    const writer = setInterval(() => leader.propose(new Uint8Array(2_000)), 100);
    const limitMs = new Links(row.shape, toLastMember).limitMs(row.count * row.bytes);
    const isCurrent = (): boolean => leader.committedBytes - behind.committedBytes <= 20_000;
    await network.run(limitMs, isCurrent);
    clearInterval(writer);
    await network.run(3_000);
    expect(behind.committedBytes).toBe(leader.committedBytes);
    expect(links.carried - carriedBefore).toBeLessThan(1.5 * behind.committedBytes);
    expect([leader.raft.core.term, leader.losses]).toEqual([1, 0]);
  });

  test.each([
    { layout: "one link for all", shape: TEN, bytes: 5 * MIB },
    { layout: "the leader's uplink", shape: ONE, bytes: 1_000 },
    { layout: "the leader's uplink", shape: ONE, bytes: 2.5 * MIB },
  ] as const)("of two snapshots of $bytes bytes, with $shape on $layout", async (row) => {
    const links = new Links(row.shape, LAYOUTS[row.layout]);
    await using cluster = await startCluster(3, links.topology);
    const [leader, ...followers] = cluster.members;
    const results: boolean[] = [];
    const snapshot = { name: "1-1.snap", bytes: row.bytes, term: 1 };
    for (const { id } of followers)
      leader.transport.sendSnapshot(id, snapshot, (ok) => results.push(ok));
    await cluster.network.run(links.limitMs(2 * row.bytes), () => results.length === 2);
    expect(results).toEqual([true, true]);
    expect(followers.map(({ snapshotBytes }) => snapshotBytes)).toEqual([row.bytes, row.bytes]);
    expect(links.carried).toBeLessThan(1.5 * 2 * row.bytes + 32 * KIB);
    expectUndisturbed(cluster);
  });
});

describe("a narrow link that dies during a transfer", () => {
  test.each([
    { dead: "up", bytes: 100, noticedMs: 1_600 },
    { dead: "up", bytes: COMMAND_BYTES, noticedMs: 3_100 },
    { dead: "down", bytes: 100, noticedMs: 1_600 },
    { dead: "down", bytes: COMMAND_BYTES, noticedMs: 3_100 },
  ])("of $bytes bytes is noticed, if it is the leader's $dead link", async (row) => {
    const sideOf: Layout = (from, to) => (from === 0 ? "up" : to === 0 ? "down" : null);
    const links = new Links(TEN, sideOf);
    await using cluster = await startCluster(3, links.topology);
    const { network, members } = cluster;
    const [leader] = members;
    leader.propose(new Uint8Array(row.bytes));
    await network.run(4_000);
    expectUndisturbed(cluster);
    (row.dead === "up" ? links.topology(0, 1) : links.topology(1, 0)).isDead = true;
    await network.run(1_000);
    expect(leader.raft.core.role.kind).not.toBe("leader");
    await network.run(row.noticedMs - 1_000);
    expect(leader.losses).toBeGreaterThanOrEqual(2);
  });
});

test.each([100 * KIB, COMMAND_BYTES])(
  "a leader is replaced if its link passes heartbeats, but not a write of %i bytes",
  async (bytes) => {
    const links = new Links(TEN, LAYOUTS["the leader's uplink"]);
    await using cluster = await startCluster(3, links.topology);
    const [leader, ...followers] = cluster.members;
    links.topology(0, 1).losesFullPackets = true;
    leader.propose(new Uint8Array(bytes));
    await cluster.network.run(2_000);
    expect(followers.map(({ raft }) => raft.core.role.kind)).toContain("leader");
  },
);

describe("the stream for heartbeats", () => {
  test("is kept open by pings, which take no heartbeat from the main stream", async () => {
    const links = new Links(FAST, LAYOUTS["one link for all"]);
    await using cluster = await startCluster(2, links.topology);
    const { network, members } = cluster;
    const [leader, follower] = members;
    const spares = network.connections.slice(2);
    const counts = () => ({
      messages: leader.transport.stats().get(follower.id).messages,
      sent: spares.map(({ bytesWritten }) => bytesWritten),
      received: spares.map(({ bytesRead }) => bytesRead),
    });
    expect(spares).toHaveLength(2);
    for (let round = 0; round < 3; round++) {
      const before = counts();
      await network.run(peerServerLimits(TIMING.electionMs).headersTimeoutMs);
      const after = counts();
      expect(after.messages - before.messages).toBe(50);
      expect(after.sent.map((bytes, at) => bytes > before.sent[at])).toEqual([true, true]);
      expect(after.received.map((bytes, at) => bytes > before.received[at])).toEqual([true, true]);
    }
  });

  test.each(["idle", "busy"])(
    "is replaced if it dies silently in a cluster that is %s",
    async (load) => {
      const links = new Links(TEN, LAYOUTS["the leader's uplink"]);
      await using cluster = await startCluster(3, links.topology);
      const { network, members } = cluster;
      const [leader] = members;
      const writer = setInterval(() => load === "busy" && leader.propose(new Uint8Array(100)), 20);
      await network.run(5_000);
      const byUse = network.connections.toSorted((a, b) => b.bytesWritten - a.bytesWritten);
      // The four busiest connections are the main streams between the leader and its followers.
      const spares = byUse.slice(4);
      for (const socket of spares) socket.cork();
      await network.run(7_000);
      clearInterval(writer);
      leader.propose(new Uint8Array(VALUE_BYTES));
      await network.run(5_000);
      expect(members.map(({ raft }) => raft.core.term)).toEqual([1, 1, 1]);
      expect(members[1].committedBytes).toBeGreaterThanOrEqual(VALUE_BYTES);
    },
  );

  test("is opened again after its loss, which repeats no append", async () => {
    const links = new Links(TEN, LAYOUTS["the leader's uplink"]);
    await using cluster = await startCluster(2, links.topology);
    const { network, members } = cluster;
    members[0].propose(new Uint8Array(5 * MIB));
    await network.run(1_000);
    for (const socket of network.connections.slice(2)) socket.destroy();
    await network.run(6_000);
    expect(network.connections).toHaveLength(6);
    expect(members[1].committedBytes).toBe(5 * MIB);
    expectUndisturbed(cluster);
  });
});

test("after a stream is reset, the appends that waited for it are not sent twice", async () => {
  const links = new Links(TEN, LAYOUTS["the leader's uplink"]);
  await using cluster = await startCluster(2, links.topology);
  const { network, members } = cluster;
  for (let at = 0; at < 8; at++) members[0].propose(new Uint8Array(MIB - KIB));
  await network.run(200);
  network.reset();
  await network.run(20_000, () => members[1].committedBytes === 8 * (MIB - KIB));
  expect(members[1].committedBytes).toBe(8 * (MIB - KIB));
  expect(links.carried).toBeLessThan(1.2 * 8 * MIB);
});

test("a request for digests keeps to its timeout behind a backlog", async () => {
  const links = new Links(ONE, LAYOUTS["the leader's uplink"]);
  await using cluster = await startCluster(2, links.topology);
  const [leader, follower] = cluster.members;
  leader.propose(new Uint8Array(MIB));
  const start = new Uint8Array(0);
  const request = { term: 1, round: 1, commandCount: 0, start, revision: 0, majority: null };
  let outcome = "waiting";
  void leader.transport.calls.digest(follower.id, request, 1_000).catch((error) => {
    outcome = String(error);
  });
  await cluster.network.run(1_100);
  expect(outcome).toContain("no response within 1000 ms");
  expectUndisturbed(cluster);
});

test("a forwarded batch with a small write ends after one request timeout", async () => {
  const links = new Links(ONE, LAYOUTS["the leader's downlink"]);
  await using cluster = await startCluster(2, links.topology);
  const [leader, follower] = cluster.members;
  const commands = [new Uint8Array(100), new Uint8Array(MIB)];
  let outcome = "waiting";
  void follower.transport.calls.forward(leader.id, commands, 2_000).catch((error) => {
    outcome = String(error);
  });
  await cluster.network.run(4_000);
  expect(outcome).toBe("waiting");
  await cluster.network.run(1_100);
  expect(outcome).toContain("no response within 2000 ms");
  expectUndisturbed(cluster);
});

test("the leader learns which entries of a backlog a follower has received", async () => {
  const links = new Links(ONE, LAYOUTS["a link for each direction of each pair"]);
  await using cluster = await startCluster(3, links.topology);
  const [leader, follower] = cluster.members;
  const link = () => new Backlog(leader.raft.core).links().find(({ id }) => id === follower.id);
  follower.hasHungDisk = true;
  for (let count = 0; count < 5; count++) leader.propose(new Uint8Array(50_000));
  await cluster.network.run(1_000);
  expect(link().transitBytes).toSatisfy((bytes) => bytes > 100_000 && bytes < 250_000);
  expect(link().isCongested).toBe(true);
  await cluster.network.run(5_000, () => link().transitBytes === 0);
  expect(follower.raft.core.log.bytes).toBeGreaterThan(250_000);
  expect(link()).toMatchObject({ transitBytes: 0, isCongested: false });
});
