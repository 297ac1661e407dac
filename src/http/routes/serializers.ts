/** Serializes keys and values for JSON responses: as text if valid UTF-8, otherwise as base64. */
import { isUtf8 } from "node:buffer";
import type { Key } from "../../core/kv/mvcc/key.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import type { WithExpiry } from "../../service/reads.ts";
import {
  storedValueBytes,
  type KeyValue,
  type LeaseId,
  type Metadata,
  type StoredValue,
} from "../../core/kv/mvcc/version.ts";

type Item = Metadata & { readonly key: Key; readonly value: StoredValue | null };

/**
 * A key with its metadata, and with its value unless the request wanted only keys. JSON omits the
 * undefined fields. Spreading the parts would take several times as long.
 */
export function serializeItem(item: Item) {
  const key = readable(item.key);
  const value = item.value === null ? undefined : readable(item.value);
  return {
    key: key.text,
    key_encoding: key.encoding === "utf8" ? undefined : key.encoding,
    value: value?.text,
    encoding: value?.encoding,
    version: item.version,
    create_revision: item.createRevision,
    mod_revision: item.modRevision,
  };
}

/** Like `serializeItem`, with the lease that this version was written with. It may have ended. */
export function serializeItemWithLease(item: Item) {
  const json = serializeItem(item);
  return item.lease === undefined ? json : { ...json, lease: serializeLeaseId(item.lease) };
}

/** Like `serializeItem`, with the fields of `serializeExpiry`. */
export function serializeItemWithExpiry(item: WithExpiry<Item>) {
  return Object.assign(serializeItem(item), serializeExpiry(item));
}

/** The approximate JSON size of an item, excluding its key and value. */
const METADATA_BYTES = 128;

/** Estimates the JSON size of the items. */
export function estimateJsonBytes(
  items: readonly (Pick<KeyValue, "key" | "value"> | null)[],
): number {
  return items.reduce((sum, item) => {
    return item === null ? sum : sum + METADATA_BYTES + item.key.length + item.value.length;
  }, 0);
}

/** Serializes the lease and remaining TTL of a key that expires. */
export function serializeExpiry({ expiry, hasLeaseEnded }: WithExpiry<object>) {
  const ended = hasLeaseEnded && { lease_ended: true };
  if (expiry === undefined) return { ...ended };
  const { lease, ttlMs } = expiry;
  return {
    ...ended,
    ...(lease !== null && { lease: serializeLeaseId(lease) }),
    ttl_ms: Math.ceil(ttlMs),
  };
}

/** Ids from 2^53 on become strings, because JSON parsers round such numbers. */
export function serializeLeaseId(id: LeaseId): number | string {
  return typeof id === "number" ? id : String(id);
}

export function serializeMetadata({ version, createRevision, modRevision }: Metadata) {
  return { version, create_revision: createRevision, mod_revision: modRevision };
}

/** A key as text, or as base64 with `key_encoding`. */
export function serializeKey(key: Key): { key: string; key_encoding?: "base64" } {
  const { text, encoding } = readable(key);
  return encoding === "utf8" ? { key: text } : { key: text, key_encoding: encoding };
}

/** Serializes keys as text, or all of them as base64 if any is not valid UTF-8. */
export function serializeKeys(keys: readonly string[]) {
  const all = keys.map((key) => Buffer.from(key, "latin1"));
  const encoding = all.every((each) => isUtf8(each)) ? "utf8" : "base64";
  return {
    texts: all.map((each) => each.toString(encoding)),
    encoding: encoding === "base64" ? { key_encoding: encoding } : {},
  };
}

/** Printable ASCII, as in most keys and values. */
const PLAIN = /^[ -~]*$/;

/** Bytes as text if they are UTF-8, otherwise as base64. */
function readable(stored: StoredValue | string): { text: string; encoding: "utf8" | "base64" } {
  if (typeof stored === "string" && PLAIN.test(stored)) return { text: stored, encoding: "utf8" };
  const bytes =
    typeof stored === "string" ? Buffer.from(stored, "latin1") : bufferOf(storedValueBytes(stored));
  const encoding = isUtf8(bytes) ? "utf8" : "base64";
  return { text: bytes.toString(encoding), encoding };
}
