/** Transactions: comparisons and operations that run atomically at one revision. */
import { Buffer, isUtf8 } from "node:buffer";
import {
  oneOf,
  onlyFieldOf,
  optional,
  optionalInteger,
  optionalList,
  validateBoolean,
  validateKey,
  validateObject,
  validateString,
} from "./arguments.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { type ExpiryJson, expiryOfEntry, isEntry, readRemainingTtl } from "./entry-expiry.ts";
import { TXN_FIELDS } from "./known-fields.ts";
import { expiryFieldsOf, incrementFieldsOf, type LifeOptions } from "./single-keys.ts";
import { txnKindOf } from "./txn-limits.ts";
import {
  type Entry,
  type EntryJson,
  entryFromJson,
  entryOrNull,
  isTtlLease,
  OMITTED_BYTES,
  validateEncoding,
  validateLeaseId,
  type Metadata,
  type MetadataJson,
  metadataFromJson,
  type PutJson,
  type Value,
  valueToJson,
} from "./values.ts";

/** An object with exactly one of these fields. The others are absent, or of the type `Others`. */
type OneOf<Fields, Others = undefined> = {
  [Name in keyof Fields]: Pick<Fields, Name> & {
    readonly [Other in Exclude<keyof Fields, Name>]?: Others;
  };
}[keyof Fields];

interface KeyFields {
  readonly key: string;
  /** With `base64`, `key` holds the bytes of the key in base64. */
  readonly keyEncoding?: "utf8" | "base64" | undefined;
}

interface ValueEncoding {
  /** With `base64`, a string `value` holds the bytes of the value in base64. */
  readonly encoding?: "utf8" | "base64" | undefined;
}

/** The operator of a comparison. Defaults to `=`. */
export type Relation = "=" | "!=" | "<" | ">";

interface Conditions {
  readonly version: number;
  readonly modRevision: number;
  readonly createRevision: number;
  readonly lease: number | string;
  readonly value: Value;
  readonly exists: boolean;
}

/** One condition on a key. A key that does not exist has version 0 and revisions 0. */
export type Compare = KeyFields &
  ValueEncoding &
  OneOf<Conditions, never> &
  ({ readonly op?: "=" } | { readonly op?: Relation; readonly exists?: never });

export interface PutOperation extends KeyFields, ValueEncoding, LifeOptions {
  readonly value: Value;
  /** Whether the result has the previous value of the key. */
  readonly previous?: boolean;
}

/** Reads one key, or all that begin with a prefix. */
export type GetOperation = (
  | (KeyFields & { readonly prefix?: undefined })
  | { readonly prefix: string; readonly key?: undefined }
) & {
  /** The maximum number of keys to return, up to 1000. The default, 0, returns all. */
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
};

interface Operations {
  readonly put: PutOperation;
  readonly get: GetOperation;
  readonly delete: KeyFields & { readonly previous?: boolean; readonly prefix?: never };
  readonly deletePrefix: {
    readonly prefix: string;
    readonly previous?: boolean;
    readonly key?: never;
  };
  readonly increment: KeyFields & { readonly by?: number; readonly initial?: number };
}

export type Operation = OneOf<Operations>;

/**
 * Each list has at most 10,000 items. With more than 128 in a list, a transaction that can write is
 * sent only once, without retries.
 */
export interface Txn {
  /** If all comparisons hold, `success` runs. Otherwise `failure` runs. */
  readonly compare?: readonly Compare[];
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
  | { readonly put: PutJson }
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

const CONDITIONS = [
  "version",
  "modRevision",
  "createRevision",
  "lease",
  "value",
  "exists",
] as const;
const OPERATIONS = ["put", "get", "delete", "deletePrefix", "increment"] as const;
const validateRelation = oneOf<Relation>("=", "!=", "<", ">");

export async function runTxn(caller: Caller, txn: Txn, options: CallOptions): Promise<TxnResult> {
  validateObject("a transaction", txn, TXN_FIELDS.txn);
  const unknownTtls: ExpiryJson[] = [];
  const toJson = (name: string, each: Operation) => operationJson(name, each, unknownTtls);
  const json = {
    compare: optionalList("compare", txn.compare, compareJson) ?? [],
    success: optionalList("success", txn.success, toJson) ?? [],
    failure: optionalList("failure", txn.failure, toJson) ?? [],
  };
  if (unknownTtls.length > 0) {
    await Promise.all(unknownTtls.map((put) => readRemainingTtl(caller, put, options)));
  }
  const call = { kind: txnKindOf(json), method: "POST", path: "/v1/txn", json } as const;
  const { succeeded, revision, results } = await caller.call<TxnResultJson>(call, options);
  return { succeeded, revision, results: results.map(resultOf) };
}

function compareJson(name: string, compare: Compare): object {
  validateObject(name, compare, TXN_FIELDS.comparison);
  onlyFieldOf("a comparison", compare, CONDITIONS);
  const { op, version, modRevision, createRevision, lease, value, encoding, exists } = compare;
  if (value === undefined && encoding === "base64") {
    throw new TypeError("encoding applies only to a value: use keyEncoding for the key");
  }
  return {
    ...keyJson(compare),
    op: optional(validateRelation, "op", op),
    version: optionalInteger("version", version),
    mod_revision: optionalInteger("modRevision", modRevision),
    create_revision: optionalInteger("createRevision", createRevision),
    ...(lease !== undefined && { lease: validateLeaseId("lease", lease, 0) }),
    ...(value !== undefined && valueJson({ value, encoding })),
    exists: optional(validateBoolean, "exists", exists),
  };
}

/** Adds a put to `unknownTtls` if its remaining TTL must be read before it is sent. */
function operationJson(name: string, operation: Operation, unknownTtls: ExpiryJson[]): object {
  validateObject(name, operation, TXN_FIELDS.operation);
  const kind = onlyFieldOf("an operation", operation, OPERATIONS);
  validateObject(kind, operation[kind] as object, TXN_FIELDS[kind]);
  if (operation.put !== undefined) {
    const put = withExactValue(operation.put);
    const life = isEntry(put) ? expiryOfEntry(put) : put;
    const json = { ...keyJson(put), ...valueJson(put), ...expiryFieldsOf(life), ...prev(put) };
    if (isEntry(put) && isTtlLease(life.lease)) unknownTtls.push(json);
    return { put: json };
  }
  if (operation.get !== undefined) return { get: getJson(operation.get) };
  if (operation.delete !== undefined) {
    return { delete: { ...keyJson(operation.delete), ...prev(operation.delete) } };
  }
  if (operation.deletePrefix !== undefined) {
    const prefix = validateString("prefix", operation.deletePrefix.prefix);
    return { delete_prefix: { prefix, ...prev(operation.deletePrefix) } };
  }
  const { by, initial } = operation.increment;
  return { increment: { ...keyJson(operation.increment), ...incrementFieldsOf(by, initial) } };
}

/** A program may pass an entry that it has read. Its text is not exact if the value is binary. */
function withExactValue(put: PutOperation): PutOperation {
  const { value, bytes } = put as PutOperation & Partial<Pick<Entry, "bytes">>;
  if (bytes === OMITTED_BYTES && value === "") {
    throw new TypeError("this entry has no value to write: read it without keysOnly");
  }
  if (bytes === undefined || isUtf8(bytes)) return put;
  return value === Buffer.from(bytes).toString() ? { ...put, value: bytes } : put;
}

function getJson(get: GetOperation): object {
  const how = {
    limit: optionalInteger("limit", get.limit),
    keys_only: optional(validateBoolean, "keysOnly", get.keysOnly),
    count_only: optional(validateBoolean, "countOnly", get.countOnly),
  };
  onlyFieldOf("a get", get, ["key", "prefix"]);
  if (get.key !== undefined) return { ...keyJson(get), ...how };
  if ("keyEncoding" in get && get.keyEncoding === "base64") {
    throw new TypeError("keyEncoding would be ignored: use it only with key");
  }
  return { prefix: validateString("prefix", get.prefix), ...how };
}

function keyJson({ key, keyEncoding }: KeyFields): object {
  const isBase64 = optional(validateEncoding, "keyEncoding", keyEncoding) === "base64";
  return { key: validateKey("a key", key), ...(isBase64 && { key_encoding: "base64" }) };
}

function valueJson({ value, encoding }: ValueEncoding & { readonly value: Value }): object {
  const isBase64 = optional(validateEncoding, "encoding", encoding) === "base64";
  return { ...valueToJson(value), ...(isBase64 && { encoding }) };
}

function prev(operation: { readonly previous?: boolean }): {
  readonly prev: boolean | undefined;
} {
  // In the event of a put, `previous` is the earlier entry, and not a request for it.
  if ("type" in operation && typeof operation.previous === "object") return { prev: undefined };
  return { prev: optional(validateBoolean, "previous", operation.previous) };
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
