/** Shows what fills and loads a cluster, and manages prefix quotas. */
import {
  oneOf,
  optional,
  optionalInteger,
  validateBoolean,
  validateOptions,
  validateString,
} from "./arguments.ts";
import type { Caller, CallOptions } from "./transport/caller.ts";
import { OPTIONS } from "./known-fields.ts";
import { toCamelCaseKeys } from "./status.ts";
import { buildQueryString, validateEncoding } from "./values.ts";

/** A prefix, or a single key. */
export interface NamedPrefix {
  readonly prefix: string;
  /** If set, the prefix is not UTF-8, and `prefix` holds its bytes in base64. */
  readonly keyEncoding?: "base64" | undefined;
}

/** A child extends its parent up to the next slash, or is a single key that has no such slash. */
export interface Child extends NamedPrefix {
  readonly isKey: boolean;
}

export interface Sizes {
  readonly keys: number;
  /** The size of current keys and values, plus 128 bytes for each key. */
  readonly bytes: number;
  /** The size of old versions and deleted keys, until they are compacted. */
  readonly historyBytes: number;
}

/** The totals of a prefix, and its largest children. */
export interface Usage extends Sizes {
  readonly revision: number;
  /** The most live bytes first. */
  readonly children: readonly (Child & Sizes)[];
  /** The number of children beyond the limit, which are the smallest. */
  readonly omitted: number;
}

export interface UsageOptions extends CallOptions, Partial<NamedPrefix> {
  /** How many levels below the prefix the children are. Default: 1. */
  readonly depth?: number | undefined;
  /** The maximum number of children. Default: 100. Maximum: 1000. */
  readonly limit?: number | undefined;
}

/** The requests of a prefix or a client. An empty name stands for all others. */
export interface TopRow extends Partial<NamedPrefix> {
  /** The client's address. */
  readonly client?: string;
  /** Only root sees it. */
  readonly user?: string;
  readonly requests: number;
  readonly reads: number;
  readonly writes: number;
  /** The size of the keys and values that were read or written. */
  readonly bytes: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

export interface Top {
  readonly windowMs: number;
  /** The most requests first. */
  readonly rows: readonly TopRow[];
  /** The members whose requests are not included. */
  readonly missing: readonly string[];
}

/** At least one limit is required. */
export interface QuotaOptions extends CallOptions, Omit<NamedPrefix, "prefix"> {
  readonly maxBytes?: number | undefined;
  readonly maxKeys?: number | undefined;
  /** Applies the limits to each child instead of to their total. */
  readonly eachChild?: boolean | undefined;
}

/** A quota and its use. With `eachChild`, the use is that of the fullest child. */
export interface Quota extends NamedPrefix, Omit<Sizes, "historyBytes"> {
  readonly eachChild: boolean;
  readonly maxBytes: number | null;
  readonly maxKeys: number | null;
  /** The used share of the tighter limit. It exceeds 1 if the limit was set below the use. */
  readonly used: number;
  /** Null without `eachChild`, without children, or without permission to read the child. */
  readonly fullest: Child | null;
}

const QUOTAS = "/v1/quotas";
const validateGroup = oneOf("prefix", "client");

async function read<Found>(caller: Caller, path: string, options: CallOptions): Promise<Found> {
  return toCamelCaseKeys(
    await caller.call({ kind: "read", method: "GET", path }, options),
  ) as Found;
}

export function usageOf(caller: Caller, options: UsageOptions): Promise<Usage> {
  validateOptions(options, OPTIONS.usage);
  const query = buildQueryString({
    prefix: optional(validateString, "prefix", options.prefix) ?? "",
    key_encoding: optional(validateEncoding, "keyEncoding", options.keyEncoding),
    depth: optionalInteger("depth", options.depth, 1),
    limit: optionalInteger("limit", options.limit, 1),
  });
  return read(caller, `/v1/usage${query}`, options);
}

export function topOf(caller: Caller, by: "prefix" | "client", options: CallOptions): Promise<Top> {
  const query = buildQueryString({ by: optional(validateGroup, "by", by) });
  return read(caller, `/v1/top${query}`, options);
}

/** Limits on prefixes. A write that would exceed one fails with NO_SPACE. Requires an operator. */
export class Quotas {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Returns all quotas, sorted by prefix. */
  async list(options: CallOptions = {}): Promise<readonly Quota[]> {
    validateOptions(options, OPTIONS.call);
    return (await read<{ quotas: Quota[] }>(this.#caller, QUOTAS, options)).quotas;
  }

  /** Creates a quota, or replaces the one with the same prefix and `eachChild`. */
  async set(prefix: string, options: QuotaOptions): Promise<void> {
    validateOptions(options, OPTIONS.setQuota);
    const json = {
      ...quotaFieldsOf(prefix, options),
      max_bytes: optionalInteger("maxBytes", options.maxBytes),
      max_keys: optionalInteger("maxKeys", options.maxKeys),
    };
    await this.#caller.call({ kind: "write", method: "PUT", path: QUOTAS, json }, options);
  }

  /**
   * Deletes the quotas of exactly this prefix, and returns their number. `eachChild` selects one of
   * the two that a prefix can have.
   */
  async delete(
    prefix: string,
    options: Omit<QuotaOptions, "maxBytes" | "maxKeys"> = {},
  ): Promise<number> {
    validateOptions(options, OPTIONS.deleteQuota);
    const fields = quotaFieldsOf(prefix, options);
    const query = { ...fields, each_child: fields.each_child?.toString() };
    const call = {
      kind: "write",
      method: "DELETE",
      path: QUOTAS + buildQueryString(query),
    } as const;
    return (await this.#caller.call<{ deleted: number }>(call, options)).deleted;
  }
}

/** Validates the arguments, and returns the fields that identify a quota. */
function quotaFieldsOf(prefix: string, options: QuotaOptions) {
  return {
    prefix: validateString("prefix", prefix),
    key_encoding: optional(validateEncoding, "keyEncoding", options.keyEncoding),
    each_child: optional(validateBoolean, "eachChild", options.eachChild),
  };
}
