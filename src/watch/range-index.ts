/** An interval tree that finds the ranges containing a key without scanning all ranges. */
import type { Key } from "../kv/mvcc/key.ts";
import type { Span } from "../kv/mvcc/query.ts";

/** Sorts after every key, because the characters of a key are bytes. */
const BEHIND_ALL = "\u0100" as Key;

/** A treap node: ordered by `start` and then `id`, and heap-ordered by `priority`. */
export interface RangeEntry<Value> {
  readonly value: Value;
  readonly start: Key;
  readonly end: Key;
  readonly id: number;
  readonly priority: number;
  /** The greatest `end` in this subtree. */
  reach: Key;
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
    const end = given ?? BEHIND_ALL;
    const entry = {
      value,
      start,
      end,
      id,
      priority: mixed(id),
      reach: end,
      left: null,
      right: null,
    };
    const [before, after] = split(this.#root, entry);
    this.#root = joined(joined(before, entry), after);
    return entry;
  }

  delete(entry: RangeEntry<Value>): void {
    this.#root = joined(...split(this.#root, entry));
  }

  /** Calls `visit` for each range that may have a key from `first` up to and including `last`. */
  visit(first: Key, last: Key, visit: (value: Value) => void): void {
    const walk = (tree: Tree<Value>): void => {
      for (let entry = tree; entry !== null && entry.reach > first; entry = entry.right) {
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
    return [linked(tree, tree.left, before), after];
  }
  const [before, after] = split(tree.left, at);
  return [before, linked(tree, after, tree.right)];
}

/** All entries of `before` must come before those of `after`. */
function joined<Value>(before: Tree<Value>, after: Tree<Value>): Tree<Value> {
  if (before === null || after === null) return before ?? after;
  if (before.priority > after.priority) {
    return linked(before, before.left, joined(before.right, after));
  }
  return linked(after, joined(before, after.left), after.right);
}

function linked<Value>(entry: RangeEntry<Value>, left: Tree<Value>, right: Tree<Value>) {
  entry.left = left;
  entry.right = right;
  entry.reach = entry.end;
  if (left !== null && left.reach > entry.reach) entry.reach = left.reach;
  if (right !== null && right.reach > entry.reach) entry.reach = right.reach;
  return entry;
}

/** A pseudo-random hash, so that priorities are the same in every run of the simulator. */
function mixed(id: number): number {
  const half = Math.imul(id ^ (id >>> 16), 0x85ebca6b);
  const whole = Math.imul(half ^ (half >>> 13), 0xc2b2ae35);
  return whole ^ (whole >>> 16);
}
