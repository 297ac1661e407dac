/**
 * Validates transactions by etcd's rules, and converts them to commands.
 *
 * A transaction that puts a key and also deletes a range with that key is always refused. etcd
 * misses the conflict in some such transactions, and accepts them.
 */
import {
  type Compare,
  type CompareTarget,
  numberCompare,
  type Relation,
} from "../../core/kv/commands/compare.ts";
import { validateTxn, DUPLICATE_KEY_MESSAGE } from "../../core/kv/commands/validate-txn.ts";
import { toGetOperation, type Operation, type Txn } from "../../core/kv/commands/operation.ts";
import type { KeyRange } from "../../core/kv/mvcc/query.ts";
import {
  deleteFromRequest,
  keyRangeOf,
  toStoreLeaseId,
  putFromRequest,
  queryFromRangeRequest,
} from "./messages.ts";
import {
  type Compare as CompareMessage,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  type RequestOp,
  type TxnRequest,
} from "../proto/etcd_pb.ts";
import { etcdError } from "./errors.ts";

/** A version that no key ever reaches. */
const UNREACHABLE_VERSION = Number.MAX_SAFE_INTEGER;
const NO_VALUE = new Uint8Array(0);

const RELATIONS: Readonly<Record<number, Relation>> = {
  [Result.EQUAL]: "=",
  [Result.GREATER]: ">",
  [Result.LESS]: "<",
  [Result.NOT_EQUAL]: "!=",
};
const TARGETS: Readonly<Record<number, CompareTarget>> = {
  [Target.VERSION]: "version",
  [Target.CREATE]: "createRevision",
  [Target.MOD]: "modRevision",
  [Target.VALUE]: "value",
  [Target.LEASE]: "lease",
};

/**
 * Throws RpcError if etcd would reject the transaction. `lengthMax` applies to each list. A nested
 * transaction's limit is reduced by the longest list of its parent.
 */
export function txnFromRequest(request: TxnRequest, lengthMax: number): Txn {
  checkLength(request, lengthMax);
  const txn = uncheckedTxnFromRequest(request);
  const problem = validateTxn(txn);
  if (problem === null) return txn;
  throw etcdError(problem === DUPLICATE_KEY_MESSAGE ? "duplicateKey" : "tooManyOps");
}

function checkLength({ compare, success, failure: otherwise }: TxnRequest, max: number): void {
  const length = Math.max(compare.length, success.length, otherwise.length);
  if (length > max) throw etcdError("tooManyOps");
  for (const { request } of [...success, ...otherwise]) {
    if (request.case === "requestTxn") checkLength(request.value, max - length);
  }
}

/** Converts without checking the size or duplicate keys. Throws RpcError. */
export function uncheckedTxnFromRequest({ compare, success, failure: otherwise }: TxnRequest): Txn {
  return {
    compares: compare.map(compareOf),
    success: success.map(operationOf),
    failure: otherwise.map(operationOf),
  };
}

function compareOf(message: CompareMessage): Compare {
  const { key, rangeEnd, targetUnion } = message;
  if (key.length === 0) throw etcdError("emptyKey");
  const range = keyRangeOf(key, rangeEnd);
  const [relation, target] = [RELATIONS[message.result], TARGETS[message.target]];
  // In etcd, an unknown target is equal to any value, and an unknown relation always holds.
  if (relation === undefined || target === undefined) {
    return constantCompare(range, relation === undefined || relation === "=");
  }
  // A value that belongs to a different target is treated as unset.
  const value = targetUnion.case === target ? targetUnion.value : undefined;
  if (target === "value") {
    return { ...range, relation, target, value: value instanceof Uint8Array ? value : NO_VALUE };
  }
  const number = typeof value === "bigint" ? value : 0n;
  // Only lease ids can be negative, so every other target is greater than a negative number.
  if (number < 0n && target !== "lease")
    return constantCompare(range, relation !== "=" && relation !== "<");
  return numberCompare(range, { relation, target, number: toStoreLeaseId(number) });
}

/** A comparison with a fixed result that still requires read permission on the keys. */
function constantCompare(range: KeyRange, holds: boolean): Compare {
  return { ...range, target: "version", relation: holds ? "!=" : "=", number: UNREACHABLE_VERSION };
}

function operationOf({ request }: RequestOp): Operation {
  switch (request.case) {
    case "requestRange":
      return toGetOperation(queryFromRangeRequest(request.value));
    case "requestPut":
      return putFromRequest(request.value);
    case "requestDeleteRange":
      return deleteFromRequest(request.value);
    case "requestTxn":
      return { type: "txn", ...uncheckedTxnFromRequest(request.value) };
    case undefined:
      throw etcdError("keyNotFound");
  }
}
