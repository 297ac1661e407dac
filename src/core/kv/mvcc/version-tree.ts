/**
 * A sorted map from keys to versions: a copy-on-write B+ tree whose nodes store subtree totals. So
 * counting, sizing or cutting out a range takes logarithmic time, and recent changes are found
 * without visiting unchanged keys.
 */
import { must } from "../../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import type { Span } from "./query.ts";
import { NO_ROW, type Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";
import { Aggregates, emptyBranch, emptyLeaf, type Node, type Owner } from "./tree-node.ts";
import type { LeaseId, Version } from "./version.ts";

/** A node with more entries is split. */
const ENTRIES_MAX = 32;
/** A node with fewer entries is merged into a neighbor that has room. */
const ENTRIES_FEW = 8;

/** The keys to remove from a tree. */
export interface RangeRemoval extends Span {
  /** If set, removes only the keys of this lease, which requires visiting all leased keys. */
  readonly lease: LeaseId | null;
}

/** Rows in key order, which are read as `V`. Iterators are valid until a change or purge. */
export class VersionTree<V extends Version> {
  private readonly table: Rows;
  private owner: Owner;
  private root: Node;
  /**
   * Caches the last search: its key, its result, and its path from the root. A write looks up its
   * key several times, and key comparisons dominate the cost. Any change resets `lastKey` to null.
   */
  private lastKey: Key | null = null;
  private lastFound = NO_ROW;
  private readonly lastPath: number[] = [];

  constructor(table: Rows, root = emptyLeaf({ table })) {
    this.table = table;
    this.owner = { table };
    this.root = root;
  }

  /** The totals of the whole tree. */
  get sums(): Readonly<Aggregates> {
    return this.root;
  }

  get(key: Key): V | null {
    const row = this.rowOf(key);
    return row === NO_ROW ? null : this.read(row, key);
  }

  rowOf(key: Key): Row {
    if (key === this.lastKey) return this.lastFound;
    let node = this.root;
    let depth = 0;
    for (; !node.isLeaf; depth++) {
      const child = node.childWith(key);
      this.lastPath[depth] = child;
      node = node.child(child);
    }
    const at = this.table.search(node.rows, key);
    this.lastPath[depth] = at < 0 ? ~at : at;
    this.lastKey = key;
    this.lastFound = at < 0 ? NO_ROW : node.row(at);
    return this.lastFound;
  }

  /** The version at this zero-based position in key order, or null if it is out of range. */
  at(index: number): V | null {
    let node = this.root;
    let left = index;
    while (!node.isLeaf) {
      let at = 0;
      for (; at < node.children.length - 1 && left >= node.child(at).count; at++) {
        left -= node.child(at).count;
      }
      node = node.child(at);
    }
    return left < node.size ? this.read(node.row(left)) : null;
  }

  /** Inserts the row of a key, and returns the one that it replaces. */
  set(row: Row, key: Key): Row {
    const before = this.rowOf(key);
    const root = this.ownedRoot();
    this.setIn(root, { row, key }, 0);
    if (root.size <= ENTRIES_MAX) return before;
    this.root = emptyBranch(this.owner);
    this.root.push(FIRST_KEY, root);
    this.split(this.root, 0, key);
    return before;
  }

  /**
   * Bulk loading: appends a row whose key is greater than any the tree has held. It compares no
   * keys, and fills every node except the last on each level.
   */
  append(row: Row): void {
    const root = this.ownedRoot();
    const next = this.appendIn(root, row);
    if (next === null) return;
    this.root = emptyBranch(this.owner);
    this.root.push(FIRST_KEY, root);
    this.root.push(next.key(0), next);
  }

  /** Returns whether the key existed. */
  delete(key: Key): boolean {
    if (this.rowOf(key) === NO_ROW) return false;
    this.deleteIn(this.ownedRoot(), key);
    this.root = collapseRoot(this.root);
    return true;
  }

  /** The totals of the keys in `[start, end)`. A null `end` is unbounded. */
  sumsOf(start: Key, end: Key | null): Readonly<Aggregates> {
    const sums = new Aggregates();
    if (end === null || start < end) addUp(this.root, { start, end }, sums);
    return sums;
  }

  /** Removes the keys, and returns them as a new tree. */
  cut(cut: RangeRemoval): VersionTree<V> {
    if (this.sumsOf(cut.start, cut.end).count === 0) return new VersionTree(this.table);
    const root = this.ownedRoot();
    const taken = this.cutIn(root, cut);
    this.root = collapseRoot(root);
    return new VersionTree(this.table, collapseRoot(taken));
  }

  /** The versions that have a lease, in key order. */
  *leased(): Generator<V, void> {
    for (const { rows } of leavesBelow(this.root, ({ leased }) => leased > 0)) {
      for (const row of rows) if (this.table.hasLease(row)) yield this.read(row);
    }
  }

  /** Iterates over all rows without reading them, so the caller may free each. */
  *rows(): Generator<Row, void> {
    for (const { rows } of leavesBelow(this.root, () => true)) yield* rows;
  }

  /**
   * Iterates, in key order, over the versions in a span that replaced an earlier one after revision
   * `since`. It also yields the other versions in the same leaves, so that each step does little
   * work.
   */
  *updatedIn(span: Span, since: number): Generator<V, void> {
    for (const row of updatedBelow(this.root, span, since)) yield this.read(row);
  }

  /** The versions in `[start, end)` that were written after revision `since`, in key order. */
  *from(start: Key, end: Key | null = null, since = -1): Generator<V, void> {
    for (let next: Key | null = start; next !== null && (end === null || next < end); ) {
      const first: Key = next;
      next = null;
      let node = this.root;
      while (!node.isLeaf && node.newest > since) {
        let at = node.childWith(first);
        while (at < node.children.length - 1 && node.child(at).newest <= since) at++;
        next = node.keys[at + 1] ?? next;
        node = node.child(at);
      }
      if (node.newest <= since) continue;
      for (let at = node.countBefore(first), to = node.countBefore(end); at < to; at++) {
        if (this.table.modRevisionOf(node.row(at)) > since) yield this.read(node.row(at));
      }
    }
  }

  /** Like `from`, in reverse order. */
  *before(end: Key | null, start = FIRST_KEY, since = -1): Generator<V, void> {
    for (let last = end; ; ) {
      let bound: Key | null = null;
      let node = this.root;
      while (!node.isLeaf && node.newest > since) {
        let at = Math.max(0, node.countBefore(last) - 1);
        while (at > 0 && node.child(at).newest <= since) at--;
        if (at > 0) bound = node.key(at);
        node = node.child(at);
      }
      const to = node.newest > since ? node.countBefore(last) : 0;
      for (let at = to - 1, from = node.countBefore(start); at >= from; at--) {
        if (this.table.modRevisionOf(node.row(at)) > since) yield this.read(node.row(at));
      }
      if (bound === null || bound <= start) return;
      last = bound;
    }
  }

  /** Returns a copy-on-write clone, in constant time. */
  clone(): VersionTree<V> {
    this.owner = { table: this.table };
    return new VersionTree(this.table, this.root);
  }

  private read(row: Row, key?: Key): V {
    return this.table.read(row, key) as V;
  }

  private emptyLike({ isLeaf }: Node): Node {
    return isLeaf ? emptyLeaf(this.owner) : emptyBranch(this.owner);
  }

  /** Prepares the root for a change. Every change must call this first. */
  private ownedRoot(): Node {
    this.lastKey = null;
    this.root = this.owned(this.root);
    return this.root;
  }

  private owned(node: Node): Node {
    return node.owner === this.owner ? node : node.copyFor(this.owner);
  }

  private ownedChild(node: Node, at: number): Node {
    const child = this.owned(node.child(at));
    node.children[at] = child;
    return child;
  }

  /** Appends below `node`. If that subtree is full, returns a new right sibling with the row. */
  private appendIn(node: Node, row: Row): Node | null {
    const isFull = node.size >= ENTRIES_MAX;
    if (node.isLeaf) {
      const last = isFull ? emptyLeaf(this.owner) : node;
      last.pushRow(row);
      return isFull ? last : null;
    }
    const child = this.appendIn(this.ownedChild(node, node.size - 1), row);
    if (child === null) {
      node.change(this.table, row, 1);
      return null;
    }
    const last = isFull ? emptyBranch(this.owner) : node;
    last.push(child.key(0), child);
    return isFull ? last : null;
  }

  /** Follows the path of the last search, which was for the key of `entry`. */
  private setIn(node: Node, entry: { row: Row; key: Key }, depth: number): void {
    const at = must(this.lastPath[depth], "the search path is incomplete");
    const before = this.lastFound;
    if (!node.isLeaf) {
      const child = this.ownedChild(node, at);
      this.setIn(child, entry, depth + 1);
      if (child.size > ENTRIES_MAX) this.split(node, at, entry.key);
    } else if (before === NO_ROW) node.rows.splice(at, 0, entry.row);
    else node.rows[at] = entry.row;
    node.change(this.table, entry.row, 1);
    if (before !== NO_ROW) node.change(this.table, before, -1);
  }

  /**
   * Splits a child that `key` has overfilled. If the key is near the end, the split is at the key,
   * so that sequential inserts leave full nodes. The new node then merges with a small right
   * sibling.
   */
  private split(node: Node, at: number, key: Key): void {
    const child = node.child(at);
    const length = child.size;
    const place = Math.min(child.countBefore(key), length - 1);
    const isNearEnd = place >= length - ENTRIES_FEW / 2;
    const right = child.moveOut(isNearEnd ? place : length >>> 1, length);
    // The first child's unused separator may exceed its keys, so reset it to keep `keys` sorted.
    if (at === 0) node.keys[0] = FIRST_KEY;
    node.keys.splice(at + 1, 0, right.key(0));
    node.children.splice(at + 1, 0, right);
    const next = node.children[at + 2];
    if (isNearEnd && next && next.size < ENTRIES_MAX / 2) this.join(node, at + 1);
  }

  private deleteIn(node: Node, key: Key): Row {
    let gone: Row;
    if (node.isLeaf) {
      const at = node.countBefore(key);
      gone = node.row(at);
      node.rows.splice(at, 1);
    } else {
      const at = node.childWith(key);
      gone = this.deleteIn(this.ownedChild(node, at), key);
      this.tidy(node, at);
    }
    node.change(this.table, gone, -1);
    return gone;
  }

  /** Removes an empty child, or merges a small one into a neighbor that has room. */
  private tidy(node: Node, at: number): void {
    const length = node.child(at).size;
    if (length === 0) {
      node.keys.splice(at, 1);
      node.children.splice(at, 1);
    } else if (length < ENTRIES_FEW && !this.join(node, at - 1)) {
      this.join(node, at);
    }
  }

  /** Merges a child with its right sibling, if both exist and fit into one node. */
  private join(node: Node, at: number): boolean {
    const right = node.children[at + 1];
    if (at < 0 || right === undefined) return false;
    if (node.child(at).size + right.size > ENTRIES_MAX) return false;
    const joined = this.ownedChild(node, at);
    const seam = joined.children.length;
    if (right.isLeaf) joined.rows.push(...right.rows);
    else {
      joined.keys.push(node.key(at + 1), ...right.keys.slice(1));
      joined.children.push(...right.children);
    }
    joined.changeAll(right, 1);
    node.keys.splice(at + 1, 1);
    node.children.splice(at + 1, 1);
    // The merge may have made two small children adjacent.
    if (seam > 0) for (const each of [seam, seam - 1]) this.tidy(joined, each);
    return true;
  }

  /**
   * Cuts the keys out of a subtree, and returns them as a node of the same height. Unless it
   * filters by lease, it visits only the nodes at the two ends of the range.
   */
  private cutIn(node: Node, cut: RangeRemoval): Node {
    const { start, end, lease } = cut;
    if (node.isLeaf) {
      const [from, to] = [node.countBefore(start), node.countBefore(end)];
      return lease === null ? node.moveOut(from, to) : this.cutLeaf(node, { from, to, lease });
    }
    const taken = emptyBranch(this.owner);
    const first = node.childWith(start);
    const last = Math.max(first, node.countBefore(end) - 1);
    for (let at = first; at <= last; at++) {
      let part = node.child(at);
      if (lease !== null && part.leased === 0) continue;
      if (lease === null && at > first && at < last) node.children[at] = this.emptyLike(part);
      else part = this.cutIn(this.ownedChild(node, at), cut);
      if (part.count === 0) continue;
      node.changeAll(part, -1);
      taken.push(node.key(at), part);
      this.join(taken, taken.children.length - 2);
    }
    for (let at = last; at >= first; at--) this.tidy(node, at);
    return taken;
  }

  /** Removes the entries in `[from, to)` that belong to the lease. */
  private cutLeaf(
    leaf: Node,
    { from, to, lease }: { from: number; to: number; lease: LeaseId },
  ): Node {
    const taken = emptyLeaf(this.owner);
    let kept = 0;
    for (const [at, row] of leaf.rows.entries()) {
      if (at >= from && at < to && this.table.leaseOf(row) === lease) taken.pushRow(row);
      else leaf.rows[kept++] = row;
    }
    leaf.rows.length = kept;
    leaf.changeAll(taken, -1);
    return taken;
  }
}

/** Skips root nodes that have only one child. An empty root becomes a leaf. */
function collapseRoot(root: Node): Node {
  let node = root;
  while (node.children.length === 1) node = node.child(0);
  return node.size === 0 ? emptyLeaf(node.owner) : node;
}

/** Descends only along the two bounds. Every subtree between them adds its own totals. */
function addUp(node: Node, { start, end }: Span, sums: Aggregates): void {
  if (start === FIRST_KEY && end === null) return sums.changeAll(node, 1);
  if (node.isLeaf) {
    const to = node.countBefore(end);
    for (let at = node.countBefore(start); at < to; at++) {
      sums.change(node.owner.table, node.row(at), 1);
    }
    return;
  }
  const first = node.childWith(start);
  const last = Math.max(first, node.countBefore(end) - 1);
  addUp(node.child(first), { start, end: first === last ? end : null }, sums);
  for (let at = first + 1; at < last; at++) sums.changeAll(node.child(at), 1);
  if (first < last) addUp(node.child(last), { start: FIRST_KEY, end }, sums);
}

/** The leaves in key order, without the subtrees for which `isWanted` is false. */
function* leavesBelow(node: Node, isWanted: (node: Node) => boolean): Generator<Node, void> {
  if (!isWanted(node)) return;
  if (node.isLeaf) yield node;
  for (const child of node.children) yield* leavesBelow(child, isWanted);
}

function* updatedBelow(node: Node, span: Span, since: number): Generator<Row, void> {
  if (node.newestUpdate <= since) return;
  const to = node.countBefore(span.end);
  if (node.isLeaf) return yield* node.rows.slice(node.countBefore(span.start), to);
  const first = node.childWith(span.start);
  for (const child of node.children.slice(first, Math.max(first + 1, to))) {
    yield* updatedBelow(child, span, since);
  }
}
