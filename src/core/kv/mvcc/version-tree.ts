/**
 * A sorted map from keys to versions: a copy-on-write B+ tree whose nodes store subtree totals. So
 * counting, sizing or cutting out a range takes logarithmic time, and recent changes are found
 * without visiting unchanged keys.
 */
import { must } from "../../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import type { Span } from "./query.ts";
import { countBefore, emptyNode, type Node, lowerBound, Aggregates } from "./tree-node.ts";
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

/** Versions in bytewise key order. Iterators are valid until the next change. */
export class VersionTree<V extends Version> {
  private owner = {};
  private root: Node<V>;
  /**
   * Caches the last search: its key, its result, and its path from the root. A write looks up its
   * key several times, and key comparisons dominate the cost. Any change resets `lastKey` to null.
   */
  private lastKey: Key | null = null;
  private lastFound: V | null = null;
  private readonly lastPath: number[] = [];

  constructor(root = emptyNode<V>({})) {
    this.root = root;
  }

  /** The totals of the whole tree. */
  get sums(): Readonly<Aggregates> {
    return this.root;
  }

  get(key: Key): V | null {
    if (key === this.lastKey) return this.lastFound;
    let node = this.root;
    let depth = 0;
    for (; !node.isLeaf; depth++) {
      const child = node.childWith(key);
      this.lastPath[depth] = child;
      node = node.child(child);
    }
    const at = lowerBound(node.keys, key);
    this.lastPath[depth] = at;
    this.lastKey = key;
    this.lastFound = node.keys[at] === key ? (node.versions[at] ?? null) : null;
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
    return node.versions[left] ?? null;
  }

  /** Inserts a version, and returns the one that it replaces. */
  set(version: V): V | null {
    const before = this.get(version.key);
    const root = this.ownedRoot();
    this.setIn(root, version, 0);
    if (root.keys.length <= ENTRIES_MAX) return before;
    this.root = emptyNode(this.owner);
    this.root.push(FIRST_KEY, root);
    this.split(this.root, 0, version.key);
    return before;
  }

  /**
   * Bulk loading: appends a version whose key is greater than any the tree has held. It compares no
   * keys, and fills every node except the last on each level.
   */
  append(version: V): void {
    const root = this.ownedRoot();
    const next = this.appendIn(root, version);
    if (next === null) return;
    this.root = emptyNode(this.owner);
    this.root.push(FIRST_KEY, root);
    this.root.push(version.key, next);
  }

  /** Returns whether the key existed. */
  delete(key: Key): boolean {
    if (this.get(key) === null) return false;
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
    if (this.sumsOf(cut.start, cut.end).count === 0) return new VersionTree<V>();
    const root = this.ownedRoot();
    const taken = this.cutIn(root, cut);
    this.root = collapseRoot(root);
    return new VersionTree(collapseRoot(taken));
  }

  /** The versions that have a lease, in key order. */
  leased(): Generator<V, void> {
    return leasedBelow(this.root);
  }

  /**
   * Iterates, in key order, over the versions in a span that replaced an earlier one after revision
   * `since`. It also yields the other versions in the same leaves, so that each step does little
   * work.
   */
  updatedIn(span: Span, since: number): Generator<V, void> {
    return updatedBelow(this.root, span, since);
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
      for (let at = lowerBound(node.keys, first), to = countBefore(node, end); at < to; at++) {
        const version = must(node.versions[at], "a leaf key has no version");
        if (version.modRevision > since) yield version;
      }
    }
  }

  /** Like `from`, in reverse order. */
  *before(end: Key | null, start = FIRST_KEY, since = -1): Generator<V, void> {
    for (let last = end; ; ) {
      let bound: Key | null = null;
      let node = this.root;
      while (!node.isLeaf && node.newest > since) {
        let at = Math.max(0, countBefore(node, last) - 1);
        while (at > 0 && node.child(at).newest <= since) at--;
        if (at > 0) bound = must(node.keys[at], "a child has no separator key");
        node = node.child(at);
      }
      const to = node.newest > since ? countBefore(node, last) : 0;
      for (let at = to - 1, from = lowerBound(node.keys, start); at >= from; at--) {
        const version = must(node.versions[at], "a leaf key has no version");
        if (version.modRevision > since) yield version;
      }
      if (bound === null || bound <= start) return;
      last = bound;
    }
  }

  /** Returns a copy-on-write clone, in constant time. */
  clone(): VersionTree<V> {
    this.owner = {};
    return new VersionTree(this.root);
  }

  /** Prepares the root for a change. Every change must call this first. */
  private ownedRoot(): Node<V> {
    this.lastKey = null;
    this.root = this.owned(this.root);
    return this.root;
  }

  private owned(node: Node<V>): Node<V> {
    return node.owner === this.owner ? node : node.copyFor(this.owner);
  }

  private ownedChild(node: Node<V>, at: number): Node<V> {
    const child = this.owned(node.child(at));
    node.children[at] = child;
    return child;
  }

  /**
   * Appends below `node`. If that subtree is full, returns a new right sibling with the version.
   */
  private appendIn(node: Node<V>, version: V): Node<V> | null {
    let child: Node<V> | null = null;
    if (!node.isLeaf) {
      child = this.appendIn(this.ownedChild(node, node.children.length - 1), version);
      if (child === null) {
        node.change(version, 1);
        return null;
      }
    }
    const last = node.keys.length < ENTRIES_MAX ? node : emptyNode<V>(this.owner);
    last.keys.push(version.key);
    if (child === null) last.versions.push(version);
    else last.children.push(child);
    last.change(version, 1);
    return last === node ? null : last;
  }

  /** Follows the path of the last search, which was for the key of `version`. */
  private setIn(node: Node<V>, version: V, depth: number): void {
    const at = must(this.lastPath[depth], "the search path is incomplete");
    const before = this.lastFound;
    if (!node.isLeaf) {
      const child = this.ownedChild(node, at);
      this.setIn(child, version, depth + 1);
      if (child.keys.length > ENTRIES_MAX) this.split(node, at, version.key);
    } else if (before === null) {
      node.keys.splice(at, 0, version.key);
      node.versions.splice(at, 0, version);
    } else {
      node.versions[at] = version;
    }
    node.change(version, 1);
    if (before !== null) node.change(before, -1);
  }

  /**
   * Splits a child that `key` has overfilled. If the key is near the end, the split is at the key,
   * so that sequential inserts leave full nodes. The new node then merges with a small right
   * sibling.
   */
  private split(node: Node<V>, at: number, key: Key): void {
    const child = node.child(at);
    const { length } = child.keys;
    const place = Math.min(lowerBound(child.keys, key), length - 1);
    const isNearEnd = place >= length - ENTRIES_FEW / 2;
    const right = child.moveOut(isNearEnd ? place : length >>> 1, length);
    // The first child's unused separator may exceed its keys, so reset it to keep `keys` sorted.
    if (at === 0) node.keys[0] = FIRST_KEY;
    node.keys.splice(at + 1, 0, must(right.keys[0], "a split produced an empty node"));
    node.children.splice(at + 1, 0, right);
    const next = node.children[at + 2];
    if (isNearEnd && next && next.keys.length < ENTRIES_MAX / 2) this.join(node, at + 1);
  }

  private deleteIn(node: Node<V>, key: Key): V {
    let gone: V;
    if (node.isLeaf) {
      const at = lowerBound(node.keys, key);
      gone = must(node.versions[at], "the key is missing");
      node.keys.splice(at, 1);
      node.versions.splice(at, 1);
    } else {
      const at = node.childWith(key);
      gone = this.deleteIn(this.ownedChild(node, at), key);
      this.tidy(node, at);
    }
    node.change(gone, -1);
    return gone;
  }

  /** Removes an empty child, or merges a small one into a neighbor that has room. */
  private tidy(node: Node<V>, at: number): void {
    const { length } = node.child(at).keys;
    if (length === 0) {
      node.keys.splice(at, 1);
      node.children.splice(at, 1);
    } else if (length < ENTRIES_FEW && !this.join(node, at - 1)) {
      this.join(node, at);
    }
  }

  /** Merges a child with its right sibling, if both exist and fit into one node. */
  private join(node: Node<V>, at: number): boolean {
    const right = node.children[at + 1];
    if (at < 0 || right === undefined) return false;
    if (node.child(at).keys.length + right.keys.length > ENTRIES_MAX) return false;
    const joined = this.ownedChild(node, at);
    const seam = joined.children.length;
    const [first, ...others] = right.keys;
    const bound = right.isLeaf ? first : node.keys[at + 1];
    joined.keys.push(must(bound, "a child has no separator key"), ...others);
    joined.versions.push(...right.versions);
    joined.children.push(...right.children);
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
  private cutIn(node: Node<V>, cut: RangeRemoval): Node<V> {
    const { start, end, lease } = cut;
    if (node.isLeaf) {
      const [from, to] = [lowerBound(node.keys, start), countBefore(node, end)];
      return lease === null ? node.moveOut(from, to) : this.cutLeaf(node, { from, to, lease });
    }
    const taken = emptyNode<V>(this.owner);
    const first = node.childWith(start);
    const last = Math.max(first, countBefore(node, end) - 1);
    for (let at = first; at <= last; at++) {
      let part = node.child(at);
      if (lease !== null && part.leased === 0) continue;
      if (lease === null && at > first && at < last) node.children[at] = emptyNode(this.owner);
      else part = this.cutIn(this.ownedChild(node, at), cut);
      if (part.count === 0) continue;
      node.changeAll(part, -1);
      taken.push(must(node.keys[at], "a child has no separator key"), part);
      this.join(taken, taken.children.length - 2);
    }
    for (let at = last; at >= first; at--) this.tidy(node, at);
    return taken;
  }

  /** Removes the entries in `[from, to)` that belong to the lease. */
  private cutLeaf(
    leaf: Node<V>,
    { from, to, lease }: { from: number; to: number; lease: LeaseId },
  ): Node<V> {
    const taken = emptyNode<V>(this.owner);
    let kept = 0;
    for (const [at, version] of leaf.versions.entries()) {
      if (at >= from && at < to && version.lease === lease) {
        taken.keys.push(version.key);
        taken.versions.push(version);
        taken.change(version, 1);
      } else {
        leaf.keys[kept] = version.key;
        leaf.versions[kept++] = version;
      }
    }
    leaf.keys.length = kept;
    leaf.versions.length = kept;
    leaf.changeAll(taken, -1);
    return taken;
  }
}

/** Skips root nodes that have only one child. */
function collapseRoot<V extends Version>(root: Node<V>): Node<V> {
  let node = root;
  while (node.children.length === 1) node = node.child(0);
  return node;
}

/** Descends only along the two bounds. Every subtree between them adds its own totals. */
function addUp<V extends Version>(node: Node<V>, { start, end }: Span, sums: Aggregates): void {
  if (start === FIRST_KEY && end === null) return sums.changeAll(node, 1);
  if (node.isLeaf) {
    const to = countBefore(node, end);
    for (let at = lowerBound(node.keys, start); at < to; at++) {
      sums.change(must(node.versions[at], "a leaf key has no version"), 1);
    }
    return;
  }
  const first = node.childWith(start);
  const last = Math.max(first, countBefore(node, end) - 1);
  addUp(node.child(first), { start, end: first === last ? end : null }, sums);
  for (let at = first + 1; at < last; at++) sums.changeAll(node.child(at), 1);
  if (first < last) addUp(node.child(last), { start: FIRST_KEY, end }, sums);
}

function* leasedBelow<V extends Version>(node: Node<V>): Generator<V, void> {
  if (node.leased === 0) return;
  for (const child of node.children) yield* leasedBelow(child);
  for (const version of node.versions) if (version.lease !== undefined) yield version;
}

function* updatedBelow<V extends Version>(
  node: Node<V>,
  span: Span,
  since: number,
): Generator<V, void> {
  if (node.newestUpdate <= since) return;
  const to = countBefore(node, span.end);
  if (node.isLeaf) return yield* node.versions.slice(lowerBound(node.keys, span.start), to);
  const first = node.childWith(span.start);
  for (const child of node.children.slice(first, Math.max(first + 1, to))) {
    yield* updatedBelow(child, span, since);
  }
}
