/**
 * The types of range queries, and their binary encoding.
 *
 * ```
 * query  = flags (u8), key (sized), end, limit (varint), [order,] [bounds,] [revision (varint)]
 * flags  = 2: keys only; 4: count only; and what follows: 8: an order; 16: bounds; 32: a revision
 * end    = 0 (u8): a single key; 1: unbounded; 2, end (sized): the exclusive end
 * order  = by (u8: 0 key, 1 version, 2 create revision, 3 mod revision, 4 value; plus 8: reverse)
 * bounds = min and max mod revision, then min and max create revision (varints)
 * ```
 */
import { type ByteReader, MalformedError, NewerFormatError } from "../../../lib/bytes.ts";
import type { CommandWriter } from "../format.ts";
import { isKeySize, type Key, keyAfter, keyFromBytes, prefixEnd } from "./key.ts";

/** A single key, or the range `[key, end)`. */
export interface KeyRange {
  readonly key: Key;
  /** Null for an unbounded range. Omitted for a single key. */
  readonly end?: Key | null;
}

/** All keys that begin with the prefix. */
export function prefixRange(prefix: Key): KeyRange & { readonly end: Key | null } {
  return { key: prefix, end: prefixEnd(prefix) };
}

/** Whether the range contains this key. */
export function isKeyInRange(name: Key, { key, end }: KeyRange): boolean {
  if (end === undefined) return name === key;
  return name >= key && (end === null || name < end);
}

/** The half-open range `[start, end)`. */
export interface Span {
  readonly start: Key;
  /** Null for an unbounded range. */
  readonly end: Key | null;
}

export function spanOf({ key, end }: KeyRange): Span {
  return { start: key, end: end === undefined ? keyAfter(key) : end };
}

/** The sort targets. The index is the encoded value. */
const ORDERS = ["key", "version", "createRevision", "modRevision", "value"] as const;

/** A sort order. Ties are broken by ascending key. */
export interface Order {
  readonly by: (typeof ORDERS)[number];
  /** Whether to sort in descending order. */
  readonly isReverse: boolean;
}

/** Inclusive filters on a key's mod and create revisions. 0 disables a filter. */
export interface Bounds {
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

/** A range read, inside or outside a transaction. */
export interface Query extends KeyRange {
  /** The maximum number of keys to return, or 0 for no limit. */
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Defaults to ascending key order. */
  readonly order?: Order;
  /** Only keys within these bounds are returned, but all keys of the range are counted. */
  readonly bounds?: Bounds;
  /** Defaults to the current state, including the enclosing transaction's earlier writes. */
  readonly revision?: number;
}

/** Groups keys by their prefix up to the delimiter, which is listed instead of the keys. */
export interface Grouping {
  /** The offset in the key at which the search for the delimiter starts. */
  readonly prefixBytes: number;
  /** At least one byte. */
  readonly delimiter: Key;
}

/** A query in key order, the only order that supports paging and grouping. */
export interface PageQuery extends Query {
  readonly order?: Order & { readonly by: "key" };
  /** If set, each common prefix replaces its keys and counts once against the limit. */
  readonly grouping?: Grouping;
}

/** A mutable query for a whole range. Callers assign its fields, which is faster than spread. */
export function queryForRange({ key, end }: KeyRange): {
  -readonly [Name in keyof Query]: Query[Name];
} {
  if (end === undefined) return { key, limit: 0, keysOnly: false, countOnly: false };
  return { key, end, limit: 0, keysOnly: false, countOnly: false };
}

const KEYS_ONLY = 2;
const COUNT_ONLY = 4;
const ORDERED = 8;
const BOUNDED = 16;
const AT_REVISION = 32;
const REVERSE = 8;
export const REVISION_BOUNDS = [
  "minModRevision",
  "maxModRevision",
  "minCreateRevision",
  "maxCreateRevision",
] as const satisfies readonly (keyof Bounds)[];
const SINGLE = 0;
const FROM = 1;
const UP_TO = 2;

export function encodeQuery(out: CommandWriter, query: Query): void {
  const { limit, keysOnly, countOnly, order, bounds, revision } = query;
  if ((order ?? bounds ?? revision) !== undefined) out.requireFormat();
  out.u8(
    (keysOnly ? KEYS_ONLY : 0) |
      (countOnly ? COUNT_ONLY : 0) |
      (order === undefined ? 0 : ORDERED) |
      (bounds === undefined ? 0 : BOUNDED) |
      (revision === undefined ? 0 : AT_REVISION),
  );
  encodeRange(out, query);
  out.varint(limit);
  if (order !== undefined) out.u8(ORDERS.indexOf(order.by) | (order.isReverse ? REVERSE : 0));
  if (bounds !== undefined) for (const name of REVISION_BOUNDS) out.varint(bounds[name]);
  if (revision !== undefined) out.varint(revision);
}

export function encodeRange(out: CommandWriter, { key, end }: KeyRange): void {
  out.sizedString(key);
  if (end === undefined) return out.u8(SINGLE);
  if (end === null) return out.u8(FROM);
  // Version 0.1 mistakes this end key for its marker of a single key.
  if (end === "single") out.requireFormat();
  out.u8(UP_TO);
  out.sizedString(end);
}

export function decodeQuery(source: ByteReader): Query {
  const known = KEYS_ONLY | COUNT_ONLY | ORDERED | BOUNDED | AT_REVISION;
  const flags = decodeFlags(source, known);
  const has = (flag: number) => (flags & flag) !== 0;
  const query = queryForRange(decodeRange(source));
  query.limit = source.varint();
  query.keysOnly = has(KEYS_ONLY);
  query.countOnly = has(COUNT_ONLY);
  if (has(ORDERED)) query.order = decodeOrder(source);
  if (has(BOUNDED)) query.bounds = decodeBounds(source);
  if (has(AT_REVISION)) query.revision = source.varint();
  return query;
}

function decodeOrder(source: ByteReader): Order {
  const order = source.u8();
  return { by: itemAtIndex(ORDERS, order & ~REVERSE), isReverse: (order & REVERSE) !== 0 };
}

function decodeBounds(source: ByteReader): Bounds {
  return {
    minModRevision: source.varint(),
    maxModRevision: source.varint(),
    minCreateRevision: source.varint(),
    maxCreateRevision: source.varint(),
  };
}

export function decodeFlags(source: ByteReader, known: number): number {
  const flags = source.u8();
  if ((flags & ~known) !== 0) throw new NewerFormatError(`an operation with flags ${flags}`);
  return flags;
}

export function decodeRange(source: ByteReader): KeyRange {
  const key = keyFromBytes(source.sized());
  const kind = source.u8();
  if (kind === SINGLE) {
    if (!isKeySize(key.length)) throw new MalformedError(`a key of ${key.length} bytes`);
    return { key };
  }
  if (kind === FROM) return { key, end: null };
  if (kind !== UP_TO) throw new NewerFormatError(`a range of kind ${kind}`);
  return { key, end: keyFromBytes(source.sized()) };
}

export function decodeKey(source: ByteReader): Key {
  const key = source.sized();
  if (!isKeySize(key.length)) throw new MalformedError(`a key of ${key.length} bytes`);
  return keyFromBytes(key);
}

/** Returns the item at a decoded index. Throws NewerFormatError for an unknown index. */
export function itemAtIndex<Item>(items: readonly Item[], at: number): Item {
  const item = items[at];
  if (item === undefined) throw new NewerFormatError(`a part of a command of kind ${at}`);
  return item;
}
