/**
 * Limits what a transaction may read, as it blocks every node while it is applied. A transaction
 * that would read more is refused before it writes anything. All nodes must decide the same, so
 * only keys that exist are counted: it makes no difference what a node has purged.
 *
 * Range deletes without `returnPrevious` have no limit, as a client cannot delete a prefix in
 * parts. Each key is deleted only once, so they cost no more than the writes before them.
 */
import type { Keyspace } from "./keyspace.ts";
import type { Compare } from "./compare.ts";
import type { Operation } from "./operation.ts";
import { isIn, type KeyRange, spanOf } from "./query.ts";
import { FIXED, type Rules } from "./rules.ts";
import type { LiveVersion } from "./version.ts";

/** An operation that has no others in it. */
export type Leaf = Exclude<Operation, { readonly type: "txn" }>;

/** Of one transaction. Once it is spent, it finds nothing more. */
export class ReadBudget {
  private readonly keyspace: Keyspace;
  private keys: number = FIXED.txnKeysMax;
  private bytes: number;
  private revisions: number = FIXED.txnRevisionsMax;

  constructor(keyspace: Keyspace, rules: Rules) {
    this.keyspace = keyspace;
    this.bytes = rules.txnReadBytesMax;
  }

  /** The transaction is too large. */
  get isSpent(): boolean {
    return this.keys < 0 || this.bytes < 0 || this.revisions < 0;
  }

  /** The keys that are compared, as they are. */
  compared(compare: Compare): readonly LiveVersion[] {
    const found = this.find(compare);
    if (compare.target !== "value") return found;
    // A comparison looks at no more than the shorter one.
    const sizeMax = compare.value.length;
    for (const { stored } of found) this.bytes -= Math.min(stored.length, sizeMax);
    return found;
  }

  /**
   * Takes what these will read, which are to be done in this order. What they write counts as if it
   * were there beside what is, so that it may be taken twice, and never too little.
   */
  take(leaves: readonly Leaf[]): void {
    const deletes: KeyRange[] = [];
    const hasDeletes = leaves.some(({ type }) => type === "delete");
    for (const leaf of leaves) {
      if (this.isSpent) return;
      if (leaf.type === "get") {
        this.takeGet(leaf, { hasDeletes });
        if (leaf.revision === undefined) this.takeWritten(leaf, leaves);
      } else if (leaf.type === "put" && leaf.returnPrevious) {
        this.takeAll(this.find({ key: leaf.key }));
      } else if (leaf.type === "delete") {
        if (leaf.returnPrevious) this.takeAll(this.find(leaf));
        // It looks at what another has deleted before it: at one range all of them could.
        else if (deletes.some((before) => overlap(before, leaf))) this.find(leaf);
        deletes.push(leaf);
      }
    }
  }

  private takeGet(get: Get, { hasDeletes }: { readonly hasDeletes: boolean }): void {
    const { limit, countOnly, keysOnly, order, bounds, revision } = get;
    const found = revision === undefined ? this.find(get) : this.findAt(get, revision);
    if (countOnly) return;
    // Any two of the values may be compared up to their end.
    if (order?.by === "value") for (const { stored } of found) this.bytes -= stored.length;
    const sizeOf = ({ key, stored }: LiveVersion) =>
      FIXED.readKeyBytes + key.length + (keysOnly ? 0 : stored.length);
    const isSelected = order !== undefined || bounds !== undefined;
    // It is not known yet which keys will be returned, so the largest ones are counted.
    const ordered =
      isSelected && limit > 0 ? found.toSorted((a, b) => sizeOf(b) - sizeOf(a)) : found;
    // Where keys go before it reads, others come into its page.
    const isWhole = limit === 0 || hasDeletes;
    for (const live of isWhole ? found : ordered.slice(0, limit)) this.bytes -= sizeOf(live);
  }

  private takeWritten(get: Get, leaves: readonly Leaf[]): void {
    for (const leaf of leaves) {
      if ((leaf.type !== "put" && leaf.type !== "increment") || !isIn(leaf.key, get)) continue;
      this.keys--;
      const size = leaf.type === "put" ? this.sizeOf(leaf) : FIXED.counterBytes;
      if (!get.countOnly) this.bytes -= FIXED.readKeyBytes + leaf.key.length + size;
    }
  }

  private sizeOf({ key, value }: Extract<Leaf, { readonly type: "put" }>): number {
    return value === "keep" ? (this.keyspace.get(key)?.stored.length ?? 0) : value.length;
  }

  private takeAll(found: readonly LiveVersion[]): void {
    for (const { key, stored } of found)
      this.bytes -= FIXED.readKeyBytes + key.length + stored.length;
  }

  /** The present keys of a range; none if these are more than the transaction may still read. */
  private find(range: KeyRange): readonly LiveVersion[] {
    if (this.isSpent) return [];
    const { key, end } = range;
    this.keys -= end === undefined ? 1 : this.keyspace.sumsOf(key, end).count;
    return this.isSpent ? [] : this.keyspace.liveIn(range);
  }

  /** The same at a revision. Of one that cannot be read nothing is: the transaction is refused. */
  private findAt(range: KeyRange, revision: number): readonly LiveVersion[] {
    const { keyspace } = this;
    if (revision < keyspace.compactRevision || revision > keyspace.revision) return [];
    const { start, end } = spanOf(range);
    this.revisions -= keyspace.revision - revision;
    this.keys -= keyspace.sumsOf(start, end).count;
    if (this.isSpent) return [];
    const past = keyspace.liveAt(range, revision, this.keys);
    this.keys -= past?.changed ?? Number.POSITIVE_INFINITY;
    return past?.found ?? [];
  }
}

type Get = Extract<Leaf, { readonly type: "get" }>;

function overlap(a: KeyRange, b: KeyRange): boolean {
  return isIn(a.key, b) || isIn(b.key, a);
}
