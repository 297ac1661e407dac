/** Describes keys and values in JSON: as text, or as base64 if they are not text. */
import { isUtf8 } from "node:buffer";
import type { Key } from "../../kv/mvcc/key.ts";
import { bufferOf } from "../../lib/node-text.ts";
import type { Expiry } from "../../service/reads.ts";
import {
  bytesOfStored,
  type KeyValue,
  type LeaseId,
  type Metadata,
  type Stored,
} from "../../kv/mvcc/version.ts";

/** A key with its metadata, and with its value unless the request wanted only keys. */
export function describe(item: Metadata & { readonly key: Key; readonly value: Stored | null }) {
  return {
    ...describeKey(item.key),
    ...(item.value !== null && describeValue(item.value)),
    ...describeMetadata(item),
  };
}

/** About how many bytes the JSON of an item has besides its key and value. */
const METADATA_BYTES = 128;

/** About how many bytes the JSON of the items has. */
export function describedBytes(items: readonly (Pick<KeyValue, "key" | "value"> | null)[]): number {
  return items.reduce((sum, item) => {
    return item === null ? sum : sum + METADATA_BYTES + item.key.length + item.value.length;
  }, 0);
}

/** The remaining time of a key that expires. */
export function describeExpiry({ expiry }: { readonly expiry?: Expiry }) {
  if (expiry === undefined) return {};
  const { lease, ttlMs } = expiry;
  return { ...(lease !== null && { lease: describeLeaseId(lease) }), ttl_ms: Math.ceil(ttlMs) };
}

/** A number, or a text from 2^53 on, as most programs round such numbers. */
export function describeLeaseId(id: LeaseId): number | string {
  return typeof id === "number" ? id : String(id);
}

export function describeMetadata({ version, createRevision, modRevision }: Metadata) {
  return { version, create_revision: createRevision, mod_revision: modRevision };
}

/** A key as text, or as base64 with `key_encoding`. */
export function describeKey(key: Key): { key: string; key_encoding?: "base64" } {
  const { text, encoding } = readable(key);
  return encoding === "utf8" ? { key: text } : { key: text, key_encoding: encoding };
}

/** Keys as texts, or all as base64 with `key_encoding`. */
export function describeKeys(keys: readonly string[]) {
  const all = keys.map((key) => Buffer.from(key, "latin1"));
  const encoding = all.every((each) => isUtf8(each)) ? "utf8" : "base64";
  return {
    texts: all.map((each) => each.toString(encoding)),
    encoding: encoding === "base64" ? { key_encoding: encoding } : {},
  };
}

/** A key from a path, which is always text. */
export function textOf(key: Key): string {
  return Buffer.from(key, "latin1").toString("utf8");
}

function describeValue(stored: Stored) {
  const { text, encoding } = readable(stored);
  return { value: text, encoding };
}

/** Printable ASCII, as in most keys and values. */
const PLAIN = /^[ -~]*$/;

/** Bytes as text if they are UTF-8, otherwise as base64. */
function readable(stored: Stored): { text: string; encoding: "utf8" | "base64" } {
  if (typeof stored === "string" && PLAIN.test(stored)) return { text: stored, encoding: "utf8" };
  const bytes =
    typeof stored === "string" ? Buffer.from(stored, "latin1") : bufferOf(bytesOfStored(stored));
  const encoding = isUtf8(bytes) ? "utf8" : "base64";
  return { text: bytes.toString(encoding), encoding };
}
