/** The nodes of a tree of versions, which know what is below them. */
import { must } from "../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import { sizeOf, type Version } from "./version.ts";

/** What some versions are together. */
export class Sums {
  count = 0;
  /** As `sizeOf` says. */
  bytes = 0;
  /** How many of them have a lease. */
  leased = 0;
  /** None of them was written after this revision. It does not fall when a version is gone. */
  newest = 0;

  /** `by` is 1 for a version that is added, and -1 for one that is gone. */
  change(version: Version, by: 1 | -1): void {
    this.count += by;
    this.bytes += by * sizeOf(version);
    if (version.lease !== undefined) this.leased += by;
    if (by === 1 && version.modRevision > this.newest) this.newest = version.modRevision;
  }

  changeAll(sums: Sums, by: 1 | -1): void {
    this.count += by * sums.count;
    this.bytes += by * sums.bytes;
    this.leased += by * sums.leased;
    if (by === 1 && sums.newest > this.newest) this.newest = sums.newest;
  }
}

/**
 * A leaf has versions and no children; its keys are theirs. Any other node has children, all of one
 * height, and from the second on `keys` has a bound for each: no key of the child is before it, and
 * all keys of the child before are. The first bound says nothing.
 */
export class Node<V extends Version> extends Sums {
  /** The tree that may change this node. Any other copies it first. */
  readonly owner: object;
  readonly keys: Key[];
  readonly versions: V[];
  readonly children: Node<V>[];

  constructor(owner: object, parts: Pick<Node<V>, "keys" | "versions" | "children">) {
    super();
    this.owner = owner;
    this.keys = parts.keys;
    this.versions = parts.versions;
    this.children = parts.children;
  }

  get isLeaf(): boolean {
    return this.children.length === 0;
  }

  child(at: number): Node<V> {
    return must(this.children[at], "a node has this child");
  }

  /** Which child has the key, if it is there. */
  childWith(key: Key): number {
    const at = placeOf(this.keys, key);
    return this.keys[at] === key ? at : Math.max(0, at - 1);
  }

  copyFor(owner: object): Node<V> {
    const { keys, versions, children } = this;
    const parts = { keys: [...keys], versions: [...versions], children: [...children] };
    const copy = new Node(owner, parts);
    copy.changeAll(this, 1);
    return copy;
  }

  /** Moves the entries from `from` on and before `to` to another node. */
  moveOut(from: number, to: number): Node<V> {
    const count = Math.max(0, to - from);
    const moved = new Node<V>(this.owner, {
      keys: this.keys.splice(from, count),
      versions: this.isLeaf ? this.versions.splice(from, count) : [],
      children: this.isLeaf ? [] : this.children.splice(from, count),
    });
    for (const version of moved.versions) moved.change(version, 1);
    for (const child of moved.children) moved.changeAll(child, 1);
    this.changeAll(moved, -1);
    return moved;
  }

  /** Adds a child behind all others. */
  push(bound: Key, child: Node<V>): void {
    this.keys.push(bound);
    this.children.push(child);
    this.changeAll(child, 1);
  }
}

export function emptyNode<V extends Version>(owner: object): Node<V> {
  return new Node<V>(owner, { keys: [], versions: [], children: [] });
}

/** How many of the keys, which are in order, come before `key`. */
export function placeOf(keys: readonly Key[], key: Key): number {
  let from = 0;
  let to = keys.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((keys[middle] ?? FIRST_KEY) < key) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** How many keys or bounds of the node come before `end`; null: all. */
export function countBefore<V extends Version>({ keys }: Node<V>, end: Key | null): number {
  return end === null ? keys.length : placeOf(keys, end);
}
