/**
 * Data loss combined with outages: the cluster keeps every acknowledged write, or is unavailable.
 */
import { describe, expect, test } from "vitest";
import { coreOf, type SimNode } from "../sim/sim-node.ts";
import { RepairCluster } from "./cluster.ts";

/** Three healthy nodes with a few writes. */
function cluster(seed: string): RepairCluster {
  const world = new RepairCluster(seed);
  world.startAll();
  for (let i = 0; i < 5; i++) world.write("key", `value ${i}`);
  world.waitFor("all have the same", () => world.isConverged);
  return world;
}

function linksOf(world: RepairCluster, node: SimNode): string[] {
  const others = world.nodes.filter((other) => other !== node);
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
  const world = cluster(`${wiped}${stopped}${how}`);
  const [lost, holder, away] = [wiped, stopped, absent].map((id) => world.node(id));
  if (!lost || !holder || !away) throw new Error("three nodes");
  world.network.partition(linksOf(world, away));
  const isFollowed = () => world.leader !== null && world.leader !== away;
  world.waitFor("one of the two leads", isFollowed);
  expect(world.write("key", "acknowledged by two")).toBe(true);
  lost.stop("power");
  holder.stop("power");
  if (how === "disk") lost.lose("disk");
  else damageLog(lost);
  world.network.partition([]);
  lost.start();
  world.waitFor("it is up", () => lost.isUp);
  return world;
}

/** Flips a bit near the end of the newest segment. */
function damageLog({ disk }: SimNode): void {
  const name = disk.list().findLast((each) => each.startsWith("wal-")) ?? "";
  const bytes = disk.read(name);
  bytes[bytes.length - 100] = (bytes[bytes.length - 100] ?? 0) ^ 1;
  disk.corrupt(name, bytes);
}

describe.each(["one node has %s damage while another is stopped", "bit"] as const)(
  "one lost its %s, another is stopped",
  (how) => {
    test.each(parts)(
      "%o: the cluster is unavailable until the stopped node returns, and loses nothing",
      (part) => {
        const world = clusterAfterLoss(part, how);
        const absent = world.node(part.absent);
        // The remaining node lacks the write, so the wiped node must not vote for it.
        expect(world.write("key", "too early", 10_000)).toBe(false);
        expect(coreOf(world.node(part.wiped)).recovering).not.toBe(null);
        expect(world.read(absent, "key")).toBe("value 4");

        world.node(part.stopped).start();
        world.waitFor("all are whole", () => world.isConverged);
        for (const node of world.nodes) {
          expect(["acknowledged by two", "too early"]).toContain(world.read(node, "key"));
        }
        const values = world.nodes.map((node) => world.read(node, "key"));
        expect(new Set(values).size).toBe(1);
      },
    );
  },
);

describe("two of three nodes lose data", () => {
  test.each(["with %s damage, the cluster elects no leader and accepts no writes", "bit"] as const)(
    "(%s): nobody is certain, so nothing goes on",
    (how) => {
      const world = cluster(`two/${how}`);
      for (const node of world.nodes) node.stop("power");
      const [first, second, third] = world.nodes;
      if (!first || !second || !third) throw new Error("three nodes");
      for (const node of [first, second]) {
        if (how === "disk") node.lose("disk");
        else damageLog(node);
      }
      world.startAll();
      world.waitFor("all are up", () => world.nodes.every(({ isUp }) => isUp));
      expect(world.write("key", "never", 20_000)).toBe(false);
      expect([first, second].map((node) => coreOf(node).recovering !== null)).toEqual([true, true]);
      expect(coreOf(third).recovering).toBe(null);
      expect(world.leader).toBe(null);
      // The intact node still has its log.
      expect(coreOf(third).log.lastIndex).toBeGreaterThanOrEqual(5);
    },
  );
});

test("nodes that lose their disks one after another each recover", () => {
  const world = cluster("one by one");
  for (const node of world.nodes) {
    node.stop("power");
    node.lose("disk");
    expect(world.write("key", `while ${node.id} was away`)).toBe(true);
    node.start();
    world.waitFor("all are whole", () => world.isConverged);
    expect(world.read(node, "key")).toBe(`while ${node.id} was away`);
  }
});

/** Rolls the node's disk back to the copy from before its last start. */
function rollBack(node: SimNode): void {
  node.stop("power");
  node.lose("copy");
}

/** A cluster in which one node's disk was copied, before it restarted and acknowledged a write. */
function clusterWithCopy(seed: string, id: string): { world: RepairCluster; node: SimNode } {
  const world = cluster(seed);
  const node = world.node(id);
  node.stop("power");
  node.copies.make(node.disk);
  node.start();
  world.waitFor("all have the same again", () => world.isConverged);
  expect(world.write("key", "acknowledged by all")).toBe(true);
  world.waitFor("all have that", () => world.isConverged);
  return { world, node };
}

describe("a disk is rolled back to an older copy (M13)", () => {
  test.each(IDS)("%s recovers the lost entries, and counts toward quorums again", (id) => {
    const { world, node } = clusterWithCopy(`copy/${id}`, id);
    rollBack(node);
    expect(world.write("key", "while it was away")).toBe(true);
    node.start();
    world.waitFor("it is in doubt", () => node.isUp && coreOf(node).recovering !== null);
    world.waitFor("all are whole", () => world.isConverged);
    expect(world.read(node, "key")).toBe("while it was away");
  });

  test.each(parts)(
    "%o: the node does not vote for a candidate that lacks its lost entries",
    (part) => {
      const { world, node } = clusterWithCopy(`copy/${part.wiped}/${part.stopped}`, part.wiped);
      const [holder, behind] = [world.node(part.stopped), world.node(part.absent)];
      world.network.partition(linksOf(world, behind));
      const isFollowed = () => world.leader !== null && world.leader !== behind;
      world.waitFor("one of the two leads", isFollowed);
      expect(world.write("key", "acknowledged by two")).toBe(true);
      for (const each of world.nodes) if (each !== node) each.stop("power");
      rollBack(node);
      world.network.partition([]);
      node.start();
      behind.start();
      expect(world.write("key", "too early", 10_000)).toBe(false);
      expect(coreOf(node).recovering).not.toBe(null);

      holder.start();
      world.waitFor("all are whole", () => world.isConverged);
      for (const each of world.nodes) {
        expect(["acknowledged by two", "too early"]).toContain(world.read(each, "key"));
      }
    },
  );
});
