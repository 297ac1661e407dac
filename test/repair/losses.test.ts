/**
 * Data loss combined with outages: the cluster keeps every acknowledged write, or is unavailable.
 */
import { describe, expect, test } from "vitest";
import { coreOf, type SimNode } from "../sim/sim-node.ts";
import { World } from "./world.ts";

/** Three healthy nodes with a few writes. */
function cluster(seed: string): World {
  const world = new World(seed);
  world.startAll();
  for (let i = 0; i < 5; i++) world.write("key", `value ${i}`);
  world.mustBecome("all have the same", () => world.isWhole);
  return world;
}

function linksOf(world: World, node: SimNode): string[] {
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
function lostButForOne(
  { wiped, stopped, absent }: (typeof parts)[number],
  how: "disk" | "bit",
): World {
  const world = cluster(`${wiped}${stopped}${how}`);
  const [lost, holder, away] = [wiped, stopped, absent].map((id) => world.node(id));
  if (!lost || !holder || !away) throw new Error("three nodes");
  world.network.partition(linksOf(world, away));
  const isFollowed = () => world.leader !== null && world.leader !== away;
  world.mustBecome("one of the two leads", isFollowed);
  expect(world.write("key", "acknowledged by two")).toBe(true);
  lost.stop("power");
  holder.stop("power");
  if (how === "disk") lost.lose("disk");
  else damageLog(lost);
  world.network.partition([]);
  lost.start();
  world.mustBecome("it is up", () => lost.isUp);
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
        const world = lostButForOne(part, how);
        const absent = world.node(part.absent);
        // The remaining node lacks the write, so the wiped node must not vote for it.
        expect(world.write("key", "too early", 10_000)).toBe(false);
        expect(coreOf(world.node(part.wiped)).recovering).not.toBe(null);
        expect(world.read(absent, "key")).toBe("value 4");

        world.node(part.stopped).start();
        world.mustBecome("all are whole", () => world.isWhole);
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
      world.mustBecome("all are up", () => world.nodes.every(({ isUp }) => isUp));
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
    world.mustBecome("all are whole", () => world.isWhole);
    expect(world.read(node, "key")).toBe(`while ${node.id} was away`);
  }
});

/** Rolls the node's disk back to the copy from before its last start. */
function putBack(node: SimNode): void {
  node.stop("power");
  node.lose("copy");
}

/** A cluster in which one node's disk was copied, before it restarted and acknowledged a write. */
function clusterWithCopy(seed: string, id: string): { world: World; node: SimNode } {
  const world = cluster(seed);
  const node = world.node(id);
  node.stop("power");
  node.copies.make(node.disk);
  node.start();
  world.mustBecome("all have the same again", () => world.isWhole);
  expect(world.write("key", "acknowledged by all")).toBe(true);
  world.mustBecome("all have that", () => world.isWhole);
  return { world, node };
}

describe("a disk is rolled back to an older copy (M13)", () => {
  test.each(IDS)("%s recovers the lost entries, and counts toward quorums again", (id) => {
    const { world, node } = clusterWithCopy(`copy/${id}`, id);
    putBack(node);
    expect(world.write("key", "while it was away")).toBe(true);
    node.start();
    world.mustBecome("it is in doubt", () => node.isUp && coreOf(node).recovering !== null);
    world.mustBecome("all are whole", () => world.isWhole);
    expect(world.read(node, "key")).toBe("while it was away");
  });

  test.each(parts)(
    "%o: the node does not vote for a candidate that lacks its lost entries",
    (part) => {
      const { world, node } = clusterWithCopy(`copy/${part.wiped}/${part.stopped}`, part.wiped);
      const [holder, behind] = [world.node(part.stopped), world.node(part.absent)];
      world.network.partition(linksOf(world, behind));
      const isFollowed = () => world.leader !== null && world.leader !== behind;
      world.mustBecome("one of the two leads", isFollowed);
      expect(world.write("key", "acknowledged by two")).toBe(true);
      for (const each of world.nodes) if (each !== node) each.stop("power");
      putBack(node);
      world.network.partition([]);
      node.start();
      behind.start();
      expect(world.write("key", "too early", 10_000)).toBe(false);
      expect(coreOf(node).recovering).not.toBe(null);

      holder.start();
      world.mustBecome("all are whole", () => world.isWhole);
      for (const each of world.nodes) {
        expect(["acknowledged by two", "too early"]).toContain(world.read(each, "key"));
      }
    },
  );
});
