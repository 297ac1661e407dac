/** Compares VersionTree with a plain map that is sorted and summed on every check. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { must } from "../../../../src/lib/assert.ts";
import { Prng } from "../../../support/prng.ts";
import type { Key } from "../../../../src/core/kv/mvcc/key.ts";
import { NO_ROW } from "../../../../src/core/kv/mvcc/row-pages.ts";
import { Rows } from "../../../../src/core/kv/mvcc/rows.ts";
import type { Node } from "../../../../src/core/kv/mvcc/tree-node.ts";
import { type LiveVersion, versionBytes } from "../../../../src/core/kv/mvcc/version.ts";
import { VersionTree } from "../../../../src/core/kv/mvcc/version-tree.ts";
import { sized } from "../../../support/sized.ts";
import { key } from "../fixtures.ts";

function versionOf(name: number, revision: number): LiveVersion {
  const about = { version: 1, createRevision: revision, modRevision: revision, prev: null };
  const plain = { key: nameOf(name), stored: new Uint8Array(revision % 7), ...about };
  return revision % 3 === 0 ? { ...plain, lease: 1 + (revision % 2) } : plain;
}

function nameOf(name: number): Key {
  return key(String(name).padStart(4, "0"));
}

const table = new Rows();

/** Tells versions apart, and is faster than deep equality. */
const idOf = (each) =>
  each && `${each.key} ${each.modRevision} ${each.lease} ${each.stored.length}`;

/** A tree and a reference map with the same contents. */
class Pair {
  readonly tree: VersionTree<LiveVersion>;
  readonly map: Map<Key, LiveVersion>;

  constructor(tree = new VersionTree<LiveVersion>(table), map = new Map<Key, LiveVersion>()) {
    this.tree = tree;
    this.map = map;
  }

  set(version: LiveVersion): void {
    const before = this.tree.set(table.add(version), version.key);
    const replaced = before === NO_ROW ? null : table.read(before);
    expect(idOf(replaced)).toBe(idOf(this.map.get(version.key) ?? null));
    this.map.set(version.key, version);
  }

  delete(name: Key): void {
    expect(this.tree.delete(name)).toBe(this.map.delete(name));
  }

  cut(start: Key, end: Key | null, lease: number | null = null): Pair {
    const taken = this.between(start, end).filter(
      (version) => lease === null || version.lease === lease,
    );
    for (const version of taken) this.map.delete(version.key);
    return new Pair(
      this.tree.cut({ start, end, lease }),
      new Map(taken.map((version) => [version.key, version])),
    );
  }

  clone(): Pair {
    return new Pair(this.tree.clone(), new Map(this.map));
  }

  between(start: Key, end: Key | null): LiveVersion[] {
    return [...this.map.values()]
      .filter((version) => version.key >= start && (end === null || version.key < end))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  expectEqual(start: Key, end: Key | null): void {
    expectSound(this.tree);
    const all = this.between(key(""), null);
    expectSame(this.tree.from(key("")), all);
    expectSame(this.tree.from(start), this.between(start, null));
    expectSame(this.tree.before(end), this.between(key(""), end).reverse());
    expect(idOf(this.tree.get(start))).toBe(idOf(this.map.get(start) ?? null));
    expectSame(
      [...this.tree.rows()].map((row) => table.read(row)),
      all,
    );
    const inside = this.between(start, end);
    expect(this.tree.sumsOf(start, end)).toMatchObject(sumsOf(inside));
    const since = inside[inside.length >>> 1]?.modRevision ?? 0;
    const recent = inside.filter(({ modRevision }) => modRevision > since);
    expectSame([...this.tree.from(start, end, since)], recent);
    expectSame([...this.tree.before(end, start, since)], recent.toReversed());
    expect(this.tree.sums).toMatchObject(sumsOf(all));
    expectSame(
      this.tree.leased(),
      all.filter(({ lease }) => lease !== undefined),
    );
  }
}

function expectSame(found: Iterable<LiveVersion>, wanted: readonly LiveVersion[]): void {
  const all = [...found];
  expect(all.length).toBe(wanted.length);
  expect(all.every((version, at) => idOf(version) === idOf(wanted[at]))).toBe(true);
}

/** Checks the B+ tree invariants: node sizes, key order, separators, totals and equal depth. */
function expectSound(tree: VersionTree<LiveVersion>): void {
  const heights = new Set<number>();
  const look = (node: Node, height: number, from: Key, to: Key | null): void => {
    const { children } = node;
    const versions = node.rows.map((row) => table.read(row));
    const keys = node.isLeaf ? versions.map((version) => version.key) : node.keys;
    const isRoot = height === 0;
    const bounds = node.isLeaf ? keys : keys.slice(1);
    const wrong = [
      keys.length > 32 || (keys.length < 1 && !isRoot) ? "size" : null,
      keys.length !== (node.isLeaf ? versions : children).length ? "length" : null,
      keys.some((bound, at) => at > 0 && bound <= must(keys[at - 1], "a separator key is missing"))
        ? "order"
        : null,
      bounds.some((bound) => bound < from || (to !== null && bound >= to)) ? "bound" : null,
      (node.isLeaf ? [...node.keys, ...children] : versions).length > 0 ? "unused list" : null,
    ].filter((each) => each !== null);
    expect(wrong).toEqual([]);
    const all = [...children, ...versions.map((version) => sumsOf([version]))];
    for (const sum of ["count", "bytes", "leased"] as const) {
      expect(node[sum]).toBe(all.reduce((total, each) => total + each[sum], 0));
    }
    if (node.isLeaf) heights.add(height);
    for (const [at, child] of children.entries()) {
      const start = at === 0 ? from : must(keys[at], "a separator key is missing");
      look(child, height + 1, start, keys[at + 1] ?? to);
    }
  };
  look(tree["root"], 0, key(""), null);
  expect(heights.size).toBe(1);
}

function leavesOf(node: Node): number {
  return node.isLeaf ? 1 : node.children.reduce((sum, child) => sum + leavesOf(child), 0);
}

function sumsOf(versions: readonly LiveVersion[]) {
  return {
    count: versions.length,
    bytes: versions.reduce((sum, version) => sum + versionBytes(version), 0),
    leased: versions.filter(({ lease }) => lease !== undefined).length,
  };
}

test("smaller keys can be inserted after the first keys were deleted", () => {
  const pair = new Pair();
  let revision = 0;
  for (let name = 500; name < 1_000; name++) pair.set(versionOf(name, ++revision));
  for (let name = 500; name < 700; name++) pair.delete(nameOf(name));
  pair.cut(nameOf(700), nameOf(800));
  for (let name = 499; name >= 0; name--) pair.set(versionOf(name, ++revision));
  for (const [name, version] of pair.map) expect(idOf(pair.tree.get(name))).toBe(idOf(version));
  pair.expectEqual(nameOf(20), nameOf(600));
});

test.each([1, 32, 33, 1_025, 2_000])(
  "appending %i keys produces full tree nodes, which can still be modified",
  (count) => {
    const pair = new Pair();
    for (let name = 0; name < count; name++) {
      const version = versionOf(2 * name, (name * 7) % 100);
      pair.tree.append(table.add(version));
      pair.map.set(version.key, version);
    }
    pair.expectEqual(nameOf(20), nameOf(2_100));
    expect(leavesOf(pair.tree["root"])).toBe(Math.ceil(count / 32));
    pair.delete(nameOf(2 * count - 2));
    for (let name = 1; name < 2 * count; name += 50) pair.set(versionOf(name, 100 + name));
    pair.expectEqual(nameOf(20), nameOf(2_100));
  },
);

/** Insertion orders for 2,000 keys that fill a gap between existing keys. */
const orders: Readonly<Record<string, (at: number) => number>> = {
  ascending: (at) => at,
  descending: (at) => 1_999 - at,
  "from both ends": (at) => (at % 2 === 0 ? at / 2 : 1_999 - (at - 1) / 2),
  "from the middle": (at) => 1_000 + (at % 2 === 0 ? at / 2 : -(at + 1) / 2),
  "in runs": (at) => ((Math.floor(at / 50) * 7) % 40) * 50 + (at % 50),
  "in runs backwards": (at) => ((Math.floor(at / 50) * 7) % 40) * 50 + 49 - (at % 50),
  mixed: (at) => (at * 789) % 2_000,
};

test.each(Object.entries(orders))(
  "tree nodes stay about half full when keys are inserted in the order: %s",
  (_, order) => {
    const pair = new Pair();
    // The last node before the gap is full.
    for (let name = 0; name < 31 * 32; name++) pair.set(versionOf(name, 1));
    for (let name = 3_000; name < 4_000; name++) pair.set(versionOf(name, 1));
    const before = leavesOf(pair.tree["root"]);
    for (let at = 0; at < 2_000; at++) pair.set(versionOf(1_000 + order(at), at));
    pair.expectEqual(nameOf(900), nameOf(1_500));
    expect(leavesOf(pair.tree["root"]) - before).toBeLessThan(2_000 / 14);
  },
);

test("queue-like inserts and deletes leave no underfull nodes", () => {
  const pair = new Pair();
  const ends = { first: 3_000, next: 3_000 };
  let revision = 0;
  for (let round = 0; round < 30; round++) {
    for (let i = 0; i < 200; i++) pair.set(versionOf(ends.next++, ++revision));
    if (round % 3 === 0) pair.cut(nameOf(ends.first), nameOf(ends.first + 150));
    else for (let i = 0; i < 150; i++) pair.delete(nameOf(ends.first + i));
    ends.first += 150;
    if (round % 5 === 0) for (let i = 0; i < 99; i++) pair.set(versionOf(--ends.first, ++revision));
    pair.expectEqual(nameOf(ends.first + 50), nameOf(ends.next - 50));
  }
  for (let round = 0; round < 30; round++) {
    const from = ends.first + round * 7;
    pair.cut(nameOf(from), nameOf(from + 500));
    pair.expectEqual(nameOf(from), nameOf(from + 500));
    for (let i = 499; i >= 0; i--) pair.set(versionOf(from + i, ++revision));
    pair.expectEqual(nameOf(from), nameOf(from + 500));
  }
  expect(leavesOf(pair.tree["root"])).toBeLessThan(pair.map.size / 10);
});

/** Short runs make nodes empty and merge. Long runs make the tree several levels deep. */
const step = fc.record({
  action: fc.constantFrom("set", "set", "set", "delete", "cut", "cut lease", "clone"),
  from: fc.nat({ max: 999 }),
  length: fc.oneof(fc.nat({ max: 60 }), fc.nat({ max: 500 })),
  isToEnd: fc.nat({ max: 9 }).map((roll) => roll === 0),
});

test("the tree matches a sorted map after cuts and clones", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: "max" }), fc.string(), (steps, seed) => {
      const random = new Prng(seed);
      const pair = new Pair();
      const others: Pair[] = [];
      let revision = 1;
      for (const { action, from, length, isToEnd } of steps) {
        const [start, end] = [nameOf(from), isToEnd ? null : nameOf(from + length)];
        const order = random.below(3);
        for (let i = 0; i < length && action === "set"; i++) {
          const inOrder = order === 1 ? from + i : from + length - i;
          pair.set(versionOf(order === 0 ? random.below(1_000) : inOrder, ++revision));
        }
        for (let i = 0; i < length && action === "delete"; i++) pair.delete(nameOf(from + i));
        if (action === "cut") others.push(pair.cut(start, end));
        if (action === "cut lease") others.push(pair.cut(start, end, 1));
        if (action === "clone") others.push(pair.clone());
        pair.expectEqual(start, end);
      }
      // Cut-out and cloned trees are independent of later changes to the original.
      for (const other of others) {
        other.expectEqual(nameOf(200), nameOf(700));
        other.set(versionOf(random.below(1_000), ++revision));
        other.cut(nameOf(random.below(1_000)), nameOf(random.below(1_000)));
        other.expectEqual(nameOf(200), nameOf(700));
      }
      pair.expectEqual(nameOf(0), null);
    }),
    { numRuns: sized(15, 40) },
  );
});
