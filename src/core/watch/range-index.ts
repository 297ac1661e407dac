/** An interval tree that finds the ranges containing a key without scanning all ranges. */
import type { Key } from "../kv/mvcc/key.ts";
import type { Span } from "../kv/mvcc/query.ts";

/** Sorts after every key, because the characters of a key are bytes. */
const AFTER_ALL_KEYS = "\u0100" as Key;

/** A treap node: ordered by `start` and then `id`, and heap-ordered by `priority`. */
export interface RangeEntry<Value> {
  readonly value: Value;
  readonly start: Key;
  readonly end: Key;
  readonly id: number;
  readonly priority: number;
  /** The greatest `end` in this subtree. */
  maxEnd: Key;
  left: Tree<Value>;
  right: Tree<Value>;
}

type Tree<Value> = RangeEntry<Value> | null;

export class RangeIndex<Value> {
  #root: Tree<Value> = null;
  #added = 0;

  /** Returns the entry to pass to `delete`. */
  add({ start, end: given }: Span, value: Value): RangeEntry<Value> {
    const id = ++this.#added;
    const end = given ?? AFTER_ALL_KEYS;
    const entry = {
      value,
      start,
      end,
      id,
      priority: hash(id),
      maxEnd: end,
      left: null,
      right: null,
    };
    const [before, after] = split(this.#root, entry);
    this.#root = merge(merge(before, entry), after);
    return entry;
  }

  delete(entry: RangeEntry<Value>): void {
    this.#root = merge(...split(this.#root, entry));
  }

  /** Calls `visit` for each range that may have a key from `first` up to and including `last`. */
  visit(first: Key, last: Key, visit: (value: Value) => void): void {
    const walk = (tree: Tree<Value>): void => {
      for (let entry = tree; entry !== null && entry.maxEnd > first; entry = entry.right) {
        walk(entry.left);
        if (entry.start > last) return;
        if (entry.end > first) visit(entry.value);
      }
    };
    walk(this.#root);
  }
}

/** Splits the tree into the entries before `at` and those after it. */
function split<Value>(tree: Tree<Value>, at: RangeEntry<Value>): [Tree<Value>, Tree<Value>] {
  if (tree === null) return [null, null];
  if (tree === at) return [tree.left, tree.right];
  if (tree.start === at.start ? tree.id < at.id : tree.start < at.start) {
    const [before, after] = split(tree.right, at);
    return [link(tree, tree.left, before), after];
  }
  const [before, after] = split(tree.left, at);
  return [before, link(tree, after, tree.right)];
}

/** All entries of `before` must come before those of `after`. */
function merge<Value>(before: Tree<Value>, after: Tree<Value>): Tree<Value> {
  if (before === null || after === null) return before ?? after;
  if (before.priority > after.priority) {
    return link(before, before.left, merge(before.right, after));
  }
  return link(after, merge(before, after.left), after.right);
}

function link<Value>(entry: RangeEntry<Value>, left: Tree<Value>, right: Tree<Value>) {
  entry.left = left;
  entry.right = right;
  entry.maxEnd = entry.end;
  if (left !== null && left.maxEnd > entry.maxEnd) entry.maxEnd = left.maxEnd;
  if (right !== null && right.maxEnd > entry.maxEnd) entry.maxEnd = right.maxEnd;
  return entry;
}

/** A pseudo-random hash, so that priorities are the same in every run of the simulator. */
function hash(id: number): number {
  const half = Math.imul(id ^ (id >>> 16), 0x85ebca6b);
  const whole = Math.imul(half ^ (half >>> 13), 0xc2b2ae35);
  return whole ^ (whole >>> 16);
}
