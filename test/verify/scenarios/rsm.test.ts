/** MIT 6.5840, lab 4A: the replicated state machine, and the outcomes that it returns. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import type { SimNode } from "../sim/sim-node.ts";
import { keyFor } from "./clients.ts";
import { Cluster, ELECTION_TIMEOUT_MS, type SubmitOutcome } from "./harness.ts";

const COUNTER = keyFor("k");
const RETURN_MS = 1_000;

/** Every command writes the same key, so that key's version serves as a replicated counter. */
function countAt(node: SimNode): number {
  return must(node.life, "the node is not running").store.get(COUNTER)?.version ?? 0;
}

function counts(cluster: Cluster): number[] {
  return cluster.nodes.map((node) => (node.isUp ? countAt(node) : 0));
}

function submitMany(cluster: Cluster, node: SimNode, count: number): SubmitOutcome[] {
  const outcomes: SubmitOutcome[] = [];
  for (let i = 0; i < count; i++) {
    cluster.submitAndWait(node, cluster.text(), (outcome) => outcomes.push(outcome));
  }
  return outcomes;
}

/** The counter values that the applied commands returned. */
function counted(outcomes: readonly SubmitOutcome[]): number[] {
  return outcomes.flatMap((each) =>
    each.kind === "applied" ? [each.result.current?.version ?? 0] : [],
  );
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1);
}

test("every node applies each command once (RSM Basic)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  for (const number of upTo(10)) {
    expect(cluster.one(3)).toBe(number);
    expect(counts(cluster)).toEqual([number, number, number]);
  }
});

test("concurrent commands each get a distinct result (RSM Concurrent)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  const outcomes = submitMany(cluster, cluster.checkOneLeader(), 50);
  cluster.until(() => counts(cluster).every((count) => count === 50), RETURN_MS);
  expect(counts(cluster)).toEqual([50, 50, 50]);
  expect(counted(outcomes)).toEqual(upTo(50));
});

test("a disconnected leader catches up when it returns (RSM LeaderFailure)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const leader = cluster.checkOneLeader();
  cluster.disconnect(leader);
  cluster.one(2);
  cluster.connect(leader);
  cluster.one(3);
  expect(counts(cluster)).toEqual([3, 3, 3]);
});

test("commands sent to a partitioned leader are never applied (RSM Partition)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  cluster.one(3);
  const leader = cluster.checkOneLeader();
  cluster.disconnect(leader);
  const outcomes = submitMany(cluster, leader, 100);
  cluster.run(ELECTION_TIMEOUT_MS);
  cluster.one(2);
  cluster.connect(leader);
  cluster.one(3);
  // A command is reported lost only once another entry has taken its index.
  for (let i = 0; i < 100; i++) cluster.one(3);
  expect(cluster.until(() => outcomes.length === 100, RETURN_MS)).toBe(true);
  expect(outcomes.filter(({ kind }) => kind !== "lost" && kind !== "refused")).toEqual([]);
  expect(counts(cluster)).toEqual([103, 103, 103]);
});

test("restarted nodes rebuild their state from the log (RSM RestartReplay)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3 });
  for (let i = 0; i < 100; i++) cluster.one(3);
  for (const node of cluster.nodes) cluster.crash(node);
  for (const node of cluster.nodes) cluster.restart(node);
  const isReplayed = () => counts(cluster).every((count) => count === 100);
  expect(cluster.until(isReplayed, 2 * ELECTION_TIMEOUT_MS)).toBe(true);
  expect(cluster.one(3)).toBe(101);
  expect(counts(cluster)).toEqual([101, 101, 101]);
});

test("snapshots bound the log, and restore the state after a restart (RSM Snapshot)", () => {
  const cluster = new Cluster({ seed: "a", nodes: 3, snapshotEntries: 10 });
  for (let i = 0; i < 100; i++) {
    cluster.one(3);
    if (i % 10 === 0) cluster.compact();
    expect(cluster.logBytes()).toBeLessThanOrEqual(2 * 1_000);
  }
  for (const node of cluster.nodes) cluster.crash(node);
  for (const node of cluster.nodes) cluster.restart(node);
  expect(cluster.one(3)).toBe(101);
  expect(counts(cluster)).toEqual([101, 101, 101]);
});
