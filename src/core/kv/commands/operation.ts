/**
 * The types of transactions and their operations, and their binary encoding.
 *
 * ```
 * txn        = three lists, each a count (varint) and then: compares, operations if all of them
 *              hold, and operations if not
 * operation  = op (u8), then by op:
 *   1 put        flags (u8), lease, key (sized), [value (sized)]
 *   2 delete     flags (u8), key (sized), end
 *   3 get        query
 *   4 increment  key (sized), by, initial (each: negative (u8), absolute (varint))
 *   5 txn        txn
 * compare    = see compare.ts
 * end, query = see query.ts
 * lease      = 0 (u8): none; 1: keep; 2, id (varint); 4, ttlMs (varint): a TTL lease;
 *              3, ttlMs (varint), see legacy-ttl.ts: the same, with an id among those of clients;
 *              5: keep, and the key must exist
 * flags      = 1: return the previous version; 4: keep the value, so none follows (put)
 * ```
 */
import { unreachable } from "../../../lib/assert.ts";
import { type ByteReader, type ByteWriter, MalformedError } from "../../../lib/bytes.ts";
import { type Compare, decodeCompare, encodeCompare } from "./compare.ts";
import { type CommandWriter, FORMAT_4 } from "../format.ts";
import { type Key, VALUE_BYTES_MAX } from "../mvcc/key.ts";
import {
  decodeFlags,
  decodeKey,
  decodeQuery,
  decodeRange,
  encodeQuery,
  encodeRange,
  type KeyRange,
  itemAtIndex,
  type Query,
} from "../mvcc/query.ts";
import { FIXED_RULES } from "../rules.ts";
import type { LeaseId } from "../mvcc/version.ts";

/** The value of a put. `keep` retains the current value, and requires an existing key. */
export type ValueChoice = Uint8Array | "keep";

/**
 * The lease of a put. `keep` retains the current lease, and `mustKeep` also requires an existing
 * key. `ttl` creates a lease for this version of the key alone. `oldTtl` is the first release's
 * encoding of `ttl`.
 */
export type LeaseChoice =
  | { readonly kind: "none" | "keep" | "mustKeep" }
  | { readonly kind: "lease"; readonly id: LeaseId }
  | { readonly kind: "ttl" | "oldTtl"; readonly ttlMs: number };

export const NO_LEASE: LeaseChoice = { kind: "none" };

export type Operation =
  | {
      readonly type: "put";
      readonly key: Key;
      readonly value: ValueChoice;
      readonly lease: LeaseChoice;
      readonly returnPrevious: boolean;
    }
  | (KeyRange & { readonly type: "delete"; readonly returnPrevious: boolean })
  | (Query & { readonly type: "get" })
  | {
      readonly type: "increment";
      readonly key: Key;
      readonly by: number;
      /** The value to start from if the key does not exist. */
      readonly initial: number;
    }
  | (Txn & { readonly type: "txn" });

/** Runs `success` if all compares hold, otherwise `failure`. It is applied atomically. */
export interface Txn {
  readonly compares: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
}

/** Lists the transaction and all nested ones in both branches, parents first. */
export function flattenTxns(txn: Txn): readonly Txn[] {
  const all = [txn];
  for (const { success, failure } of all) {
    for (const each of success) if (each.type === "txn") all.push(each);
    for (const each of failure) if (each.type === "txn") all.push(each);
  }
  return all;
}

/** Turns a query into a get operation. It mutates `query`, because copying is slow. */
export function toGetOperation(query: Query): Operation {
  const get = query as Query & { type: "get" };
  get.type = "get";
  return get;
}

/** The length limit for each list of a transaction. `--max-txn-ops` raises it for the etcd API. */
export const TXN_LENGTH_MAX = FIXED_RULES.txnLengthMax;
/** The maximum value of `--max-txn-ops`. */
export const LONG_TXN_LENGTH_MAX = FIXED_RULES.longTxnLengthMax;
/** The maximum nesting depth of transactions. */
export const DEPTH_MAX = FIXED_RULES.largeTxnDepthMax;

const OPERATIONS = ["put", "delete", "get", "increment", "txn"] as const;
export const RETURN_PREVIOUS = 1;
export const KEEP_VALUE = 4;
const LEASES = ["none", "keep", "lease", "oldTtl", "ttl", "mustKeep"] as const;

/** The length of the transaction's longest list, not counting nested lists. */
export function longestListLength({ compares, success, failure }: Txn): number {
  return Math.max(compares.length, success.length, failure.length);
}

export function encodeTxn(out: CommandWriter, txn: Txn): void {
  const { compares, success, failure } = txn;
  if (longestListLength(txn) > TXN_LENGTH_MAX) out.requireFormat(FORMAT_4);
  out.varint(compares.length);
  for (const compare of compares) encodeCompare(out, compare);
  for (const list of [success, failure]) {
    out.varint(list.length);
    for (const operation of list) encodeOperation(out, operation);
  }
}

function encodeOperation(out: CommandWriter, operation: Operation): void {
  out.u8(OPERATIONS.indexOf(operation.type) + 1);
  switch (operation.type) {
    case "put":
      out.u8(
        (operation.returnPrevious ? RETURN_PREVIOUS : 0) |
          (operation.value === "keep" ? KEEP_VALUE : 0),
      );
      encodeLease(out, operation.lease);
      out.sizedString(operation.key);
      return encodeValue(out, operation.value);
    case "delete":
      out.u8(operation.returnPrevious ? RETURN_PREVIOUS : 0);
      return encodeRange(out, operation);
    case "get":
      return encodeQuery(out, operation);
    case "increment":
      out.sizedString(operation.key);
      encodeSigned(out, operation.by);
      return encodeSigned(out, operation.initial);
    case "txn":
      return encodeTxn(out, operation);
    default:
      unreachable(operation);
  }
}

export function encodeLease(out: CommandWriter, lease: LeaseChoice): void {
  out.u8(LEASES.indexOf(lease.kind));
  if (lease.kind === "mustKeep") out.requireFormat();
  if (lease.kind === "lease") out.lease(lease.id);
  if (lease.kind === "ttl" || lease.kind === "oldTtl") out.varint(lease.ttlMs);
}

/** Writes nothing for `keep`, which the flags already encode. */
export function encodeValue(out: CommandWriter, value: ValueChoice): void {
  if (value === "keep") return out.requireFormat();
  if (value.length > FIXED_RULES.format1ValueBytesMax) out.requireFormat();
  out.sized(value);
}

export function encodeSigned(out: ByteWriter, value: number): void {
  out.u8(value < 0 ? 1 : 0);
  out.varint(Math.abs(value));
}

/** Decodes a transaction. Throws MalformedError if any part is unknown or out of range. */
export function decodeTxn(source: ByteReader, depth = 0): Txn {
  if (depth > DEPTH_MAX) throw new MalformedError("too many transactions in each other");
  const compares = decodeList(source, () => decodeCompare(source));
  const success = decodeList(source, () => decodeOperation(source, depth));
  const failure = decodeList(source, () => decodeOperation(source, depth));
  return { compares, success, failure };
}

function decodeList<Item>(source: ByteReader, decode: () => Item): Item[] {
  const count = source.varint();
  if (count > LONG_TXN_LENGTH_MAX) throw new MalformedError(`a transaction of ${count} parts`);
  const items: Item[] = [];
  while (items.length < count) items.push(decode());
  return items;
}

function decodeOperation(source: ByteReader, depth: number): Operation {
  const type = itemAtIndex(OPERATIONS, source.u8() - 1);
  switch (type) {
    case "put": {
      const flags = decodeFlags(source, RETURN_PREVIOUS | KEEP_VALUE);
      const returnPrevious = (flags & RETURN_PREVIOUS) !== 0;
      const lease = decodeLease(source);
      const key = decodeKey(source);
      return { type, key, value: decodeValue(source, flags), lease, returnPrevious };
    }
    case "delete": {
      const returnPrevious = decodeFlags(source, RETURN_PREVIOUS) !== 0;
      return { type, ...decodeRange(source), returnPrevious };
    }
    case "get":
      return toGetOperation(decodeQuery(source));
    case "increment": {
      const key = decodeKey(source);
      return { type, key, by: decodeSigned(source), initial: decodeSigned(source) };
    }
    case "txn":
      return { type, ...decodeTxn(source, depth + 1) };
    default:
      return unreachable(type);
  }
}

export function decodeLease(source: ByteReader): LeaseChoice {
  const kind = itemAtIndex(LEASES, source.u8());
  if (kind === "lease") return { kind, id: source.varint64() };
  if (kind === "ttl" || kind === "oldTtl") return { kind, ttlMs: source.varint() };
  return { kind };
}

export function decodeSigned(source: ByteReader): number {
  const isNegative = source.u8();
  if (isNegative > 1) throw new MalformedError("a number with an invalid sign");
  const absolute = source.varint();
  if (isNegative === 1 && absolute === 0) throw new MalformedError("a zero with a sign");
  return isNegative === 1 ? -absolute : absolute;
}

export function decodeValue(source: ByteReader, flags: number): ValueChoice {
  if ((flags & KEEP_VALUE) !== 0) return "keep";
  const value = source.sized();
  if (value.length > VALUE_BYTES_MAX) throw new MalformedError("the value is too large");
  return value;
}
