/** Keys and values: checked, and converted from and to the JSON of the HTTP API. */
import { Buffer } from "node:buffer";

/** Text, which is kept as UTF-8, or bytes: at most 1.5 MiB, unless the nodes are set otherwise. */
export type Value = string | Uint8Array;

/** The versions of a key. */
export interface Metadata {
  /** Counts the writes of the key, from 1. Starts again after the key was deleted. */
  readonly version: number;
  readonly createRevision: number;
  /** The revision that wrote it last. */
  readonly modRevision: number;
}

/** The name of a key. */
export interface NamedKey {
  readonly key: string;
  /** `base64`: the key is not UTF-8, and `key` holds its bytes in base64. */
  readonly keyEncoding: "utf8" | "base64";
}

/** A key with its value. */
export interface Entry extends NamedKey, Metadata {
  /** The value as text, with replacement characters for bytes that are not UTF-8. */
  readonly value: string;
  /** The exact value. Both are empty if only keys were asked for. */
  readonly bytes: Uint8Array;
  /** The lease that the key is attached to. */
  readonly lease?: number;
  /** How much longer the key lives, in milliseconds. */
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

export function entryOf(json: EntryJson): Entry {
  const { value = "", encoding = "utf8", lease, ttl_ms } = json;
  const bytes = Buffer.from(value, encoding);
  return {
    ...namedKeyOf(json),
    value: encoding === "utf8" ? value : bytes.toString("utf8"),
    bytes,
    ...metadataOf(json),
    ...(lease !== undefined && { lease }),
    ...(ttl_ms !== undefined && { ttlMs: ttl_ms }),
  };
}

export function entryOrNull(json: EntryJson | null | undefined): Entry | null {
  return json === null || json === undefined ? null : entryOf(json);
}

export function namedKeyOf({ key, key_encoding: keyEncoding = "utf8" }: KeyJson): NamedKey {
  return { key, keyEncoding };
}

export function metadataOf(json: MetadataJson): Metadata {
  const { version, create_revision: createRevision, mod_revision: modRevision } = json;
  return { version, createRevision, modRevision };
}

/** A value in JSON. Throws TypeError if it cannot be stored. */
export function valueJson(value: Value): { value: string; encoding?: "base64" } {
  if (value instanceof Uint8Array) {
    const { buffer, byteOffset, length } = value;
    return {
      value: Buffer.from(buffer, byteOffset, length).toString("base64"),
      encoding: "base64",
    };
  }
  return { value: textOf("a value that is not a Uint8Array", value) };
}

/** The bytes of a value. Throws TypeError if it cannot be stored. */
export function bytesOf(value: Value): Uint8Array {
  if (value instanceof Uint8Array) return value;
  return Buffer.from(textOf("a value that is not a Uint8Array", value), "utf8");
}

/** The whole key is one escaped segment: its slashes and dots have no meaning in a path. */
export function pathOf(route: "kv" | "locks", key: string): string {
  return `/v1/${route}/${encodeURIComponent(keyOf("a key", key))}`;
}

/** The query string, with `?`. Leaves out what is undefined or false. */
export function queryOf(
  given: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const pairs = Object.entries(given).filter(([, value]) => value !== undefined && value !== false);
  const text = pairs.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return text.length === 0 ? "" : `?${text.join("&")}`;
}

/** Throws TypeError unless it is undefined or a whole number of at least `min`. */
export function wholeNumber<T extends number | undefined>(name: string, value: T, min = 0): T {
  if (value === undefined || (Number.isSafeInteger(value) && value >= min)) return value;
  throw new TypeError(`${name} must be a whole number of at least ${min}, not ${value}`);
}

/** A lease ID as the HTTP API takes it: a number below 2^53, or else digits. Throws TypeError. */
export function leaseIdOf(name: string, id: number | string, min = 1): number | string {
  if (typeof id !== "string") return wholeNumber(name, id, min);
  if (!/^\d{1,20}$/.test(id) || BigInt(id) >= 2n ** 64n) {
    throw new TypeError(`${name} must be a whole number below 2^64, not ${JSON.stringify(id)}`);
  }
  const number = Number(id);
  return Number.isSafeInteger(number) ? wholeNumber(name, number, min) : String(BigInt(id));
}

/** Milliseconds as seconds, which the HTTP API uses. Throws TypeError. */
export function secondsOf(name: string, ms: number | undefined): number | undefined {
  if (ms === undefined) return ms;
  if (Number.isFinite(ms) && ms >= 0) return ms / 1_000;
  throw new TypeError(`${name} must be a number of milliseconds, not ${ms}`);
}

/** Throws TypeError unless it is a text that UTF-8 can hold. */
export function textOf(name: string, value: unknown): string {
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw new TypeError(`${name} must be a string without unpaired surrogates`);
}

/** The same, and not empty: a key, or the name of a lock. */
export function keyOf(name: string, value: unknown): string {
  const text = textOf(name, value);
  if (text !== "") return text;
  throw new TypeError(`${name} must not be empty`);
}
