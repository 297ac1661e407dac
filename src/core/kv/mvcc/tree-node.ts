/** The nodes of a VersionTree. Each node stores the totals of its subtree. */
import { must } from "../../../lib/assert.ts";
import { type Key, lowerBound } from "./key.ts";
import { NO_ROW, type Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";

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
  change(table: Rows, row: Row, by: 1 | -1): void {
    this.count += by;
    this.bytes += by * table.sizeOf(row);
    if (table.hasLease(row)) this.leased += by;
    if (by === -1) return;
    const revision = table.modRevisionOf(row);
    if (revision > this.newest) this.newest = revision;
    if (revision > this.newestUpdate && table.previousOf(row) !== NO_ROW) {
      this.newestUpdate = revision;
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

/** Identifies the tree that may modify a node in place. Any other tree must copy the node first. */
export interface Owner {
  readonly table: Rows;
}

/** Shared by the lists that a node does not use. It stays empty. */
const UNUSED: never[] = [];

/**
 * A B+ tree node. A leaf holds rows, in the order of their keys. An inner node holds children of
 * equal height, separated by `keys`: all keys in child `i - 1` are less than `keys[i]`, and all
 * keys in child `i` are greater or equal. An inner node does not use `keys[0]`.
 */
export class Node extends Aggregates {
  readonly owner: Owner;
  readonly rows: Row[];
  readonly keys: Key[];
  readonly children: Node[];

  constructor(owner: Owner, parts: Partial<Pick<Node, "rows" | "keys" | "children">>) {
    super();
    this.owner = owner;
    this.rows = parts.rows ?? UNUSED;
    this.keys = parts.keys ?? UNUSED;
    this.children = parts.children ?? UNUSED;
  }

  get isLeaf(): boolean {
    return this.rows !== UNUSED;
  }

  /** The number of rows or children. */
  get size(): number {
    return this.rows.length + this.children.length;
  }

  child(at: number): Node {
    return must(this.children[at], "the tree node has no such child");
  }

  row(at: number): Row {
    return must(this.rows[at], "the leaf has no such row");
  }

  /** The key of a row, or the separator before a child. */
  key(at: number): Key {
    if (this.isLeaf) return this.owner.table.keyOf(this.row(at));
    return must(this.keys[at], "a child has no separator key");
  }

  /** Binary search: the number of keys that are less than `end`, or all if `end` is null. */
  countBefore(end: Key | null): number {
    if (end === null) return this.size;
    if (!this.isLeaf) return lowerBound(this.keys, end);
    const at = this.owner.table.search(this.rows, end);
    return at < 0 ? ~at : at;
  }

  /** The index of the child whose range contains the key. */
  childWith(key: Key): number {
    const at = this.countBefore(key);
    return this.keys[at] === key ? at : Math.max(0, at - 1);
  }

  copyFor(owner: Owner): Node {
    const { rows, keys, children } = this;
    const parts = this.isLeaf ? { rows: [...rows] } : { keys: [...keys], children: [...children] };
    const copy = new Node(owner, parts);
    copy.changeAll(this, 1);
    return copy;
  }

  /** Moves the entries in `[from, to)` to a new node. */
  moveOut(from: number, to: number): Node {
    const { owner, rows, keys, children } = this;
    const count = Math.max(0, to - from);
    const moved = this.isLeaf
      ? new Node(owner, { rows: rows.splice(from, count) })
      : new Node(owner, { keys: keys.splice(from, count), children: children.splice(from, count) });
    for (const row of moved.rows) moved.change(owner.table, row, 1);
    for (const child of moved.children) moved.changeAll(child, 1);
    this.changeAll(moved, -1);
    return moved;
  }

  /** Appends a child. `bound` is the separator between the previous child and this one. */
  push(bound: Key, child: Node): void {
    this.keys.push(bound);
    this.children.push(child);
    this.changeAll(child, 1);
  }

  pushRow(row: Row): void {
    this.rows.push(row);
    this.change(this.owner.table, row, 1);
  }
}

export function emptyLeaf(owner: Owner): Node {
  return new Node(owner, { rows: [] });
}

export function emptyBranch(owner: Owner): Node {
  return new Node(owner, { keys: [], children: [] });
}
