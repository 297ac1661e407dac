/**
 * What can be read of a range of keys, and its bytes.
 *
 * ```
 * query  = flags (u8), key (sized), end, limit (varint), [order,] [bounds,] [revision (varint)]
 * flags  = 2: keys only; 4: count only; and what follows: 8: an order; 16: bounds; 32: a revision
 * end    = 0 (u8): the key alone; 1: all from the key on; 2, end (sized): up to there
 * order  = by (u8: 0 key, 1 version, 2 create revision, 3 mod revision, 4 value; plus 8: reverse)
 * bounds = the least and the greatest mod revision, and the same of the create revision (varints)
 * ```
 */
import { type ByteReader, MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import type { CommandWriter } from "../format.ts";
import { isKeySize, type Key, keyAfter, keyOf, prefixEnd } from "./key.ts";

/** One key, or all from `key` on and before `end`. */
export interface KeyRange {
  readonly key: Key;
  /** Null: all that follow. Left out: only the key itself. */
  readonly end?: Key | null;
}

/** All keys that begin with the prefix. */
export function prefixRange(prefix: Key): KeyRange & { readonly end: Key | null } {
  return { key: prefix, end: prefixEnd(prefix) };
}

/** Whether the range has room for this key. */
export function isIn(name: Key, { key, end }: KeyRange): boolean {
  if (end === undefined) return name === key;
  return name >= key && (end === null || name < end);
}

/** The keys from `start` on and before `end`. */
export interface Span {
  readonly start: Key;
  /** Null: all that follow. */
  readonly end: Key | null;
}

export function spanOf({ key, end }: KeyRange): Span {
  return { start: key, end: end === undefined ? keyAfter(key) : end };
}

/** By what keys can be put into an order. Their place here is their number. */
const ORDERS = ["key", "version", "createRevision", "modRevision", "value"] as const;

/** Keys that are equal in it are in the order of their names. */
export interface Order {
  readonly by: (typeof ORDERS)[number];
  /** From the greatest to the least, in which the names go backwards, too. */
  readonly isReverse: boolean;
}

/** The revisions between which a key was created and last changed, inclusively; 0: any. */
export interface Bounds {
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

/** What to read of a range. The same inside transactions and outside. */
export interface Query extends KeyRange {
  /** The greatest number of keys to return; 0: all. */
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Left out: by their names. */
  readonly order?: Order;
  /** Only keys within these bounds are returned, but all keys of the range are counted. */
  readonly bounds?: Bounds;
  /** Left out: as they are when it is read, in a transaction with what that has written so far. */
  readonly revision?: number;
}

/** Groups keys by their prefix up to the delimiter, which is listed instead of the keys. */
export interface Grouping {
  /** The delimiter is searched after so many bytes of the key. */
  readonly prefixBytes: number;
  /** At least one byte. */
  readonly delimiter: Key;
}

/** A query in the order of names: only that can be read in pages, and grouped. */
export interface PageQuery extends Query {
  readonly order?: Order & { readonly by: "key" };
  /** Each common prefix counts as one key for the limit. Left out: every key is listed. */
  readonly grouping?: Grouping;
}

/** A query for all of a range, for the caller to narrow. Assignments are faster than spreads. */
export function queryOver({ key, end }: KeyRange): {
  -readonly [Name in keyof Query]: Query[Name];
} {
  if (end === undefined) return { key, limit: 0, keysOnly: false, countOnly: false };
  return { key, end, limit: 0, keysOnly: false, countOnly: false };
}

const KEYS_ONLY = 2;
const COUNT_ONLY = 4;
const ORDERED = 8;
const BOUNDED = 16;
const OF_THE_PAST = 32;
const REVERSE = 8;
export const BOUNDS = [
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
  if ((order ?? bounds ?? revision) !== undefined) out.isNew();
  out.u8(
    (keysOnly ? KEYS_ONLY : 0) |
      (countOnly ? COUNT_ONLY : 0) |
      (order === undefined ? 0 : ORDERED) |
      (bounds === undefined ? 0 : BOUNDED) |
      (revision === undefined ? 0 : OF_THE_PAST),
  );
  encodeRange(out, query);
  out.varint(limit);
  if (order !== undefined) out.u8(ORDERS.indexOf(order.by) | (order.isReverse ? REVERSE : 0));
  if (bounds !== undefined) for (const name of BOUNDS) out.varint(bounds[name]);
  if (revision !== undefined) out.varint(revision);
}

export function encodeRange(out: CommandWriter, { key, end }: KeyRange): void {
  out.sizedString(key);
  if (end === undefined) return out.u8(SINGLE);
  if (end === null) return out.u8(FROM);
  // Version 0.1 takes this end for the mark of a single key.
  if (end === "single") out.isNew();
  out.u8(UP_TO);
  out.sizedString(end);
}

export function decodeQuery(source: ByteReader): Query {
  const known = KEYS_ONLY | COUNT_ONLY | ORDERED | BOUNDED | OF_THE_PAST;
  const flags = decodeFlags(source, known);
  const has = (flag: number) => (flags & flag) !== 0;
  const query = queryOver(decodeRange(source));
  query.limit = source.varint();
  query.keysOnly = has(KEYS_ONLY);
  query.countOnly = has(COUNT_ONLY);
  if (has(ORDERED)) query.order = decodeOrder(source);
  if (has(BOUNDED)) query.bounds = decodeBounds(source);
  if (has(OF_THE_PAST)) query.revision = source.varint();
  return query;
}

function decodeOrder(source: ByteReader): Order {
  const order = source.u8();
  return { by: oneOf(ORDERS, order & ~REVERSE), isReverse: (order & REVERSE) !== 0 };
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
  const key = keyOf(source.sized());
  const kind = source.u8();
  if (kind === SINGLE) {
    if (!isKeySize(key.length)) throw new MalformedError(`a key of ${key.length} bytes`);
    return { key };
  }
  if (kind === FROM) return { key, end: null };
  if (kind !== UP_TO) throw new NewerFormatError(`a range of kind ${kind}`);
  return { key, end: keyOf(source.sized()) };
}

export function decodeKey(source: ByteReader): Key {
  const key = source.sized();
  if (!isKeySize(key.length)) throw new MalformedError(`a key of ${key.length} bytes`);
  return keyOf(key);
}

/** The item with this number. Throws NewerFormatError if this version does not know it. */
export function oneOf<Item>(items: readonly Item[], at: number): Item {
  const item = items[at];
  if (item === undefined) throw new NewerFormatError(`a part of a command of kind ${at}`);
  return item;
}
