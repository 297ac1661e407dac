/**
 * Limits how much a transaction may read, because applying it blocks every node. A transaction over
 * the limit is refused before it writes anything. All nodes must reach the same decision, so the
 * count never depends on how much history a node has purged.
 *
 * Range deletes without `returnPrevious` are unlimited, because a client cannot delete a prefix in
 * parts. Each key is deleted only once, so they cost no more than the writes that created the keys.
 */
import { sizeOfItem } from "../mvcc/selection.ts";
import type { Compare } from "./compare.ts";
import { type Key, lowerBound } from "../mvcc/key.ts";
import type { Keyspace } from "../mvcc/keyspace.ts";
import type { Operation } from "./operation.ts";
import { isKeyInRange, type KeyRange, spanOf } from "../mvcc/query.ts";
import { FIXED_RULES, type Rules } from "../rules.ts";
import { compareKeys } from "../mvcc/tree.ts";
import type { LiveVersion } from "../mvcc/version.ts";

/** Any operation except a nested transaction. */
export type LeafOperation = Exclude<Operation, { readonly type: "txn" }>;
type Get = Extract<LeafOperation, { readonly type: "get" }>;
type Write = Extract<LeafOperation, { readonly type: "put" | "increment" }>;

/** The read budget of one transaction. Once it is spent, lookups return no keys. */
export class ReadBudget {
  private readonly keyspace: Keyspace;
  private readonly rules: Rules;
  private keys: number;
  private bytes: number;
  private revisions: number = FIXED_RULES.txnRevisionsMax;
  /** The transaction's writes and their keys, sorted by key. */
  private writes: readonly Write[] = [];
  private written: readonly Key[] = [];
  /** The deletes that precede the operation being counted. */
  private readonly deletes: KeyRange[] = [];

  constructor(keyspace: Keyspace, rules: Rules) {
    this.keyspace = keyspace;
    this.rules = rules;
    this.keys = rules.txnKeysMax;
    this.bytes = rules.txnReadBytesMax;
  }

  /** Whether the transaction has exceeded a limit. */
  get isSpent(): boolean {
    return this.keys < 0 || this.bytes < 0 || this.revisions < 0;
  }

  /** Returns the current keys that a compare covers, and charges for reading them. */
  compared(compare: Compare): readonly LiveVersion[] {
    const found = this.find(compare);
    if (compare.target !== "value") return found;
    // A comparison reads no further than the end of the shorter value.
    const sizeMax = compare.value.length;
    for (const { stored } of found) this.bytes -= Math.min(stored.length, sizeMax);
    return found;
  }

  /**
   * Charges for the reads of these operations, in execution order. The transaction's own writes
   * count in addition to the existing keys, so the estimate may be high but is never low.
   */
  take(leaves: readonly LeafOperation[]): void {
    const { deletes } = this;
    const { countsWholeRanges } = this.rules;
    const hasDeletes = leaves.some(({ type }) => type === "delete");
    if (leaves.some(({ type }) => type === "get")) {
      const writes = leaves.filter((leaf) => leaf.type === "put" || leaf.type === "increment");
      this.writes = writes.toSorted((a, b) => compareKeys(a.key, b.key));
      this.written = this.writes.map(({ key }) => key);
    }
    for (const leaf of leaves) {
      if (this.isSpent) return;
      if (leaf.type === "get") {
        if (countsWholeRanges) this.takeWholeRange(leaf, { hasDeletes });
        else this.takeGet(leaf);
      } else if (leaf.type === "put" && leaf.returnPrevious) {
        this.takeAll(this.find({ key: leaf.key }));
      } else if (leaf.type === "delete") {
        if (leaf.returnPrevious) this.takeAll(this.find(leaf));
        else if (countsWholeRanges && deletes.some((each) => overlap(each, leaf))) this.find(leaf);
        deletes.push(leaf);
      }
    }
  }

  /** Charges for the keys that a get visits. Counting the current keys of a range is free. */
  private takeGet(get: Get): void {
    const { limit, countOnly, order, bounds, revision } = get;
    if (revision === undefined ? countOnly : !this.isReadable(revision)) return;
    const isPaged = limit > 0 && bounds === undefined && (order?.by ?? "key") === "key";
    const deleted = isPaged || revision !== undefined ? this.deletedBefore(get) : 0;
    this.takeWritten(get);
    if (revision !== undefined) {
      this.keys -= deleted;
      this.takeChanged(get, revision);
    }
    if (countOnly || this.isSpent) return;
    // Each key deleted by an earlier operation lets one more key into the page.
    const wanted = isPaged ? limit + deleted : Number.POSITIVE_INFINITY;
    const found = this.list(get, Math.min(wanted, this.keys + 1));
    this.keys -= Math.max(1, found.length);
    if (!this.isSpent) this.takeReturned(get, found, limit);
  }

  /** Charges for the whole range regardless of the limit, as formats 1 and 2 require. */
  private takeWholeRange(get: Get, { hasDeletes }: { readonly hasDeletes: boolean }): void {
    const { limit, countOnly, order, bounds, revision } = get;
    const found = revision === undefined ? this.find(get) : this.findAt(get, revision);
    if (revision === undefined) this.takeWritten(get);
    if (countOnly) return;
    const isFirstPage = limit > 0 && !hasDeletes && order === undefined && bounds === undefined;
    this.takeReturned(get, isFirstPage ? found.slice(0, limit) : found, hasDeletes ? 0 : limit);
  }

  /**
   * Charges for the `limit` largest keys (0 means all), since the returned ones are not known yet.
   */
  private takeReturned(get: Get, found: readonly LiveVersion[], limit: number) {
    // Sorting by value may compare each value in full.
    if (get.order?.by === "value") for (const { stored } of found) this.bytes -= stored.length;
    const sizes = found.map((version) => sizeOfItem(version, get));
    const isCut = limit > 0 && limit < sizes.length;
    for (const size of isCut ? sizes.toSorted((a, b) => b - a).slice(0, limit) : sizes) {
      this.bytes -= FIXED_RULES.readKeyBytes + size;
    }
  }

  private takeWritten(get: Get): void {
    for (let at = lowerBound(this.written, get.key); ; at++) {
      const write = this.writes[at];
      if (write === undefined || !isKeyInRange(write.key, get)) return;
      this.keys--;
      if (!get.countOnly)
        this.bytes -= FIXED_RULES.readKeyBytes + write.key.length + this.sizeOf(write);
    }
  }

  private sizeOf(write: Write): number {
    if (write.type === "increment") return FIXED_RULES.counterBytes;
    const { key, value } = write;
    return value === "keep" ? (this.keyspace.get(key)?.stored.length ?? 0) : value.length;
  }

  /** Counts the keys of the range that were written or deleted after `revision`. */
  private takeChanged(range: KeyRange, revision: number): void {
    const changed = this.keyspace.index.changedIn(spanOf(range), revision);
    while (!this.isSpent && changed.next().done !== true) this.keys--;
  }

  /**
   * An upper bound on the range's keys that earlier operations delete. It is 0 for a single key.
   */
  private deletedBefore(range: KeyRange): number {
    if (range.end === undefined) return 0;
    this.keys -= this.deletes.length / FIXED_RULES.overlapsPerKey;
    const overlapping = this.deletes.filter((each) => overlap(each, range));
    return overlapping.reduce((sum, each) => sum + this.countIn(each), 0);
  }

  private takeAll(found: readonly LiveVersion[]): void {
    for (const { key, stored } of found)
      this.bytes -= FIXED_RULES.readKeyBytes + key.length + stored.length;
  }

  /**
   * Charges for the current keys of a range and returns them, or none if that spends the budget.
   */
  private find(range: KeyRange): readonly LiveVersion[] {
    if (this.isSpent) return [];
    this.keys -= range.end === undefined ? 1 : this.countIn(range);
    return this.isSpent ? [] : this.keyspace.liveIn(range);
  }

  private findAt(get: Get, revision: number): readonly LiveVersion[] {
    if (!this.isReadable(revision)) return [];
    this.revisions -= this.keyspace.revision - revision;
    this.keys -= this.countIn(get);
    this.takeChanged(get, revision);
    return this.isSpent ? [] : this.list(get, Number.POSITIVE_INFINITY);
  }

  /** The first `count` keys that the read finds, at its revision and in its direction. */
  private list(get: Get, count: number): readonly LiveVersion[] {
    const { index } = this.keyspace;
    const { revision = this.keyspace.revision, order } = get;
    const scan = { ...spanOf(get), isReverse: order?.isReverse ?? false, since: 0 };
    const found: LiveVersion[] = [];
    for (const newest of index.scan(scan, revision)) {
      const version = index.asOf(newest, revision);
      if (version !== null && found.push(version) >= count) break;
    }
    return found;
  }

  private countIn(range: KeyRange): number {
    return this.keyspace.sumsOf(range).count;
  }

  /**
   * Whether a revision can be read. Other reads are not charged, because they fail the transaction.
   */
  private isReadable(revision: number): boolean {
    return this.keyspace.problemAt(revision) === null;
  }
}

function overlap(a: KeyRange, b: KeyRange): boolean {
  return isKeyInRange(a.key, b) || isKeyInRange(b.key, a);
}
