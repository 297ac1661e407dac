/** MIT 6.5840, lab 3B: log replication, and its cost in messages and bytes. */
import { must } from "../../../src/lib/assert.ts";
import { expect, test } from "vitest";
import type { SimNode } from "../sim/sim-node.ts";
import { sized } from "../../support/sized.ts";
import { Cluster, ELECTION_TIMEOUT_MS } from "./harness.ts";

const TWO_ELECTIONS_MS = 2 * ELECTION_TIMEOUT_MS;
const HALF_ELECTION_MS = ELECTION_TIMEOUT_MS / 2;
/** The number of uncommitted entries that each isolated leader gets, as in the lab. */
const BAD_ENTRIES = 50;

/** Submits a command to a leader. Returns the command's number if it is committed next. */
function submitTo(cluster: Cluster, leader: SimNode): number {
  const taken = cluster.submit(leader, cluster.text());
  expect(taken).toHaveProperty("index");
  return cluster.commandCount + 1;
}

test("each command commits on all nodes, in order (BasicAgree)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  for (let number = 1; number <= 3; number++) {
    expect(cluster.nCommitted(number)).toBe(0);
    expect(cluster.one(3)).toBe(number);
  }
});

test("each command is sent to each follower about once (RPCBytes)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const before = cluster.network.traffic.bytes;
  for (let i = 0; i < 10; i++) cluster.one(3, { text: cluster.text(5_000) });
  const bytes = cluster.network.traffic.bytes - before;
  expect(bytes).toBeGreaterThan(2 * 50_000);
  expect(bytes).toBeLessThanOrEqual(3 * 50_000 + 50_000);
});

test("commits continue without one follower, but not without both (FollowerFailure)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const first = cluster.checkOneLeader();
  cluster.disconnect(must(cluster.others(first)[0], "there is no follower"));
  cluster.one(2);
  cluster.run(ELECTION_TIMEOUT_MS);
  expect(cluster.one(2)).toBe(3);

  const leader = cluster.checkOneLeader();
  cluster.disconnect(...cluster.others(leader));
  expect(submitTo(cluster, leader)).toBe(4);
  cluster.run(TWO_ELECTIONS_MS);
  expect(cluster.nCommitted(4)).toBe(0);
});

test("commits continue after one leader fails, but not after two (LeaderFailure)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  cluster.disconnect(cluster.checkOneLeader());
  cluster.one(2);
  cluster.run(ELECTION_TIMEOUT_MS);
  expect(cluster.one(2)).toBe(3);

  cluster.disconnect(cluster.checkOneLeader());
  for (const node of cluster.nodes) cluster.submit(node, cluster.text());
  cluster.run(TWO_ELECTIONS_MS);
  expect(cluster.nCommitted(4)).toBe(0);
});

test("a disconnected follower catches up when it reconnects (FailAgree)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const follower = must(cluster.others(cluster.checkOneLeader())[0], "there is no follower");
  cluster.disconnect(follower);
  cluster.one(2);
  cluster.one(2);
  cluster.run(ELECTION_TIMEOUT_MS);
  cluster.one(2);
  cluster.one(2);

  cluster.connect(follower);
  cluster.one(3);
  cluster.run(ELECTION_TIMEOUT_MS);
  expect(cluster.one(3)).toBe(7);
});

test("nothing commits until a majority reconnects (FailNoAgree)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 5 });
  cluster.one(5);
  const leader = cluster.checkOneLeader();
  const cut = cluster.others(leader).slice(0, 3);
  cluster.disconnect(...cut);
  expect(submitTo(cluster, leader)).toBe(2);
  cluster.run(TWO_ELECTIONS_MS);
  expect(cluster.nCommitted(2)).toBe(0);

  cluster.connect(...cut);
  const text = cluster.text();
  cluster.submit(cluster.checkOneLeader(), text);
  cluster.one(5);
  // The command submitted without a quorum may or may not have survived.
  expect([2, 3]).toContain(cluster.applied.indexOf(text) + 1);
});

test("concurrent commands all commit, in order (ConcurrentStarts)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  const leader = cluster.checkOneLeader();
  const outcomes: string[] = [];
  const texts = Array.from({ length: 5 }, () => cluster.text());
  // All commands are submitted in one turn, so the term cannot change between them.
  for (const text of texts) {
    cluster.submitAndWait(leader, text, ({ kind }) => outcomes.push(kind));
  }
  cluster.until(() => cluster.nCommitted(5) === 3, HALF_ELECTION_MS);
  expect(outcomes).toEqual(texts.map(() => "applied"));
  expect(cluster.applied).toEqual(texts);
});

test("a partitioned leader's uncommitted entries are discarded (Rejoin)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const first = cluster.checkOneLeader();
  cluster.disconnect(first);
  const bad = [1, 2, 3].map(() => cluster.text());
  for (const text of bad) cluster.submit(first, text);
  cluster.one(2);

  const second = cluster.checkOneLeader();
  cluster.disconnect(second);
  cluster.connect(first);
  cluster.one(2);
  cluster.connect(second);
  cluster.one(3);
  expect(cluster.applied.filter((text) => bad.includes(text))).toEqual([]);
});

test.each(sized(["a"], ["a", "b", "c", "d"]))(
  "long conflicting logs are repaired quickly (Backup, seed %s)",
  (seed) => {
    const cluster = new Cluster({ seed, nodes: 5 });
    const submitBad = (leader: SimNode) => {
      for (let i = 0; i < BAD_ENTRIES; i++) submitTo(cluster, leader);
    };
    const submitGood = () => {
      const leader = cluster.checkOneLeader();
      for (let i = 0; i < BAD_ENTRIES; i++) submitTo(cluster, leader);
      cluster.run(HALF_ELECTION_MS);
      return leader;
    };
    cluster.one(5);
    const first = cluster.checkOneLeader();
    const [follower, ...majority] = cluster.others(first) as [SimNode, ...SimNode[]];
    cluster.disconnect(...majority);
    submitBad(first);
    cluster.run(HALF_ELECTION_MS);

    cluster.disconnect(first, follower);
    cluster.connect(...majority);
    submitGood();
    const second = cluster.checkOneLeader();
    const [other, last] = majority.filter((node) => node !== second) as [SimNode, SimNode];
    cluster.disconnect(other);
    submitBad(second);
    cluster.run(HALF_ELECTION_MS);

    cluster.disconnect(...cluster.nodes);
    cluster.connect(first, follower, other);
    submitGood();
    cluster.connect(second, last);
    const startedAt = cluster.events.now;
    const number = cluster.one(5);
    expect(number).toBe(1 + 2 * BAD_ENTRIES + 1);
    // Log repair skips whole terms, so it takes a few round trips instead of fifty.
    expect(cluster.events.now - startedAt).toBeLessThan(HALF_ELECTION_MS);
  },
);

test("elections, commits and idle time need few requests (Count)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  const requests = () => cluster.network.traffic.requests;
  const leader = cluster.checkOneLeader();
  expect(requests()).toBeGreaterThanOrEqual(1);
  expect(requests()).toBeLessThanOrEqual(30);

  cluster.one(3);
  const before = requests();
  for (let i = 0; i < 10; i++) submitTo(cluster, leader);
  expect(cluster.until(() => cluster.nCommitted(11) === 3, HALF_ELECTION_MS)).toBe(true);
  expect(requests() - before).toBeLessThanOrEqual((10 + 1 + 3) * 3);

  const idleFrom = requests();
  cluster.run(ELECTION_TIMEOUT_MS);
  const idle = requests() - idleFrom;
  expect(idle).toBeGreaterThan(0);
  expect(idle).toBeLessThanOrEqual(3 * 20);
});
