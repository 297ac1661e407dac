/** Selects the keys of a range that a query returns, in its order. */
import { unreachable } from "../../../lib/assert.ts";
import type { Bounds, Order, Query } from "./query.ts";
import { BTree, compareKeys } from "./tree.ts";
import {
  storedValueBytes,
  type KeyValue,
  keyValueOf,
  type LiveVersion,
  metadataOf,
  type StoredValue,
} from "./version.ts";

export interface RangeResult {
  /** The values are empty if the query is `keysOnly`. There are no items if it is `countOnly`. */
  readonly items: readonly KeyValue[];
  /** The number of keys in the range, ignoring the bounds and the limit. */
  readonly count: number;
  /** There are more keys than the limit allows. */
  readonly more: boolean;
}

/** Like RangeResult, but it references the stored values instead of making a view of each. */
export interface Selection extends Omit<RangeResult, "items"> {
  /** These include values even if the query is `keysOnly`. */
  readonly versions: readonly LiveVersion[];
  /** The size of the keys and values that the query returns. */
  readonly bytes: number;
}

const NO_VALUE = new Uint8Array();
const BY_KEY: Order = { by: "key", isReverse: false };

/** Receives the keys of a range one at a time, and keeps those that the query returns. */
export class Selector {
  /** There are more keys than the limit allows. */
  more = false;
  /** The size of the selected keys and values. */
  bytes = 0;
  private readonly query: Query;
  /** The selection, if the query sorts by key. */
  private readonly named: LiveVersion[] = [];
  /** The selection, if the query sorts by anything else. Otherwise null. */
  private readonly sorted: BTree<LiveVersion, true> | null;
  private readonly compare: (a: LiveVersion, b: LiveVersion) => number;

  constructor(query: Query) {
    const order = query.order ?? BY_KEY;
    this.query = query;
    this.compare = (a, b) => compare(a, b, order);
    this.sorted = order.by === "key" ? null : new BTree<LiveVersion, true>(undefined, this.compare);
  }

  /**
   * Takes the next key within the bounds. If the query sorts by key, the keys must come in that
   * order. Returns false if the query needs no later key.
   */
  take(version: LiveVersion): boolean {
    const { named, sorted } = this;
    const { limit } = this.query;
    const isFull = limit > 0 && (sorted?.size ?? named.length) === limit;
    this.more ||= isFull;
    if (isFull && sorted === null) return false;
    const last = isFull ? sorted?.maxKey() : undefined;
    if (last !== undefined) {
      if (this.compare(version, last) > 0) return true;
      sorted?.delete(last);
      this.bytes -= sizeOfItem(last, this.query);
    }
    if (sorted === null) named.push(version);
    else sorted.set(version, true);
    this.bytes += sizeOfItem(version, this.query);
    return true;
  }

  /** Returns the selected keys in the order of the query. */
  versions(): readonly LiveVersion[] {
    return this.sorted?.keysArray() ?? this.named;
  }
}

/** Selects what a query returns from `found`, which holds all keys of its range in key order. */
export function select(found: readonly LiveVersion[], query: Query): Selection {
  const selected = new Selector(query);
  const { by, isReverse } = query.order ?? BY_KEY;
  const ordered = by === "key" && isReverse ? found.toReversed() : found;
  for (const version of query.countOnly ? [] : ordered) {
    if (isWithinBounds(version, query.bounds) && !selected.take(version)) break;
  }
  const { bytes, more } = selected;
  return { versions: selected.versions(), bytes, count: found.length, more };
}

/** Like `select`, but returns items instead of stored versions. */
export function rangeResultOf(found: readonly LiveVersion[], query: Query): RangeResult {
  const { versions, count, more } = select(found, query);
  return { items: versions.map((version) => toResultItem(version, query)), count, more };
}

/** Converts a stored version to the item that the query returns. */
export function toResultItem(
  version: LiveVersion,
  { keysOnly }: Pick<Query, "keysOnly">,
): KeyValue {
  if (!keysOnly) return keyValueOf(version);
  return { key: version.key, value: NO_VALUE, ...metadataOf(version) };
}

/** The size of the key and value in `toResultItem`. */
export function sizeOfItem({ key, stored }: LiveVersion, { keysOnly }: Query): number {
  return key.length + (keysOnly ? 0 : stored.length);
}

export function isWithinBounds(
  { modRevision, createRevision }: LiveVersion,
  bounds?: Bounds,
): boolean {
  if (bounds === undefined) return true;
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = bounds;
  return (
    modRevision >= minModRevision &&
    createRevision >= minCreateRevision &&
    (maxModRevision === 0 || modRevision <= maxModRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
  );
}

/** Ties are broken by ascending key in both directions, as in etcd. */
function compare(a: LiveVersion, b: LiveVersion, { by, isReverse }: Order): number {
  const difference = compareBy(a, b, by);
  if (difference === 0) return compareKeys(a.key, b.key);
  return isReverse ? -difference : difference;
}

function compareBy(a: LiveVersion, b: LiveVersion, by: Order["by"]): number {
  switch (by) {
    case "key":
      return 0;
    case "version":
    case "createRevision":
    case "modRevision":
      return a[by] - b[by];
    case "value":
      return compareValues(a.stored, b.stored);
    default:
      return unreachable(by);
  }
}

/** Compares bytewise. */
function compareValues(a: StoredValue, b: StoredValue): number {
  const length = Math.min(a.length, b.length);
  const [one, other] = [storedValueBytes(a), storedValueBytes(b)];
  let at = 0;
  while (at < length && one[at] === other[at]) at++;
  return (one[at] ?? -1) - (other[at] ?? -1);
}
