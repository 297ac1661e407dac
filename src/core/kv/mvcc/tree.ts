/** Sorted maps, as copy-on-write B+ trees from the sorted-btree package. */
import * as sorted from "sorted-btree";
import type { Key } from "./key.ts";

// The package is CommonJS. Node.js wraps its default export again, but test runners do not.
const exported = sorted.default;

/** A sorted map with a custom comparator. `clone()` takes constant time. */
export const BTree =
  "default" in exported ? exported.default : (exported as typeof sorted.default.default);
export type BTree<Known, Value> = InstanceType<typeof sorted.default.default<Known, Value>>;

/** Compares keys bytewise. */
export function compareKeys(a: Key, b: Key): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
