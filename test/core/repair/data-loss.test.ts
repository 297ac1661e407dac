/**
 * Data loss combined with outages: the cluster keeps every acknowledged write, or is unavailable.
 */
import { describe, expect, test } from "vitest";
import { coreOf, type SimNode } from "../../verify/sim/sim-node.ts";
import { RepairCluster } from "./cluster.ts";

/** Three healthy nodes with a few writes. */
function healthyCluster(seed: string): RepairCluster {
  const cluster = new RepairCluster(seed);
  cluster.startAll();
  for (let i = 0; i < 5; i++) cluster.write("key", `value ${i}`);
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  return cluster;
}

function linksOf(cluster: RepairCluster, node: SimNode): string[] {
  const others = cluster.nodes.filter((other) => other !== node);
  return others.flatMap(({ id }) => [`${id}>${node.id}`, `${node.id}>${id}`]);
}

const IDS = ["n1", "n2", "n3"];
/** Every assignment of the three roles to the three nodes. */
const parts = IDS.flatMap((wiped) =>
  IDS.filter((id) => id !== wiped).map((stopped) => {
    const absent = IDS.find((id) => id !== wiped && id !== stopped) ?? "";
    return { wiped, stopped, absent };
  }),
);

/** Commits a write on two nodes, then stops one of them and damages the other's disk. */
function clusterAfterLoss(
  { wiped, stopped, absent }: (typeof parts)[number],
  how: "disk" | "bit",
): RepairCluster {
  const cluster = healthyCluster(`${wiped}${stopped}${how}`);
  const [lost, holder, away] = [wiped, stopped, absent].map((id) => cluster.node(id));
  if (!lost || !holder || !away) throw new Error("expected three nodes");
  cluster.network.partition(linksOf(cluster, away));
  const isFollowed = () => cluster.leader !== null && cluster.leader !== away;
  cluster.waitFor("one of the other two nodes leads", isFollowed);
  expect(cluster.write("key", "acknowledged by two")).toBe(true);
  lost.stop("power");
  holder.stop("power");
  if (how === "disk") lost.lose("disk");
  else damageLog(lost);
  cluster.network.partition([]);
  lost.start();
  cluster.waitFor("the node is up", () => lost.isUp);
  return cluster;
}

/** Flips a bit near the end of the newest segment. */
function damageLog({ disk }: SimNode): void {
  const name = disk.list().findLast((each) => each.startsWith("wal-")) ?? "";
  const bytes = disk.read(name);
  bytes[bytes.length - 100] = (bytes[bytes.length - 100] ?? 0) ^ 1;
  disk.corrupt(name, bytes);
}

describe.each(["disk", "bit"] as const)(
  "one node loses data (damage: %s) while another is stopped",
  (how) => {
    test.each(parts)(
      "the cluster waits for the stopped node, and loses no write (roles: %o)",
      (part) => {
        const cluster = clusterAfterLoss(part, how);
        const absent = cluster.node(part.absent);
        // The remaining node lacks the write, so the wiped node must not vote for it.
        expect(cluster.write("key", "too early", 10_000)).toBe(false);
        expect(coreOf(cluster.node(part.wiped)).recovering).not.toBe(null);
        expect(cluster.read(absent, "key")).toBe("value 4");

        cluster.node(part.stopped).start();
        cluster.waitFor("all nodes have converged", () => cluster.isConverged);
        for (const node of cluster.nodes) {
          expect(["acknowledged by two", "too early"]).toContain(cluster.read(node, "key"));
        }
        const values = cluster.nodes.map((node) => cluster.read(node, "key"));
        expect(new Set(values).size).toBe(1);
      },
    );
  },
);

describe("two of three nodes lose data", () => {
  test.each(["disk", "bit"] as const)(
    "the cluster elects no leader and accepts no writes (damage: %s)",
    (how) => {
      const cluster = healthyCluster(`two/${how}`);
      for (const node of cluster.nodes) node.stop("power");
      const [first, second, third] = cluster.nodes;
      if (!first || !second || !third) throw new Error("expected three nodes");
      for (const node of [first, second]) {
        if (how === "disk") node.lose("disk");
        else damageLog(node);
      }
      cluster.startAll();
      cluster.waitFor("all nodes are up", () => cluster.nodes.every(({ isUp }) => isUp));
      expect(cluster.write("key", "never", 20_000)).toBe(false);
      expect([first, second].map((node) => coreOf(node).recovering !== null)).toEqual([true, true]);
      expect(coreOf(third).recovering).toBe(null);
      expect(cluster.leader).toBe(null);
      // The intact node still has its log.
      expect(coreOf(third).log.lastIndex).toBeGreaterThanOrEqual(5);
    },
  );
});

test("nodes that lose their disks one after another each recover", () => {
  const cluster = healthyCluster("one by one");
  for (const node of cluster.nodes) {
    node.stop("power");
    node.lose("disk");
    expect(cluster.write("key", `while ${node.id} was away`)).toBe(true);
    node.start();
    cluster.waitFor("all nodes have converged", () => cluster.isConverged);
    expect(cluster.read(node, "key")).toBe(`while ${node.id} was away`);
  }
});

/** Rolls the node's disk back to the copy from before its last start. */
function rollBack(node: SimNode): void {
  node.stop("power");
  node.lose("copy");
}

/** A cluster in which one node's disk was copied, before it restarted and acknowledged a write. */
function clusterWithCopy(seed: string, id: string): { cluster: RepairCluster; node: SimNode } {
  const cluster = healthyCluster(seed);
  const node = cluster.node(id);
  node.stop("power");
  node.copies.make(node.disk);
  node.start();
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  expect(cluster.write("key", "acknowledged by all")).toBe(true);
  cluster.waitFor("all nodes have converged", () => cluster.isConverged);
  return { cluster, node };
}

describe("a disk is rolled back to an older copy", () => {
  test.each(IDS)("%s recovers the lost entries, and counts toward quorums again", (id) => {
    const { cluster, node } = clusterWithCopy(`copy/${id}`, id);
    rollBack(node);
    expect(cluster.write("key", "while it was away")).toBe(true);
    node.start();
    cluster.waitFor("the node is recovering", () => node.isUp && coreOf(node).recovering !== null);
    cluster.waitFor("all nodes have converged", () => cluster.isConverged);
    expect(cluster.read(node, "key")).toBe("while it was away");
  });

  test.each(parts)(
    "the node does not vote for a candidate that lacks its lost entries (roles: %o)",
    (part) => {
      const { cluster, node } = clusterWithCopy(`copy/${part.wiped}/${part.stopped}`, part.wiped);
      const [holder, behind] = [cluster.node(part.stopped), cluster.node(part.absent)];
      cluster.network.partition(linksOf(cluster, behind));
      const isFollowed = () => cluster.leader !== null && cluster.leader !== behind;
      cluster.waitFor("one of the other two nodes leads", isFollowed);
      expect(cluster.write("key", "acknowledged by two")).toBe(true);
      for (const each of cluster.nodes) if (each !== node) each.stop("power");
      rollBack(node);
      cluster.network.partition([]);
      node.start();
      behind.start();
      expect(cluster.write("key", "too early", 10_000)).toBe(false);
      expect(coreOf(node).recovering).not.toBe(null);

      holder.start();
      cluster.waitFor("all nodes have converged", () => cluster.isConverged);
      for (const each of cluster.nodes) {
        expect(["acknowledged by two", "too early"]).toContain(cluster.read(each, "key"));
      }
    },
  );
});
