/** MIT 6.5840, lab 3D: log compaction, and catching up from a snapshot. */
import { expect, test } from "vitest";
import { coreOf, type SimNode } from "../sim/sim-node.ts";
import { must } from "../../../src/lib/assert.ts";
import type { ChunkResponse } from "../../../src/core/driver/incoming-snapshot.ts";
import { sized } from "../../support/sized.ts";
import { Cluster } from "./harness.ts";

const SNAPSHOT_ENTRIES = 10;
const ROUNDS = 30;
/** The largest log that a node may keep. */
const LOG_BYTES_MAX = 2_000;
/** Simulated time that is enough to write a snapshot. */
const SNAPSHOT_MS = 1_000;

/** A scenario, with the fault that one node suffers in each round. */
interface Scenario {
  readonly name: string;
  readonly unreliable: boolean;
  readonly fault: "none" | "cut" | "crash";
}

const SCENARIOS: readonly Scenario[] = [
  { name: "SnapshotBasic", unreliable: false, fault: "none" },
  { name: "SnapshotInstall", unreliable: false, fault: "cut" },
  { name: "SnapshotInstallUnreliable", unreliable: true, fault: "cut" },
  { name: "SnapshotInstallCrash", unreliable: false, fault: "crash" },
  { name: "SnapshotInstallUnCrash", unreliable: true, fault: "crash" },
];

function newCluster(seed: string, unreliable = false): Cluster {
  return new Cluster({ seed, nodes: 3, unreliable, snapshotEntries: SNAPSHOT_ENTRIES });
}

function submitSome(cluster: Cluster, node: SimNode): void {
  const count = cluster.random.between(SNAPSHOT_ENTRIES / 2, 1.5 * SNAPSHOT_ENTRIES);
  for (let i = 0; i < count; i++) cluster.submit(node, cluster.text());
}

function restartAll(cluster: Cluster): void {
  for (const node of cluster.nodes) cluster.crash(node);
  for (const node of cluster.nodes) cluster.restart(node);
}

const SEEDS = sized(["a"], ["a", "b", "c", "d"]);
const RUNS = SCENARIOS.flatMap((kind) => SEEDS.map((seed) => ({ ...kind, seed })));

test.each(RUNS)(
  "snapshots bound the log, and all nodes catch up ($name, seed $seed)",
  ({ name, unreliable, fault, seed }) => {
    const cluster = newCluster(`${name} ${seed}`, unreliable);
    cluster.one(3);
    let leader = cluster.nodes.indexOf(cluster.checkOneLeader());
    const expected = fault === "none" ? 3 : 2;
    for (let round = 0; round < ROUNDS; round++) {
      const isLeaderVictim = round % 3 === 1;
      const victim = cluster.node(isLeaderVictim ? leader : leader + 1);
      const sender = cluster.node(isLeaderVictim ? leader + 1 : leader);
      if (fault === "cut") cluster.disconnect(victim);
      if (fault === "crash") cluster.crash(victim);
      if (fault !== "none") cluster.one(2);
      submitSome(cluster, sender);
      cluster.one(expected);
      cluster.compact();
      cluster.one(expected);
      // The log is compacted only when the snapshot that is being written is complete.
      cluster.until(() => cluster.logBytes() < LOG_BYTES_MAX, SNAPSHOT_MS);
      expect(cluster.logBytes()).toBeLessThan(LOG_BYTES_MAX);

      if (fault === "cut") cluster.connect(victim);
      if (fault === "crash") cluster.restart(victim);
      cluster.one(3);
      if (fault !== "none") leader = cluster.nodes.indexOf(cluster.checkOneLeader());
    }
    const { snapshots } = cluster.network.traffic;
    if (fault === "none") expect(snapshots).toBe(0);
    else expect(snapshots).toBeGreaterThan(0);
  },
);

test("no command is lost when all nodes restart from snapshots (SnapshotAllCrash)", () => {
  const cluster = newCluster("a");
  cluster.one(3);
  for (let round = 0; round < 5; round++) {
    const count = cluster.random.between(SNAPSHOT_ENTRIES / 2, 1.5 * SNAPSHOT_ENTRIES);
    for (let i = 0; i < count; i++) cluster.one(3);
    const before = cluster.one(3);
    restartAll(cluster);
    expect(cluster.one(3)).toBe(before + 1);
  }
});

test("entries appended after a snapshot survive another restart (SnapshotInit)", () => {
  const cluster = newCluster("a");
  for (let i = 0; i < SNAPSHOT_ENTRIES + 2; i++) cluster.one(3);
  // A snapshot pauses while clients write.
  cluster.run(500);
  restartAll(cluster);
  // Appends to the log after the snapshot.
  const between = cluster.one(3);
  restartAll(cluster);
  expect(cluster.one(3)).toBe(between + 1);
  const { nodes } = cluster;
  expect(nodes.map((node) => node.life?.raft.core.snapshot !== null)).toEqual([true, true, true]);
});

// Otherwise the leader would resend it forever if the acknowledgements were lost.
test("a follower acknowledges a resent snapshot that it already has", () => {
  const cluster = newCluster("a");
  for (let i = 0; i < SNAPSHOT_ENTRIES + 2; i++) cluster.one(3);
  const leader = cluster.checkOneLeader();
  const follower = must(cluster.others(leader)[0], "there is no follower");
  const name = must(
    leader.disk.list().find((file) => file.endsWith(".snap")),
    "a snapshot",
  );
  const data = leader.disk.read(name);
  const { term } = coreOf(leader);
  const chunk = { from: leader.id, term, name, bytes: data.length, offset: 0, data };
  const responses: ChunkResponse[] = [];
  must(follower.life, "the node is not running").node.receiveSnapshot(chunk, (response) =>
    responses.push(response),
  );
  cluster.run(100);
  expect(responses).toEqual([{ type: "want", offset: data.length }]);
});
