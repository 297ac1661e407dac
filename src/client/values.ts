/** Validates keys and values, and converts them to and from the JSON of the HTTP API. */
import { Buffer } from "node:buffer";
import { isDate, isUint8Array } from "node:util/types";
import { oneOf, validateInteger, validateKey, validateString, wrongType } from "./arguments.ts";

/** A string, stored as UTF-8, or bytes. The server's default size limit is 1.5 MiB. */
export type Value = string | Uint8Array;

/** The version and revisions of a key. */
export interface Metadata {
  /** Counts the writes of the key, from 1. Starts again after the key was deleted. */
  readonly version: number;
  readonly createRevision: number;
  /** The revision of the last write to the key. */
  readonly modRevision: number;
}

/** The name of a key. */
export interface NamedKey {
  readonly key: string;
  /** If this is `base64`, the key is not UTF-8, and `key` holds its bytes in base64. */
  readonly keyEncoding: "utf8" | "base64";
}

/** A key with its value. */
export interface Entry extends NamedKey, Metadata {
  /** The value as text, with replacement characters for bytes that are not UTF-8. */
  readonly value: string;
  /** The exact value. Both `bytes` and `value` are empty with `keysOnly`. */
  readonly bytes: Uint8Array;
  /** The lease that the key is attached to. */
  readonly lease?: number;
  /** The remaining TTL of the key, in milliseconds. */
  readonly ttlMs?: number;
}

/** `Metadata` in JSON. */
export interface MetadataJson {
  readonly version: number;
  readonly create_revision: number;
  readonly mod_revision: number;
}

/** `NamedKey` in JSON. */
export interface KeyJson {
  readonly key: string;
  readonly key_encoding?: "utf8" | "base64";
}

/** `Entry` in JSON. */
export interface EntryJson extends KeyJson, MetadataJson {
  readonly value?: string;
  readonly encoding?: "utf8" | "base64";
  readonly lease?: number;
  readonly ttl_ms?: number;
}

export interface PutJson extends MetadataJson {
  readonly prev?: EntryJson | null;
}

type Writable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] };

/** The `bytes` of every entry that was listed without its value. */
export const OMITTED_BYTES = Buffer.alloc(0);

/** From this size on, the text of a binary value is decoded only if a program reads it. */
const DEFERRED_BYTES_MIN = 4 * 1024;

export function entryFromJson(json: EntryJson): Entry {
  const { key, key_encoding: keyEncoding = "utf8", value = "", encoding = "utf8" } = json;
  const { version, create_revision: createRevision, mod_revision: modRevision } = json;
  const bytes = json.value === undefined ? OMITTED_BYTES : Buffer.from(value, encoding);
  // Spreading the parts would take several times as long, which shows in a long list.
  const entry: Writable<Entry> = {
    key,
    keyEncoding,
    value,
    bytes,
    version,
    createRevision,
    modRevision,
  };
  if (json.lease !== undefined) entry.lease = json.lease;
  if (json.ttl_ms !== undefined) entry.ttlMs = json.ttl_ms;
  if (encoding === "utf8") return entry;
  if (bytes.length < DEFERRED_BYTES_MIN) entry.value = bytes.toString("utf8");
  else Object.defineProperty(entry, "value", deferredText(value));
  return entry;
}

/**
 * A property that acts like a plain field. Decoding bytes that are not UTF-8 takes longer than
 * fetching them. It does not use the entry's `bytes`, which a program may have overwritten.
 */
function deferredText(base64: string): PropertyDescriptor {
  const field = { enumerable: true, configurable: true };
  let text: string | undefined;
  return {
    ...field,
    get: () => (text ??= Buffer.from(base64, "base64").toString("utf8")),
    set(value: string) {
      Object.defineProperty(this, "value", { ...field, writable: true, value });
    },
  };
}

/** Like `Object.assign`, but a deferred text is not decoded. */
export function assignEntry<Target extends object>(target: Target, entry: Entry): Target & Entry {
  if (entry.bytes.length < DEFERRED_BYTES_MIN) return Object.assign(target, entry);
  return Object.defineProperties(target, Object.getOwnPropertyDescriptors(entry)) as Target & Entry;
}

export function entryOrNull(json: EntryJson | null | undefined): Entry | null {
  return json === null || json === undefined ? null : entryFromJson(json);
}

export function namedKeyFromJson({ key, key_encoding: keyEncoding = "utf8" }: KeyJson): NamedKey {
  return { key, keyEncoding };
}

export function metadataFromJson(json: MetadataJson): Metadata {
  const { version, create_revision: createRevision, mod_revision: modRevision } = json;
  return { version, createRevision, modRevision };
}

/** A value in JSON. Throws TypeError if it cannot be stored. */
export function valueToJson(value: Value): { value: string; encoding?: "base64" } {
  if (isUint8Array(value)) {
    const { buffer, byteOffset, length } = value;
    return {
      value: Buffer.from(buffer, byteOffset, length).toString("base64"),
      encoding: "base64",
    };
  }
  return { value: validateText(value) };
}

/** The bytes of a value. Throws TypeError if it cannot be stored. */
export function valueToBytes(value: Value): Uint8Array {
  return isUint8Array(value) ? value : Buffer.from(validateText(value), "utf8");
}

function validateText(value: unknown): string {
  if (typeof value === "string") return validateString("a value", value);
  throw wrongType("a value", "a string or a Uint8Array", value);
}

export const validateEncoding = oneOf("utf8", "base64");

/** Builds the path of a key. The key is escaped as one segment, including its slashes. */
export function keyPath(route: "kv" | "locks", key: string): string {
  return `/v1/${route}/${encodeURIComponent(validateKey("a key", key))}`;
}

/** Builds a query string with a leading `?`. Omits undefined and false values. */
export function buildQueryString(
  given: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const pairs = Object.entries(given).filter(([, value]) => value !== undefined && value !== false);
  const text = pairs.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return text.length === 0 ? "" : `?${text.join("&")}`;
}

/** Validates a lease ID, and returns a number below 2^53, or else a string. Throws TypeError. */
export function validateLeaseId(name: string, id: number | string, min = 1): number | string {
  if (typeof id !== "string") return validateInteger(name, id, min);
  if (!/^\d{1,20}$/.test(id) || BigInt(id) >= 2n ** 64n) {
    throw new TypeError(`${name} must be a whole number below 2^64, not ${JSON.stringify(id)}`);
  }
  const number = Number(id);
  return Number.isSafeInteger(number) ? validateInteger(name, number, min) : String(BigInt(id));
}

/** The server takes the ids of the leases of TTLs from this one on. */
const TTL_LEASE_ID_MIN = 2 ** 52;

/** Whether a put with a TTL has created this lease for one key. */
export function isTtlLease(id: number | string | undefined): boolean {
  return typeof id === "number" && id >= TTL_LEASE_ID_MIN;
}

/** Converts a Date to RFC 3339. The server checks strings. Throws TypeError for anything else. */
export function timeToString(name: string, time: Date | string | undefined): string | undefined {
  if (time === undefined || typeof time === "string") return time;
  if (isDate(time) && !Number.isNaN(time.getTime())) return time.toISOString();
  throw new TypeError(`${name} must be a valid Date or an RFC 3339 string`);
}
