/** The nodes of a VersionTree. Each node stores the totals of its subtree. */
import { must } from "../../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import { versionBytes, type Version } from "./version.ts";

/** Aggregate statistics of a set of versions. */
export class Aggregates {
  count = 0;
  /** The estimated memory of the versions, as `versionBytes` counts it. */
  bytes = 0;
  /** The number of versions that have a lease. */
  leased = 0;
  /**
   * An upper bound on the versions' `modRevision`. It does not decrease when a version is removed.
   */
  newest = 0;
  /** An upper bound on the `modRevision` of the versions that replaced an earlier version. */
  newestUpdate = 0;

  /** Adds a version to the totals if `by` is 1, or subtracts it if `by` is -1. */
  change(version: Version, by: 1 | -1): void {
    this.count += by;
    this.bytes += by * versionBytes(version);
    if (version.lease !== undefined) this.leased += by;
    if (by === 1 && version.modRevision > this.newest) this.newest = version.modRevision;
    if (by === 1 && version.prev !== null && version.modRevision > this.newestUpdate) {
      this.newestUpdate = version.modRevision;
    }
  }

  changeAll(sums: Aggregates, by: 1 | -1): void {
    this.count += by * sums.count;
    this.bytes += by * sums.bytes;
    this.leased += by * sums.leased;
    if (by === 1 && sums.newest > this.newest) this.newest = sums.newest;
    if (by === 1 && sums.newestUpdate > this.newestUpdate) this.newestUpdate = sums.newestUpdate;
  }
}

/**
 * A B+ tree node. A leaf holds versions and their keys. An inner node holds children of equal
 * height, separated by `keys`: all keys in child `i - 1` are less than `keys[i]`, and all keys in
 * child `i` are greater or equal. An inner node does not use `keys[0]`.
 */
export class Node<V extends Version> extends Aggregates {
  /**
   * Identifies the tree that may modify this node in place. Any other tree must copy the node
   * first.
   */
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
    return must(this.children[at], "the tree node has no such child");
  }

  /** The index of the child whose range contains the key. */
  childWith(key: Key): number {
    const at = lowerBound(this.keys, key);
    return this.keys[at] === key ? at : Math.max(0, at - 1);
  }

  copyFor(owner: object): Node<V> {
    const { keys, versions, children } = this;
    const parts = { keys: [...keys], versions: [...versions], children: [...children] };
    const copy = new Node(owner, parts);
    copy.changeAll(this, 1);
    return copy;
  }

  /** Moves the entries in `[from, to)` to a new node. */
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

  /** Appends a child. `bound` is the separator between the previous child and this one. */
  push(bound: Key, child: Node<V>): void {
    this.keys.push(bound);
    this.children.push(child);
    this.changeAll(child, 1);
  }
}

export function emptyNode<V extends Version>(owner: object): Node<V> {
  return new Node<V>(owner, { keys: [], versions: [], children: [] });
}

/** Binary search: the number of sorted `keys` that are less than `key`. */
export function lowerBound(keys: readonly Key[], key: Key): number {
  let from = 0;
  let to = keys.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((keys[middle] ?? FIRST_KEY) < key) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** Returns how many of the node's keys are less than `end`, or all of them if `end` is null. */
export function countBefore<V extends Version>({ keys }: Node<V>, end: Key | null): number {
  return end === null ? keys.length : lowerBound(keys, end);
}
