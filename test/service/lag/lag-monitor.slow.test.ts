/** When the clients of a lagging member learn of it, in simulated time. */
import { describe, expect, test } from "vitest";
import { notifyingSink } from "../../../src/core/watch/notifying-sink.ts";
import { EVENT_KINDS } from "../../../src/core/watch/selection.ts";
import { serviceLimits } from "../../../src/service/limits.ts";
import { ReliableCluster } from "../../verify/sim/reliable-cluster.ts";
import { leaderOf } from "../../verify/sim/sim-node.ts";
import { keyFor, linearizable, putOf } from "../lab.ts";

async function start(given = {}, limits = {}, { isProbing = true } = {}) {
  const options = { nodes: 3, trailingEntries: 20, repeatPercent: 0, windowMessages: 100 };
  const cluster = new ReliableCluster("lag", { ...options, ...given }, limits);
  const { nodes, events, network } = cluster;
  const serviceOf = (node) => cluster.services.serviceOf(node);
  for (const node of nodes) node.start();
  await cluster.runFor(3_000);
  for (const node of isProbing ? nodes : []) serviceOf(node).lag.startProbe(node.life.jobs);
  const leader = leaderOf(nodes);
  const follower = nodes.find((node) => node !== leader);
  const ended = [];
  const watch = (node) => {
    const onFailure = ({ code }) => ended.push(`${node.id} ${code}`);
    const sink = notifyingSink({ onChange() {}, onFailure });
    const selection = { key: keyFor("k"), kinds: new Set(EVENT_KINDS), withPrevious: false };
    serviceOf(node).watch({ selection, since: serviceOf(node).revision, sink }, cluster.call());
  };
  nodes.forEach(watch);
  await cluster.runFor(10_000);
  const put = (bytes) => serviceOf(leader).write(putOf("k", "x".repeat(bytes)), cluster.call());
  return {
    cluster,
    nodes,
    network,
    leader,
    follower,
    ended,
    watch,
    serviceOf,
    /** The follower gets no further entries until it acknowledges these. */
    async fillWindow() {
      for (const bytes of [9_000, 3_000, 1]) await cluster.settle(put(bytes));
    },
    async writeFor(ms) {
      for (const end = events.now + ms; events.now < end; await cluster.runFor(500))
        put(1_000).catch(() => {});
    },
    /** Delays the messages to these nodes by a growing time, so that they never stop arriving. */
    congest(targets, growth, delayMaxMs) {
      const [startedAt, deliver] = [events.now, network.deliver.bind(network)];
      network.deliver = (from, to, ...rest) => {
        const isSlow = targets.some(({ id }) => id === to);
        const ms = isSlow ? Math.min(growth * (events.now - startedAt), delayMaxMs) : 0;
        events.after(ms, () => deliver(from, to, ...rest));
      };
    },
    readStale(maxStaleMs, node = follower) {
      const call = { ...cluster.call(), consistency: "stale", maxStaleMs, minRevision: null };
      const reading = serviceOf(node).reads.get(keyFor("k"), null, call);
      return reading.then(
        () => "served",
        ({ code }) => code,
      );
    },
  };
}

const cutFrom = ({ network, nodes, follower }) =>
  network.partition(nodes.map(({ id }) => `${follower.id}>${id}`));
const cutTo = ({ network, nodes, follower }) =>
  network.partition(nodes.map(({ id }) => `${id}>${follower.id}`));
const cutAll = ({ network, nodes }) =>
  network.partition(nodes.flatMap((from) => nodes.map((to) => `${from.id}>${to.id}`)));

test.each([
  ["a hung disk", 2_200, ({ follower }) => (follower.diskFaults.hangs = true)],
  ["a link that only sends", 2_200, cutTo],
  ["a link that only receives", 4_500, cutFrom],
])("a follower with %s tells its clients within 15 s", async (_, staleAfterMs, inject) => {
  const run = await start();
  const { cluster, follower, ended } = run;
  inject(run);
  await run.fillWindow();
  await cluster.runFor(staleAfterMs);
  expect([await run.readStale(2_000), await run.readStale(6_000)]).toEqual(["TOO_STALE", "served"]);
  await cluster.runFor(10_000 - staleAfterMs);
  expect(ended).toEqual([]);
  await cluster.runFor(5_000);
  expect(ended).toEqual([`${follower.id} NO_LEADER`]);

  follower.diskFaults.release();
  run.network.heal();
  await cluster.runFor(3_000);
  expect(await run.readStale(200)).toBe("served");
  run.watch(follower);
  await cluster.runFor(15_000);
  expect(ended).toHaveLength(1);
});

test("a follower whose heartbeats are as late as its entries tells its clients", async () => {
  const run = await start();
  run.congest([run.follower], 3, 120_000);
  await run.writeFor(25_000);
  expect(run.serviceOf(run.follower).raftStatus().lastContactMs).toBeLessThan(500);
  expect(run.ended).toEqual([`${run.follower.id} NO_LEADER`]);
  expect(await run.readStale(10_000)).toBe("TOO_STALE");
  expect(() => run.watch(run.follower)).toThrow("is far behind");
  expect(run.serviceOf(run.follower).lag.hasReached("behindLeader")).toBe(true);
});

test.each([
  ["a partition", cutTo],
  ["a pause", ({ follower }) => follower.pause(30_000, false)],
])("after %s, heartbeats do not make old data count as recent", async (_, inject) => {
  const run = await start();
  const { node } = run.follower.life;
  const receive = node.receive.bind(node);
  node.receive = (messages) => receive(messages.filter(({ type }) => type !== "append"));
  inject(run);
  await run.writeFor(30_000);
  run.network.heal();
  await run.cluster.runFor(3_000);
  expect(await run.readStale(20_000)).toBe("TOO_STALE");
});

test("a leader that may have been replaced during its pause serves no max_stale", async () => {
  const run = await start();
  const { cluster, leader } = run;
  cutAll(run);
  leader.pause(7_000, false);
  await cluster.runFor(7_000);
  for (let reads = 0; reads < 20; reads++) {
    await cluster.runFor(50);
    expect(await run.readStale(1_000, leader)).toBe("TOO_STALE");
  }
});

test("requests that have waited for the end of an outage are served", async () => {
  // The outage may end between two probes.
  const run = await start({}, {}, { isProbing: false });
  const { cluster, nodes, serviceOf } = run;
  cutAll(run);
  for (const node of nodes) void serviceOf(node).tryCatchUp(1_000);
  await cluster.runFor(15_000);
  const poll = async (node) => {
    await serviceOf(node).reads.get(keyFor("k"), null, { ...linearizable(), ...cluster.call() });
    run.watch(node);
    return "watching";
  };
  const lock = async (node) => {
    const request = { name: "job", owner: node.id, ttlMs: 1_000, waitMs: 9_000 };
    return (await serviceOf(node).locks.acquire(request, cluster.call())).owner;
  };
  const results = Promise.all([...nodes.map(poll), ...nodes.map(lock)]);
  run.network.heal();
  const expected = ["watching", "watching", "watching", "n1", "n2", "n3"];
  expect(await cluster.settle(results)).toEqual(expected);
});

test.each([
  ["a hung disk", ({ follower }) => (follower.diskFaults.hangs = true)],
  ["a link that only receives", cutFrom],
])("a follower with %s is behind its leader within 15 s", async (_, inject) => {
  const run = await start();
  const { lag } = run.serviceOf(run.follower);
  let calls = 0;
  lag.whenReached("behindLeader", () => calls++);
  inject(run);
  await run.fillWindow();
  await run.cluster.runFor(10_000);
  expect([calls, lag.hasReached("behindLeader")]).toEqual([0, false]);
  await run.cluster.runFor(5_000);
  expect([calls, lag.hasReached("behindLeader")]).toEqual([1, true]);
});

test.each([
  ["an outage", cutAll],
  ["a partition", cutTo],
])("no member is behind a leader during or after %s", async (_, inject) => {
  const run = await start();
  const behind = [];
  for (const node of run.nodes)
    run.serviceOf(node).lag.whenReached("behindLeader", () => behind.push(node.id));
  for (let round = 0; round < 3; round++) {
    inject(run);
    await run.writeFor(30_000);
    expect(run.serviceOf(run.follower).lag.hasReached("behind")).toBe(true);
    run.network.heal();
    await run.cluster.runFor(5_000);
  }
  expect(behind).toEqual([]);
});

test("a healthy follower always serves a max_stale of two heartbeats", async () => {
  const run = await start();
  for (let reads = 0; reads < 100; reads++) {
    if (reads > 50) await run.fillWindow();
    await run.cluster.runFor(53);
    expect(await run.readStale(120)).toBe("served");
  }
});

describe("no watch ends", () => {
  test.each([3_000, 8_000, 60_000])("if all disks take %i ms for a sync", async (ms) => {
    const run = await start();
    for (const { diskFaults } of run.nodes) diskFaults.extraSyncMs = () => ms;
    await run.writeFor(50_000);
    expect(run.ended).toEqual([]);
  });

  test("if all disks hang before a new leader can commit, so that reads time out", async () => {
    const run = await start();
    const { cluster, nodes, leader, follower } = run;
    leader.life.node.transfer(follower.id, () => {});
    await cluster.runUntil("a new leader", 1_000, () => follower.leads);
    for (const { diskFaults } of nodes) diskFaults.hangs = true;
    await cluster.runFor(40_000);
    expect(run.serviceOf(leader).lag.level).toBe("slow");
    expect(run.ended).toEqual([]);
  });

  test("if all links are so slow that reads time out", async () => {
    // With the simulator's tiny windows, the writes would be late, and the leader would hand over.
    const run = await start({ windowBytes: 1_000_000 }, { writes: serviceLimits(0, {}).writes });
    run.congest(run.nodes, 0.2, 1_500);
    await run.writeFor(50_000);
    expect(run.serviceOf(run.follower).lag.level).toBe("slow");
    expect(run.ended).toEqual([]);
  });

  test("if all processes are paused", async () => {
    const run = await start();
    for (const node of run.nodes) node.pause(node === run.follower ? 30_000 : 32_000, false);
    await run.cluster.runFor(45_000);
    expect(run.ended).toEqual([]);
  });

  test("if there is no leader for nine seconds", async () => {
    const run = await start();
    const { network, cluster } = run;
    cutAll(run);
    await cluster.runFor(9_000);
    network.heal();
    await cluster.runFor(15_000);
    expect(run.ended).toEqual([]);
  });
});
