/** Single-key operations, and deletion by prefix. */
import {
  durationToSeconds,
  oneOf,
  optional,
  optionalInteger,
  ttlToSeconds,
  validateBoolean,
  validateOptions,
  validateString,
} from "./arguments.ts";
import { inLane, type InternalCallOptions } from "./transport/call.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { QuorateError, withMessage } from "./error.ts";
import { OPTIONS } from "./known-fields.ts";
import {
  valueToBytes,
  type Entry,
  type EntryJson,
  entryFromJson,
  entryOrNull,
  validateLeaseId,
  type Metadata,
  type MetadataJson,
  metadataFromJson,
  keyPath,
  buildQueryString,
  timeToString,
  type PutJson,
  type Value,
} from "./values.ts";

/** Options of reads. */
export interface ReadOptions extends CallOptions {
  /**
   * `linearizable`, the default, sees every previously acknowledged write. `lease` does too,
   * without contacting a quorum, as long as clock drift stays within `--lease-drift`. `stale` reads
   * the local state of the responding node, and works without a quorum.
   */
  readonly consistency?: "linearizable" | "lease" | "stale" | undefined;
  /** With `stale`, rejects with TOO_STALE if the node may have missed writes for longer. */
  readonly maxStaleMs?: number | undefined;
  /** Waits until the node has reached this revision. */
  readonly minRevision?: number | undefined;
  /** Reads at this revision. Rejects with REVISION_COMPACTED if it has been compacted. */
  readonly revision?: number | undefined;
  /**
   * Reads at the last revision in or before this second, given as a Date or in RFC 3339. Rejects
   * with REVISION_COMPACTED or REVISION_IN_FUTURE if the history does not cover it.
   */
  readonly at?: Date | string | undefined;
}

/** Conditions of a write. All must hold, or nothing is changed. Undefined is a TypeError. */
export interface WriteConditions {
  /** The required version, or 0 if the key must not exist. Fails with VERSION_MISMATCH. */
  readonly ifVersion?: number;
  /** The required mod revision, or 0 if the key must not exist. Fails with PRECONDITION_FAILED. */
  readonly ifRevision?: number;
}

/** The expiry of a key. Set at most one option. By default, a key does not expire. */
export interface LifeOptions {
  /** The TTL of the key in milliseconds, at least 100. */
  readonly ttlMs?: number | undefined;
  /** Keeps the key's existing TTL or lease. */
  readonly keepTtl?: boolean | undefined;
  /** Attaches the key to this lease. IDs from 2^53 on, such as those of etcd, must be strings. */
  readonly lease?: number | string | undefined;
}

export interface PutOptions extends CallOptions, WriteConditions, LifeOptions {
  /** Whether the result has the previous value of the key. */
  readonly previous?: boolean | undefined;
}

export interface PutResult extends Metadata {
  /** Whether the key did not exist before. */
  readonly created: boolean;
  /** The revision of this write. */
  readonly revision: number;
  /** The previous entry, or null if the key did not exist. Present only if it was requested. */
  readonly previous?: Entry | null;
}

export interface DeleteOptions extends CallOptions, WriteConditions {}

export interface DeleteResult {
  /** How many keys were deleted. */
  readonly deleted: number;
  /** The revision of this write or, if no key was deleted, of the store. */
  readonly revision: number;
}

export interface IncrementOptions extends CallOptions {
  /** The value before the increment if the key does not exist; 0 by default. */
  readonly initial?: number | undefined;
}

export interface IncrementResult {
  readonly value: number;
  readonly version: number;
  readonly revision: number;
}

const CONFLICTS: ReadonlySet<string> = new Set([
  "KEY_NOT_FOUND",
  "PRECONDITION_FAILED",
  "VERSION_MISMATCH",
]);

const validateConsistency = oneOf("linearizable", "lease", "stale");

/** Validates the values of the options, and returns the query parameters that all reads have. */
export function readQuery(options: ReadOptions) {
  const { consistency, maxStaleMs } = options;
  optional(durationToSeconds, "maxStaleMs", maxStaleMs);
  return {
    consistency: optional(validateConsistency, "consistency", consistency),
    max_stale: maxStaleMs === undefined ? undefined : `${Math.ceil(maxStaleMs)}ms`,
    min_revision: optionalInteger("minRevision", options.minRevision),
    revision: optionalInteger("revision", options.revision),
    at: timeToString("at", options.at),
  };
}

/** Puts a stale read into its lane, unless it may wait for a revision. */
export function readCall(options: ReadOptions): InternalCallOptions {
  const isLocal = options.consistency === "stale" && options.minRevision === undefined;
  return isLocal ? inLane("local", options) : options;
}

export async function getKey(
  caller: Caller,
  key: string,
  options: ReadOptions,
): Promise<Entry | null> {
  validateOptions(options, OPTIONS.read);
  const path = `${keyPath("kv", key)}${buildQueryString(readQuery(options))}`;
  try {
    return entryFromJson(
      await caller.call<EntryJson>({ kind: "read", method: "GET", path }, readCall(options)),
    );
  } catch (error) {
    if (error instanceof QuorateError && error.code === "KEY_NOT_FOUND") return null;
    throw error;
  }
}

export async function getJson(caller: Caller, key: string, options: ReadOptions): Promise<unknown> {
  const entry = await getKey(caller, key, options);
  return entry === null ? null : parseJson(entry);
}

/** Throws NOT_JSON. */
export function parseJson(
  { key, value }: Entry,
  reviver?: (name: string, value: unknown, context?: { readonly source?: string }) => unknown,
): unknown {
  try {
    // Some editors save a byte order mark.
    return JSON.parse(value.replace(/^\ufeff/, ""), reviver) as unknown;
  } catch (cause) {
    const facts = { code: "NOT_JSON", outcome: "not_applied", retryable: false, cause } as const;
    throw new QuorateError(`the value of "${key}" is not JSON`, facts);
  }
}

/** Throws TypeError if the value cannot be serialized as JSON. */
export function stringifyJson(value: unknown): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new TypeError(`a value of type ${typeof value} is not valid JSON`);
  return text;
}

export async function putJson(
  caller: Caller,
  { key, value }: { readonly key: string; readonly value: unknown },
  options: PutOptions,
): Promise<PutResult> {
  return putKey(caller, { key, value: stringifyJson(value) }, options);
}

export async function putKey(
  caller: Caller,
  { key, value }: { readonly key: string; readonly value: Value },
  options: PutOptions,
): Promise<PutResult> {
  validateOptions(options, OPTIONS.put);
  const { version, headers } = conditionsOf(options);
  const prev = optional(validateBoolean, "previous", options.previous);
  const query = buildQueryString({ version, ...expiryFieldsOf(options), prev });
  const call = {
    kind: "write",
    method: "PUT",
    path: `${keyPath("kv", key)}${query}`,
    headers: { ...headers, "content-type": "application/octet-stream" },
    body: valueToBytes(value),
  } as const;
  const body = await caller.call<PutJson>(call, options).catch(nameConflict(key));
  const metadata = metadataFromJson(body);
  return {
    created: metadata.version === 1,
    ...metadata,
    revision: metadata.modRevision,
    ...(prev === true && { previous: entryOrNull(body.prev) }),
  };
}

export async function deleteKey(
  caller: Caller,
  key: string,
  options: DeleteOptions,
): Promise<DeleteResult> {
  validateOptions(options, OPTIONS.delete);
  const { version, headers } = conditionsOf(options);
  const path = `${keyPath("kv", key)}${buildQueryString({ version })}`;
  const call = { kind: "write", method: "DELETE", path, headers } as const;
  const result = await caller.call<DeleteResult>(call, options).catch(nameConflict(key));
  return { deleted: result.deleted, revision: result.revision };
}

/** Whether a write was definitely refused because its key is not in the required state. */
export function isConflict(error: unknown): error is QuorateError {
  if (!(error instanceof QuorateError)) return false;
  return CONFLICTS.has(error.code) && error.outcome === "not_applied";
}

/** Returns a handler that adds the key to the message of a conflict, and throws the error again. */
function nameConflict(key: string): (error: unknown) => never {
  return (error) => {
    if (!isConflict(error)) throw error;
    throw withMessage(error, `${error.message} (key ${JSON.stringify(key)})`);
  };
}

export async function deletePrefix(
  caller: Caller,
  prefix: string,
  options: CallOptions,
): Promise<DeleteResult> {
  validateOptions(options, OPTIONS.deletePrefix);
  if (prefix === "") throw new TypeError("an empty prefix matches all keys: use deleteAll");
  return deleteRange(caller, { prefix: validateString("prefix", prefix) }, options);
}

export async function deleteAll(caller: Caller, options: CallOptions): Promise<DeleteResult> {
  validateOptions(options, OPTIONS.deleteAll);
  return deleteRange(caller, { all: true }, options);
}

async function deleteRange(
  caller: Caller,
  range: { readonly prefix: string } | { readonly all: true },
  options: CallOptions,
): Promise<DeleteResult> {
  const path = `/v1/kv${buildQueryString(range)}`;
  const call = { kind: "write", method: "DELETE", path } as const;
  const { deleted, revision } = await caller.call<DeleteResult>(call, options);
  return { deleted, revision };
}

export async function incrementKey(
  caller: Caller,
  { key, by }: { readonly key: string; readonly by: number },
  options: IncrementOptions,
): Promise<IncrementResult> {
  validateOptions(options, OPTIONS.increment);
  const json = incrementFieldsOf(by, options.initial);
  const path = `${keyPath("kv", key)}/increment`;
  const call = { kind: "write", method: "POST", path, json } as const;
  const result = await caller.call<MetadataJson & { readonly value: number }>(call, options);
  const { value, version, mod_revision: revision } = result;
  return { value, version, revision };
}

export function incrementFieldsOf(by: number | undefined, initial: number | undefined) {
  return {
    by: optionalInteger("by", by, Number.MIN_SAFE_INTEGER),
    initial: optionalInteger("initial", initial, Number.MIN_SAFE_INTEGER),
  };
}

/** Converts `LifeOptions` to HTTP API fields. Throws TypeError if more than one is set. */
export function expiryFieldsOf({ ttlMs, keepTtl, lease }: LifeOptions) {
  optional(validateBoolean, "keepTtl", keepTtl);
  const given = [ttlMs !== undefined, keepTtl === true, lease !== undefined].filter(Boolean);
  if (given.length > 1) throw new TypeError("specify at most one of ttlMs, keepTtl and lease");
  const ttl = keepTtl === true ? "keep" : optional(ttlToSeconds, "ttlMs", ttlMs);
  return { ttl, lease: optional(validateLeaseId, "lease", lease) };
}

function conditionsOf({ ifVersion, ifRevision }: WriteConditions) {
  const version = optionalInteger("ifVersion", ifVersion);
  const revision = optionalInteger("ifRevision", ifRevision);
  const headers: Record<string, string> = {};
  if (revision === 0) headers["if-none-match"] = "*";
  else if (revision !== undefined) headers["if-match"] = `"${revision}"`;
  return { version, headers };
}
