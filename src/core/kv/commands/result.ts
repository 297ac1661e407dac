/**
 * Results of commands, and their binary encoding for the response cache and the state hash.
 *
 * ```
 * result   = code (u8; 0: ok), revision (varint), current; if ok: previous, deleted (varint), more
 * current  = 0 (u8), or 1 and metadata
 * metadata = version, createRevision, modRevision, lease (0: none) (varints)
 * previous = 0 (u8), or 1 and keyValue;  keyValue = key (sized), metadata, value (sized)
 * more     = 0 (u8); 1, txn; 2, leases: count (varint), each 0 (u8), or 1 and
 *            id, ttlMs, deadline (varints), isTtlLease (u8)
 * txn      = succeeded (u8), count (varint), then each by type (u8): 0 put: metadata, previous;
 *            1 delete: deleted, count (varints), keyValues; 2 get: count (varint), more (u8),
 *            count (varint), keyValues; 3 increment: negative (u8), absolute (varint), metadata;
 *            4 txn
 * ```
 */
import { unreachable } from "../../../lib/assert.ts";
import { type ByteReader, type ByteWriter, MalformedError } from "../../../lib/bytes.ts";
import { byteCodecs, type Codec, merged, recursive } from "../../../lib/codec.ts";
import type { RangeResult } from "../mvcc/selection.ts";
import type { Key } from "../mvcc/key.ts";
import type { ExceededQuota } from "../prefix-growth.ts";
import type { Lease } from "../leases.ts";
import { decodeSigned, DEPTH_MAX, encodeSigned } from "./operation.ts";
import type { KeyValue, Metadata } from "../mvcc/version.ts";

/** The error codes of commands. The digest depends on their order, so only append. */
export const REFUSALS = [
  "VERSION_MISMATCH",
  "KEY_NOT_FOUND",
  "PRECONDITION_FAILED",
  "REVISION_COMPACTED",
  "REVISION_IN_FUTURE",
  "LEASE_NOT_FOUND",
  "LEASE_EXISTS",
  "NOT_A_NUMBER",
  "IDEMPOTENCY_CONFLICT",
  "TXN_TOO_LARGE",
  "TOO_MANY_REPLIES",
  "NO_SPACE",
  "AUTH_REQUIRED",
  "AUTH_OUTDATED",
  "PERMISSION_DENIED",
  "USER_EXISTS",
  "USER_NOT_FOUND",
  "ROLE_EXISTS",
  "ROLE_NOT_FOUND",
  "ROLE_NOT_GRANTED",
  "PERMISSION_NOT_GRANTED",
  "TOKEN_NOT_FOUND",
  "ROOT_NOT_FOUND",
  "ROOT_WITHOUT_ROLE",
  "ROOT_PROTECTED",
  "TOO_MANY_USERS",
  "IMPORT_IN_PROGRESS",
  "TOO_MANY_QUOTAS",
] as const;

/** Why a command changed nothing. */
export type KvRefusal = (typeof REFUSALS)[number];

export type OperationResult =
  | { readonly type: "put"; readonly current: Metadata; readonly previous: KeyValue | null }
  | { readonly type: "delete"; readonly deleted: number; readonly previous: readonly KeyValue[] }
  | ({ readonly type: "get" } & RangeResult)
  | { readonly type: "increment"; readonly value: number; readonly current: Metadata }
  | ({ readonly type: "txn" } & TxnResult);

export interface TxnResult {
  readonly succeeded: boolean;
  /** The results of the branch that ran, in order. */
  readonly results: readonly OperationResult[];
}

export interface SuccessResult {
  readonly ok: true;
  /** The store's revision after the command. */
  readonly revision: number;
  /** The key's new metadata. Null if the key is absent or the command has no single key. */
  readonly current: Metadata | null;
  /** The key's previous version, if it existed and the command asked for it. */
  readonly previous: KeyValue | null;
  /** How many keys were deleted. */
  readonly deleted: number;
  /** Set for a transaction. */
  readonly txn?: TxnResult;
  /** For lease commands, each lease after the command, or null if it does not exist. */
  readonly leases?: readonly (Lease | null)[];
  /** The cached response to an earlier command with the same idempotency key. */
  readonly isReplay?: true;
}

export interface RefusedResult {
  readonly ok: false;
  readonly code: KvRefusal;
  readonly revision: number;
  /** The key's current metadata, which saves the client a read. */
  readonly current: Metadata | null;
  readonly isReplay?: true;
  /** Set if NO_SPACE comes from a prefix quota. It is not encoded, as that result is not cached. */
  readonly exceeded?: ExceededQuota;
}

export type KvResult = SuccessResult | RefusedResult;

type Bytes<Value> = Codec<Value, ByteWriter, ByteReader>;

const { bytes, fields, flag, list, maybe, number, text, uint64, variants } = byteCodecs();

/** Written by hand for speed, because every put result includes metadata. */
const metadata: Bytes<Metadata> = {
  encode(out, { version, createRevision, modRevision, lease = 0 }) {
    out.varint(version);
    out.varint(createRevision);
    out.varint(modRevision);
    out.varint64(lease);
  },
  decode(source) {
    const version = source.varint();
    const known = { version, createRevision: source.varint(), modRevision: source.varint() };
    const lease = source.varint64();
    return lease > 0 ? { ...known, lease } : known;
  },
};
/** Decodes to a copy, because results outlive the buffer that they were read from. */
const value: Bytes<Uint8Array> = { ...bytes, decode: (source) => source.sized().slice() };
export const keyValue = merged(
  merged(fields({ key: text as Bytes<Key> }), metadata),
  fields({ value }),
);
const current = maybe(metadata);
const previous = maybe(keyValue);
const txn = recursive<TxnResult, ByteWriter, ByteReader>(DEPTH_MAX, (nested) => {
  const operation = variants({
    put: fields({ current: metadata, previous }),
    delete: fields({ deleted: number, previous: list(keyValue) }),
    get: fields({ count: number, more: flag, items: list(keyValue) }),
    increment: fields({ value: { encode: encodeSigned, decode: decodeSigned }, current: metadata }),
    txn: nested,
  });
  return fields({ succeeded: flag, results: list(operation) });
});

export const leaseCodec: Bytes<Lease> = fields({
  id: uint64,
  ttlMs: number,
  deadline: number,
  isTtlLease: flag,
});
const leases = list(maybe(leaseCodec));

export function encodeResult(out: ByteWriter, result: KvResult): void {
  out.u8(result.ok ? 0 : REFUSALS.indexOf(result.code) + 1);
  out.varint(result.revision);
  current.encode(out, result.current);
  if (!result.ok) return;
  previous.encode(out, result.previous);
  out.varint(result.deleted);
  if (result.txn !== undefined) {
    out.u8(1);
    txn.encode(out, result.txn);
  } else if (result.leases !== undefined) {
    out.u8(2);
    leases.encode(out, result.leases);
  } else {
    out.u8(0);
  }
}

/** Reads a result. Throws MalformedError if the bytes are not valid. */
export function decodeResult(source: ByteReader): KvResult {
  const code = source.u8();
  const about = { revision: source.varint(), current: current.decode(source) };
  if (code > 0) {
    const refusal = REFUSALS[code - 1];
    if (refusal === undefined) throw new MalformedError(`unknown refusal ${code}`);
    return { ok: false, code: refusal, ...about };
  }
  const done: SuccessResult = {
    ok: true,
    ...about,
    previous: previous.decode(source),
    deleted: source.varint(),
  };
  const more = source.u8();
  if (more === 0) return done;
  if (more === 1) return { ...done, txn: txn.decode(source) };
  if (more === 2) return { ...done, leases: leases.decode(source) };
  throw new MalformedError("a result of an unknown kind");
}

/** The estimated memory of a result, excluding values. */
const RESULT_BYTES = 256;

/** Estimates the memory that a result retains. */
export function resultBytes(result: KvResult): number {
  if (!result.ok) return RESULT_BYTES;
  const own = RESULT_BYTES * (1 + (result.leases?.length ?? 0));
  return own + (result.previous?.value.length ?? 0) + (result.txn ? bytesOfTxn(result.txn) : 0);
}

function bytesOfTxn({ results }: TxnResult): number {
  return results.reduce((sum, result) => sum + RESULT_BYTES + bytesOfOperation(result), 0);
}

function bytesOfOperation(result: OperationResult): number {
  switch (result.type) {
    case "put":
      return result.previous?.value.length ?? 0;
    case "delete":
      return bytesOfAll(result.previous);
    case "get":
      return bytesOfAll(result.items);
    case "txn":
      return bytesOfTxn(result);
    case "increment":
      return 0;
    default:
      return unreachable(result);
  }
}

function bytesOfAll(found: readonly KeyValue[]): number {
  return found.reduce((sum, each) => sum + RESULT_BYTES + each.key.length + each.value.length, 0);
}
