/** Ordered maps by number: B+ trees whose copies share what neither side has changed since. */
import * as sorted from "sorted-btree";
import type { Key } from "./key.ts";

// A CommonJS package: Node wraps what it exports once more, and test runners unwrap it.
const exported = sorted.default;

/** A tree in the order of its comparison. `clone()` takes no time. */
export const BTree =
  "default" in exported ? exported.default : (exported as typeof sorted.default.default);
export type BTree<Known, Value> = InstanceType<typeof sorted.default.default<Known, Value>>;

/** By bytes. */
export function compareKeys(a: Key, b: Key): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
