/** Formats keys with their values, for JSON and for lists. */
import { isUtf8 } from "node:buffer";
import type { Entry, NamedKey } from "../../client/index.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { decodeUtf8, displayKey, previewValue, rawKey } from "./display.ts";
import type { Data, Fields, ListFormatter } from "./output.ts";
import { formatTimeLeft } from "./units.ts";

/** A key with its exact value, for JSON. */
export function entryToJson(entry: Entry, { keysOnly = false } = {}): Data {
  const json: Fields = {};
  addKey(json, entry);
  if (!keysOnly) addValue(json, entry);
  json["version"] = entry.version;
  json["revision"] = entry.modRevision;
  if (entry.lease !== undefined) json["lease"] = entry.lease;
  if (entry.ttlMs !== undefined) json["ttl_ms"] = entry.ttlMs;
  return json;
}

/** Adds the name of a key, in base64 if it is not UTF-8. */
export function addKey(json: Fields, { key, keyEncoding }: NamedKey): void {
  json["key"] = key;
  if (keyEncoding === "base64") json["key_encoding"] = keyEncoding;
}

/** Adds the value of a key, as `valueToJson` gives it. */
export function addValue(json: Fields, entry: Entry): void {
  if (isUtf8(entry.bytes)) json["value"] = entry.value;
  else Object.assign(json, valueToJson(entry.bytes));
}

/** A value for JSON, in base64 if it is not UTF-8. */
export function valueToJson(bytes: Uint8Array): { value: string; encoding?: "base64" } {
  const text = decodeUtf8(bytes);
  if (text !== null) return { value: text };
  return { value: bufferOf(bytes).toString("base64"), encoding: "base64" };
}

/** Formats entries as list items. `ttl` adds the remaining TTL, which JSON always includes. */
export function entryFormatter({ keysOnly = false, ttl = false }): ListFormatter<Entry> {
  return {
    row: (entry) => {
      const { bytes, version, modRevision: revision, ttlMs } = entry;
      const key = displayKey(entry);
      const row = keysOnly ? { key } : { key, value: previewValue(bytes), version, revision };
      return ttl ? { ...row, ttl: ttlMs === undefined ? null : formatTimeLeft(ttlMs) } : row;
    },
    data: (entry) => entryToJson(entry, { keysOnly }),
    raw: (entry) => {
      const fields = keysOnly ? [rawKey(entry)] : [rawKey(entry), entry.bytes];
      return ttl ? [...fields, entry.ttlMs] : fields;
    },
  };
}
