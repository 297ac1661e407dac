/** Transactions: comparisons and operations that run atomically at one revision. */
import type { Caller, CallOptions } from "./caller.ts";
import { expiryFieldsOf, type LifeOptions } from "./single-keys.ts";
import {
  type Entry,
  type EntryJson,
  entryFromJson,
  entryOrNull,
  validateKey,
  validateLeaseId,
  type Metadata,
  type MetadataJson,
  metadataFromJson,
  validateString,
  type Value,
  valueToJson,
  validateInteger,
} from "./values.ts";

/** The operator of a comparison. Defaults to `=`. */
export type Relation = "=" | "!=" | "<" | ">";

/** A condition on a key. A key that does not exist has version 0 and revisions 0. */
export type Compare = { readonly key: string; readonly op?: Relation } & (
  | { readonly version: number }
  | { readonly modRevision: number }
  | { readonly createRevision: number }
  | { readonly lease: number | string }
  | { readonly value: Value }
  | { readonly exists: boolean; readonly op?: "=" }
);

export interface PutOperation extends LifeOptions {
  readonly key: string;
  readonly value: Value;
  /** Whether the result has the previous value of the key. */
  readonly previous?: boolean;
}

/** Reads one key, or all that begin with a prefix. */
export type GetOperation = ({ readonly key: string } | { readonly prefix: string }) & {
  /** The maximum number of keys to return, up to 1000. The default, 0, returns all. */
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
};

export type Operation =
  | { readonly put: PutOperation }
  | { readonly get: GetOperation }
  | { readonly delete: { readonly key: string; readonly previous?: boolean } }
  | { readonly deletePrefix: { readonly prefix: string; readonly previous?: boolean } }
  | {
      readonly increment: {
        readonly key: string;
        readonly by?: number;
        readonly initial?: number;
      };
    };

export interface Txn {
  /** If all comparisons hold, `success` runs. Otherwise `failure` runs. */
  readonly compare?: readonly Compare[];
  /** At most 128 operations; `failure` can have as many. */
  readonly success?: readonly Operation[];
  readonly failure?: readonly Operation[];
}

/** The result of one operation. `deletePrefix` also returns a `delete` result. */
export type OperationResult =
  | { readonly put: Metadata & { readonly previous: Entry | null } }
  | { readonly get: { readonly items: Entry[]; readonly count: number; readonly more: boolean } }
  | { readonly delete: { readonly deleted: number; readonly previous: Entry[] } }
  | { readonly increment: Metadata & { readonly value: number } };

export interface TxnResult {
  /** Whether all comparisons held. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** One result for each operation that ran, in the same order. */
  readonly results: OperationResult[];
}

type ResultJson =
  | { readonly put: MetadataJson & { readonly prev?: EntryJson } }
  | {
      readonly get: {
        readonly items: readonly EntryJson[];
        readonly count: number;
        readonly more: boolean;
      };
    }
  | { readonly delete: { readonly deleted: number; readonly prev?: readonly EntryJson[] } }
  | { readonly increment: MetadataJson & { readonly value: number } };

interface TxnResultJson {
  readonly succeeded: boolean;
  readonly revision: number;
  readonly results: readonly ResultJson[];
}

export async function runTxn(caller: Caller, txn: Txn, options: CallOptions): Promise<TxnResult> {
  const { compare = [], success = [], failure = [] } = txn;
  const json = {
    compare: compare.map(compareJson),
    success: success.map(operationJson),
    failure: failure.map(operationJson),
  };
  const call = { kind: "write", method: "POST", path: "/v1/txn", json } as const;
  const { succeeded, revision, results } = await caller.call<TxnResultJson>(call, options);
  return { succeeded, revision, results: results.map(resultOf) };
}

function compareJson(compare: Compare) {
  const named = { key: validateKey("a key", compare.key), op: compare.op };
  if ("value" in compare) return { ...named, ...valueToJson(compare.value) };
  if ("exists" in compare) return { ...named, exists: compare.exists };
  if ("version" in compare)
    return { ...named, version: validateInteger("version", compare.version) };
  if ("lease" in compare) return { ...named, lease: validateLeaseId("lease", compare.lease, 0) };
  if ("modRevision" in compare) {
    return { ...named, mod_revision: validateInteger("modRevision", compare.modRevision) };
  }
  return { ...named, create_revision: validateInteger("createRevision", compare.createRevision) };
}

function operationJson(operation: Operation) {
  if ("put" in operation) {
    const { key, value, previous: prev, ...life } = operation.put;
    return {
      put: { key: validateKey("a key", key), ...valueToJson(value), ...expiryFieldsOf(life), prev },
    };
  }
  if ("get" in operation) return { get: getJson(operation.get) };
  if ("delete" in operation) {
    const { key, previous: prev } = operation.delete;
    return { delete: { key: validateKey("a key", key), prev } };
  }
  if ("deletePrefix" in operation) {
    const { prefix, previous: prev } = operation.deletePrefix;
    return { delete_prefix: { prefix: validateString("prefix", prefix), prev } };
  }
  const { key, by, initial } = operation.increment;
  return { increment: { key: validateKey("a key", key), by, initial } };
}

function getJson(get: GetOperation) {
  const { limit, keysOnly: keys_only, countOnly: count_only } = get;
  const how = { limit, keys_only, count_only };
  if ("key" in get) return { key: validateKey("a key", get.key), ...how };
  return { prefix: validateString("prefix", get.prefix), ...how };
}

function resultOf(result: ResultJson): OperationResult {
  if ("put" in result) {
    const { prev } = result.put;
    return { put: { ...metadataFromJson(result.put), previous: entryOrNull(prev) } };
  }
  if ("get" in result) {
    const { items, count, more } = result.get;
    return { get: { items: items.map(entryFromJson), count, more } };
  }
  if ("delete" in result) {
    const { deleted, prev = [] } = result.delete;
    return { delete: { deleted, previous: prev.map(entryFromJson) } };
  }
  return { increment: { ...metadataFromJson(result.increment), value: result.increment.value } };
}
