/** Converts between etcd's messages and the service's types. */
import { create, type DescMessage, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { type Uint64, uint64Of } from "../../lib/bytes.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { type LeaseChoice, NO_LEASE, type ValueChoice } from "../../core/kv/commands/operation.ts";
import { type KeyRange, type Order, type Query, queryForRange } from "../../core/kv/mvcc/query.ts";
import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from "../proto/etcd_pb.ts";
import { etcdError } from "./errors.ts";

const TARGETS: Readonly<Record<number, Order["by"]>> = {
  [SortTarget.KEY]: "key",
  [SortTarget.VERSION]: "version",
  [SortTarget.CREATE]: "createRevision",
  [SortTarget.MOD]: "modRevision",
  [SortTarget.VALUE]: "value",
};

export function encodeMessage<Of extends DescMessage>(schema: Of, message: MessageInitShape<Of>) {
  return toBinary(schema, create(schema, message));
}

/**
 * etcd's lease ids are signed and the store's are unsigned, so negative ids map to the upper half.
 */
export function toStoreLeaseId(id: bigint): Uint64 {
  return uint64Of(BigInt.asUintN(64, id));
}

export function toEtcdLeaseId(id: Uint64): bigint {
  return BigInt.asIntN(64, BigInt(id));
}

const COUNT_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/**
 * Clamps a revision or limit to a safe, non-negative integer. Real revisions never reach the
 * maximum.
 */
export function clampToSafeInteger(value: bigint): number {
  return value <= 0n ? 0 : Number(value < COUNT_MAX ? value : COUNT_MAX);
}

export function bytesOfKey(key: Key): Uint8Array {
  return Buffer.from(key, "latin1");
}

/** A `rangeEnd` of one zero byte means all keys from `key` onward. */
export function keyRangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (rangeEnd.length === 0) return { key: keyFromBytes(key) };
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return { key: keyFromBytes(key), end: isOpen ? null : keyFromBytes(rangeEnd) };
}

/** Throws RpcError for requests that etcd rejects during validation. */
export function queryFromRangeRequest(request: RangeRequest): Query {
  const { key, rangeEnd, sortOrder, sortTarget, revision } = request;
  if (key.length === 0) throw etcdError("emptyKey");
  const by = TARGETS[sortTarget];
  const isKnown = sortOrder >= SortOrder.NONE && sortOrder <= SortOrder.DESCEND;
  if (by === undefined || !isKnown) throw etcdError("invalidSortOption");
  const query = queryForRange(keyRangeOf(key, rangeEnd));
  query.limit = clampToSafeInteger(request.limit);
  query.keysOnly = request.keysOnly;
  query.countOnly = request.countOnly;
  const isReverse = sortOrder === SortOrder.DESCEND;
  if (isReverse || by !== "key") query.order = { by, isReverse };
  const minModRevision = clampToSafeInteger(request.minModRevision);
  const maxModRevision = clampToSafeInteger(request.maxModRevision);
  const minCreateRevision = clampToSafeInteger(request.minCreateRevision);
  const maxCreateRevision = clampToSafeInteger(request.maxCreateRevision);
  if (minModRevision + maxModRevision + minCreateRevision + maxCreateRevision > 0) {
    query.bounds = { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision };
  }
  if (revision > 0n) query.revision = clampToSafeInteger(revision);
  return query;
}

/** Throws RpcError. */
export function putFromRequest(request: PutRequest) {
  const { key, value, lease, ignoreValue, ignoreLease, prevKv } = request;
  if (key.length === 0) throw etcdError("emptyKey");
  if (ignoreValue && value.length > 0) throw etcdError("valueProvided");
  if (ignoreLease && lease !== 0n) throw etcdError("leaseProvided");
  const wanted: LeaseChoice =
    lease === 0n ? NO_LEASE : { kind: "lease", id: toStoreLeaseId(lease) };
  return {
    type: "put" as const,
    key: keyFromBytes(key),
    value: (ignoreValue ? "keep" : value) as ValueChoice,
    lease: ignoreLease ? ({ kind: "mustKeep" } as const) : wanted,
    returnPrevious: prevKv,
  };
}

/** Throws RpcError. */
export function deleteFromRequest({ key, rangeEnd, prevKv }: DeleteRangeRequest) {
  if (key.length === 0) throw etcdError("emptyKey");
  return { type: "delete" as const, ...keyRangeOf(key, rangeEnd), returnPrevious: prevKv };
}
