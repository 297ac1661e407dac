/** Stateless validation of a transaction: its size limits, and that it writes no key twice. */
import { type Key, lowerBound } from "../mvcc/key.ts";
import {
  DEPTH_MAX,
  LONG_TXN_LENGTH_MAX,
  longestListLength,
  type Operation,
  type Txn,
  TXN_LENGTH_MAX,
  flattenTxns,
} from "./operation.ts";
import { FIXED_RULES } from "../rules.ts";

type List = readonly Operation[];
type Write = Extract<Operation, { readonly type: "put" | "increment" | "delete" }>;

export const DUPLICATE_KEY_MESSAGE = "a key is written twice in one transaction";

/**
 * Returns an error message for an invalid transaction, otherwise null. Duplicate writes are invalid
 * because a key can have only one value per revision.
 */
export function validateTxn(txn: Txn): string | null {
  const all = flattenTxns(txn);
  let parts = 0;
  let longest = 0;
  for (const each of all) {
    parts += each.compares.length + each.success.length + each.failure.length;
    longest = Math.max(longest, longestListLength(each));
  }
  if (longest > LONG_TXN_LENGTH_MAX) {
    return `a transaction has at most ${LONG_TXN_LENGTH_MAX} compares, and as many operations`;
  }
  if (depthOf(txn) > DEPTH_MAX) return `transactions can be nested ${DEPTH_MAX} deep at most`;
  const partsMax =
    longest > TXN_LENGTH_MAX ? FIXED_RULES.longTxnPartsMax : FIXED_RULES.largeTxnPartsMax;
  if (parts > partsMax && isLargeTxn(txn)) {
    return `nested transactions have at most ${partsMax} compares and operations`;
  }
  return writesTwice(txn, all) ? DUPLICATE_KEY_MESSAGE : null;
}

/**
 * Whether the transaction needs format 3 or 4. Its result may exceed the response cache's limit.
 */
export function isLargeTxn(txn: Txn): boolean {
  return depthOf(txn) > FIXED_RULES.txnDepthMax || lengthOf(txn) > TXN_LENGTH_MAX;
}

/** The nesting depth, which is 0 without nested transactions. */
function depthOf({ success, failure }: Txn): number {
  const deeper = (depth: number, each: Operation) =>
    each.type === "txn" ? Math.max(depth, 1 + depthOf(each)) : depth;
  return failure.reduce(deeper, success.reduce(deeper, 0));
}

/** The length of the longest list, including nested transactions and their contents. */
function lengthOf({ compares, success, failure }: Txn): number {
  const longer = (sum: number, each: Operation) =>
    sum + 1 + (each.type === "txn" ? lengthOf(each) : 0);
  return Math.max(compares.length, success.reduce(longer, 0), failure.reduce(longer, 0));
}

/** Whether the transaction may write a key twice. `all` is the result of `flattenTxns(txn)`. */
function writesTwice(txn: Txn, all: readonly Txn[]): boolean {
  if (all.length === 1 && txn.success.length < 2 && txn.failure.length < 2) return false;
  const keys = new Set<Key>();
  const sizes = new Map<List, number>();
  const sizeOf = (list: List) => sizes.get(list) ?? 0;
  let hasRanges = false;
  for (const list of all.toReversed().flatMap(({ success, failure }) => [success, failure])) {
    let size = list.length;
    for (const each of list) {
      if (each.type === "txn") size += sizeOf(each.success) + sizeOf(each.failure);
      else if (each.type === "delete") hasRanges ||= each.end !== undefined;
      else if (each.type !== "get") keys.add(each.key);
    }
    sizes.set(list, size);
  }
  const ordered = hasRanges ? [...keys].toSorted() : [...keys];
  return keys.size > 0 && new Writes(ordered, sizeOf).conflictsIn(txn);
}

/**
 * Finds duplicate writes by walking a transaction and tracking the writes that may precede each
 * operation. The branches are mutually exclusive, so one branch's writes are removed while the
 * other is checked. Removing the smaller branch means that no operation is removed more than log n
 * times.
 */
class Writes {
  /** All keys that are put, sorted if there is a range delete. The sums are indexed by position. */
  private readonly keys: readonly Key[];
  private readonly places = new Map<Key, number>();
  private readonly sizeOf: (list: List) => number;
  private readonly puts: PrefixSums;
  /**
   * Counts the deleted ranges that cover each key: +1 where a range begins, and -1 where it ends.
   */
  private readonly deletes: PrefixSums;

  constructor(keys: readonly Key[], sizeOf: (list: List) => number) {
    this.keys = keys;
    for (const key of keys) this.places.set(key, this.places.size);
    this.sizeOf = sizeOf;
    this.puts = new PrefixSums(keys.length);
    this.deletes = new PrefixSums(keys.length);
  }

  conflictsIn({ success, failure }: Txn): boolean {
    const isSuccessSmaller = this.sizeOf(success) < this.sizeOf(failure);
    const [smaller, larger] = isSuccessSmaller ? [success, failure] : [failure, success];
    if (this.conflicts(smaller)) return true;
    this.count(smaller, -1);
    if (this.conflicts(larger)) return true;
    this.count(smaller, 1);
    return false;
  }

  private conflicts(list: List): boolean {
    for (const each of list) {
      if (each.type === "txn" && this.conflictsIn(each)) return true;
      if (each.type === "txn" || each.type === "get") continue;
      const span = this.placesOf(each);
      if (span === null) continue;
      if (this.puts.before(span.to) > this.puts.before(span.from)) return true;
      if (each.type !== "delete" && this.deletes.before(span.to) > 0) return true;
      this.countOne(each, 1);
    }
    return false;
  }

  private count(list: List, by: 1 | -1): void {
    for (const each of list) {
      if (each.type === "txn") {
        this.count(each.success, by);
        this.count(each.failure, by);
      } else if (each.type !== "get") this.countOne(each, by);
    }
  }

  private countOne(write: Write, by: 1 | -1): void {
    const span = this.placesOf(write);
    if (span === null) return;
    if (write.type !== "delete") return this.puts.add(span.from, by);
    this.deletes.add(span.from, by);
    this.deletes.add(span.to, -by);
  }

  /** The positions in `keys` that a write covers, or null if it covers none. */
  private placesOf(write: Write): { readonly from: number; readonly to: number } | null {
    if (write.type !== "delete" || write.end === undefined) {
      const from = this.places.get(write.key);
      return from === undefined ? null : { from, to: from + 1 };
    }
    const from = lowerBound(this.keys, write.key);
    const to = write.end === null ? this.keys.length : lowerBound(this.keys, write.end);
    return from < to ? { from, to } : null;
  }
}

/** A Fenwick tree. */
class PrefixSums {
  private readonly sums: Int32Array;

  constructor(length: number) {
    this.sums = new Int32Array(length + 1);
  }

  add(place: number, by: number): void {
    const { sums } = this;
    for (let at = place + 1; at < sums.length; at += at & -at) sums[at] = (sums[at] ?? 0) + by;
  }

  /** The sum of all values at lower positions. */
  before(place: number): number {
    let sum = 0;
    for (let at = place; at > 0; at -= at & -at) sum += this.sums[at] ?? 0;
    return sum;
  }
}
