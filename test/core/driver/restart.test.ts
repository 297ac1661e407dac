/** The commit record, and the state that a node restores from it without a quorum. */
import { expect, test } from "vitest";
import { hasRestoredState } from "../../../src/core/driver/restart.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { EMPTY_WRITE } from "../../../src/core/storage/wal.ts";
import { RepairCluster } from "../repair/cluster.ts";
import { ELECTION_MS } from "../../verify/sim/options.ts";
import { coreOf } from "../../verify/sim/sim-node.ts";

/** Three nodes that serve clients, and a follower that has applied `k=old`. */
function serving() {
  const cluster = new RepairCluster("restart");
  cluster.startAll();
  cluster.write("k", "old");
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  for (const { life } of cluster.nodes) life.node.commitRecorder.start();
  const node = cluster.nodes.find((each) => each !== cluster.leader);
  const idle = (ms) => cluster.runUntil(() => false, ms);
  const write = (value) => {
    cluster.write("k", value);
    cluster.waitFor("the write is applied", () => cluster.read(node, "k") === value);
  };
  const shutDown = () => {
    let isDone = false;
    node.life.node.commitRecorder.finish(() => (isDone = true));
    cluster.waitFor("the final record is durable", () => isDone);
  };
  const cutPower = () => {
    for (const each of cluster.nodes) if (each.isRunning) each.stop("power");
  };
  /** Restarts the node without its peers, and returns what it serves. */
  const restart = () => {
    cutPower();
    node.start();
    idle(ELECTION_MS);
    return hasRestoredState(node.life) ? cluster.read(node, "k") : "nothing";
  };
  return { cluster, node, idle, write, shutDown, cutPower, restart };
}

test("the last write before a clean shutdown is served after restarts and later crashes", () => {
  const { write, shutDown, restart } = serving();
  write("new");
  shutDown();
  expect([restart(), restart()]).toEqual(["new", "new"]);
});

test("a clean shutdown keeps an entry that was applied before it was on disk", () => {
  const { node, write, shutDown, restart } = serving();
  node.hangDisk();
  write("new");
  expect(coreOf(node).log.durable).toBeLessThan(coreOf(node).log.applied);
  node.diskFaults.release();
  shutDown();
  expect(restart()).toBe("new");
});

test("after a crash under load, a node without a leader lacks at most the last write", () => {
  const { write, restart } = serving();
  for (let i = 0; i < 5; i++) write(`v${i}`);
  expect(restart()).toBeOneOf(["v3", "v4"]);
});

test("an idle node saves its commit index once", () => {
  const { node, idle, write, restart } = serving();
  write("new");
  idle(ELECTION_MS / 2);
  const before = node.life.wal.counters().batches;
  idle(20 * ELECTION_MS);
  expect(node.life.wal.counters().batches).toBe(before + 1);
  expect(restart()).toBe("new");
});

test("saving the commit index adds no WAL batches under steady writes", () => {
  const { node, idle, write } = serving();
  const before = node.life.wal.counters().batches;
  for (let i = 0; i < 20; i++) {
    write(`v${i}`);
    idle(ELECTION_MS / 2);
  }
  expect(node.life.wal.counters().batches).toBe(before + 20);
});

test("the state is restored even if a WAL batch has no room left for the commit index", () => {
  for (let bytes = 400; bytes < 440; bytes += 4) {
    const { idle, write, restart } = serving();
    write("a".repeat(bytes));
    write("b".repeat(bytes));
    idle(2 * ELECTION_MS);
    expect(restart()).toBe("b".repeat(bytes));
  }
});

test("the saved commit index is invalidated once a release that ignores it has run", () => {
  const { node, idle, write, shutDown, cutPower, restart } = serving();
  write("new");
  shutDown();
  cutPower();
  openStorage(node.disk, { segmentBytesMax: 1e6 }).wal.write(EMPTY_WRITE, () => {});
  idle(ELECTION_MS);
  expect(restart()).toBe("nothing");
  // The node has not caught up since, so its clean shutdown writes no record either.
  shutDown();
  expect(restart()).toBe("nothing");
});

test("a node that has lost its log does not serve reads from its snapshot after a restart", () => {
  const { node, write, shutDown, cutPower, restart } = serving();
  for (let i = 0; i < 20; i++) write(`v${i}`);
  shutDown();
  cutPower();
  for (const name of node.disk.list()) if (name.startsWith("wal-")) node.disk.corrupt(name, null);
  expect(restart()).toBe("nothing");
  expect(coreOf(node).log.applied).toBeGreaterThan(0);
});

test("a node that detects a rollback of its data directory stops serving", () => {
  const { node, idle, shutDown, restart } = serving();
  shutDown();
  expect(restart()).toBe("old");
  node.life.node.enqueue({ type: "rolledBack" });
  idle(ELECTION_MS);
  expect(hasRestoredState(node.life)).toBe(false);
  expect(restart()).toBe("nothing");
});
