/** Checks a transaction as such, without the state: its size, and that it writes no key twice. */
import type { Key } from "./key.ts";
import { DEPTH_MAX, type Operation, type Txn, TXN_LENGTH_MAX, txnsIn } from "./operation.ts";
import { spanOf } from "./query.ts";
import { FIXED } from "./rules.ts";
import { compareKeys } from "./tree.ts";
import { placeOf } from "./tree-node.ts";

type List = readonly Operation[];

export const WRITTEN_TWICE = "a key is written twice in one transaction";

/**
 * What is wrong with a transaction, in one sentence; null: nothing. A key that is written twice
 * under one revision would have no definite value.
 */
export function validateTxn(txn: Txn): string | null {
  const all = txnsIn(txn);
  let parts = 0;
  for (const { compares, success, failure } of all) {
    parts += compares.length + success.length + failure.length;
    if (Math.max(compares.length, success.length, failure.length) > TXN_LENGTH_MAX) {
      return `a transaction has at most ${TXN_LENGTH_MAX} compares, and as many operations`;
    }
  }
  if (depthOf(txn) > DEPTH_MAX) return `transactions can be nested ${DEPTH_MAX} deep at most`;
  if (parts > FIXED.largeTxnPartsMax && isLargeTxn(txn)) {
    return `nested transactions have at most ${FIXED.largeTxnPartsMax} compares and operations`;
  }
  return writesTwice(txn, all) ? WRITTEN_TWICE : null;
}

/** Whether it needs format 3. Its result may then be too long for the cache of responses. */
export function isLargeTxn(txn: Txn): boolean {
  return depthOf(txn) > FIXED.txnDepthMax || lengthOf(txn) > TXN_LENGTH_MAX;
}

/** How many transactions are in each other, the outermost not counted. */
function depthOf({ success, failure }: Txn): number {
  const deeper = (depth: number, each: Operation) =>
    each.type === "txn" ? Math.max(depth, 1 + depthOf(each)) : depth;
  return failure.reduce(deeper, success.reduce(deeper, 0));
}

/** Of the longest list; a transaction in it counts, and what is in that does too. */
function lengthOf({ compares, success, failure }: Txn): number {
  const longer = (sum: number, each: Operation) =>
    sum + 1 + (each.type === "txn" ? lengthOf(each) : 0);
  return Math.max(compares.length, success.reduce(longer, 0), failure.reduce(longer, 0));
}

/** `all`: as `txnsIn` returns them. */
function writesTwice(txn: Txn, all: readonly Txn[]): boolean {
  if (all.length === 1 && txn.success.length < 2 && txn.failure.length < 2) return false;
  const keys: Key[] = [];
  const sizes = new Map<List, number>();
  const sizeOf = (list: List) => sizes.get(list) ?? 0;
  for (const list of all.toReversed().flatMap(({ success, failure }) => [success, failure])) {
    let size = list.length;
    for (const each of list) {
      if (each.type === "txn") size += sizeOf(each.success) + sizeOf(each.failure);
      else if (each.type === "put" || each.type === "increment") keys.push(each.key);
    }
    sizes.set(list, size);
  }
  return keys.length > 0 && new Writes(keys.toSorted(compareKeys), sizeOf).conflictsIn(txn);
}

/**
 * Walks through a transaction, and knows the writes that may precede the present operation. The two
 * branches exclude each other, so the writes of one are set aside while the other is checked. That
 * is done with the smaller one: then no operation is set aside more than log n times.
 */
class Writes {
  /** All keys that are put, in order. The counts below are by the first place of a key here. */
  private readonly keys: readonly Key[];
  private readonly sizeOf: (list: List) => number;
  private readonly puts: PrefixSums;
  /** Plus 1 where a deleted range begins, and minus 1 where it ends. */
  private readonly deletes: PrefixSums;

  constructor(keys: readonly Key[], sizeOf: (list: List) => number) {
    this.keys = keys;
    this.sizeOf = sizeOf;
    this.puts = new PrefixSums(keys.length);
    this.deletes = new PrefixSums(keys.length);
  }

  conflictsIn({ success, failure }: Txn): boolean {
    const isSuccessSmaller = this.sizeOf(success) < this.sizeOf(failure);
    const [smaller, larger] = isSuccessSmaller ? [success, failure] : [failure, success];
    if (smaller.some((each) => this.conflicts(each))) return true;
    for (const each of smaller) this.count(each, -1);
    if (larger.some((each) => this.conflicts(each))) return true;
    for (const each of smaller) this.count(each, 1);
    return false;
  }

  private conflicts(operation: Operation): boolean {
    if (operation.type === "txn") return this.conflictsIn(operation);
    if (operation.type === "get") return false;
    const [from, to] = this.placesOf(operation);
    if (this.puts.before(to) > this.puts.before(from)) return true;
    if (operation.type !== "delete" && this.deletes.before(to) > 0) return true;
    this.count(operation, 1);
    return false;
  }

  private count(operation: Operation, by: 1 | -1): void {
    if (operation.type === "txn") {
      for (const each of [...operation.success, ...operation.failure]) this.count(each, by);
    } else if (operation.type === "delete") {
      const [from, to] = this.placesOf(operation);
      this.deletes.add(from, by);
      this.deletes.add(to, -by);
    } else if (operation.type !== "get") this.puts.add(placeOf(this.keys, operation.key), by);
  }

  private placesOf(write: Exclude<Operation, Txn>): readonly [from: number, to: number] {
    const from = placeOf(this.keys, write.key);
    if (write.type !== "delete") return [from, from + 1];
    const { end } = spanOf(write);
    return [from, end === null ? this.keys.length : Math.max(from, placeOf(this.keys, end))];
  }
}

/** A Fenwick tree. */
class PrefixSums {
  private readonly sums: number[];

  constructor(length: number) {
    this.sums = Array.from({ length: length + 1 }, () => 0);
  }

  add(place: number, by: number): void {
    const { sums } = this;
    for (let at = place + 1; at < sums.length; at += at & -at) sums[at] = (sums[at] ?? 0) + by;
  }

  /** The sum of all that was added before this place. */
  before(place: number): number {
    let sum = 0;
    for (let at = place; at > 0; at -= at & -at) sum += this.sums[at] ?? 0;
    return sum;
  }
}
