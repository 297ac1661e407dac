/** Reads the JSON lines that `quorate export` writes: one object with a key and value per line. */
import { Buffer } from "node:buffer";
import { parseDuration, type TimeUnit, UNIT_MS } from "../../lib/parse.ts";
import type { DumpEntry, DumpKey } from "./dump-entry.ts";
import { readJsonValues } from "./json-values.ts";

type Fields = Readonly<Record<string, unknown>>;

const FIELDS = new Set([
  ..."key key_encoding value encoding ttl ttl_ms".split(" "),
  // `quorate list`, `quorate watch` and the HTTP API also print these. They cannot be set.
  ..."version revision mod_revision create_revision lease event prev".split(" "),
]);

const EXPECTED = 'each entry must look like {"key": "a", "value": "1"}';

/** Yields the entries of a sequence of JSON objects, or of one array of them. */
export async function* readJsonLines(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<DumpEntry> {
  for await (const found of readJsonValues(bytes, source)) {
    yield withLocation(found.place, "problem" in found ? found.problem : parseEntry(found.value));
  }
}

function withLocation(place: string, found: DumpKey | string): DumpEntry {
  if (typeof found === "string") return { skipped: `${place}: ${found}` };
  return found.warning === undefined ? found : { ...found, warning: `${place}: ${found.warning}` };
}

/** Returns the key of an entry, or an error message if the entry is invalid. */
function parseEntry(entry: unknown): DumpKey | string {
  if (typeof entry !== "object" || entry === null || Array.isArray(entry)) {
    return `this is not a JSON object: ${EXPECTED}`;
  }
  const json = entry as Fields;
  const unknown = Object.keys(json).find((name) => !FIELDS.has(name));
  if (unknown !== undefined) return unknownFieldMessage(json, unknown);
  const key = decodeField(json["key"], json["key_encoding"]);
  const value = decodeField(json["value"], json["encoding"]);
  if (key === null || key.length === 0) return decodeErrorMessage(json, "key", "key_encoding");
  if (value === null) return decodeErrorMessage(json, "value", "encoding");
  const ttlMs = ttlOf(json);
  if (typeof ttlMs === "string") return ttlMs;
  if (ttlMs !== null) return { key, value, ttlMs };
  const warning = 'the key is imported without its "lease", and does not expire';
  return { key, value, ...(Boolean(json["lease"]) && { warning }) };
}

/** Returns the TTL in milliseconds, null if there is none, or an error message. */
function ttlOf({ ttl = null, ttl_ms: ttlMs = null }: Fields): number | string | null {
  if (ttl !== null && ttlMs !== null) return 'specify either "ttl" or "ttl_ms"';
  if (ttlMs !== null) return parseTtl(ttlMs, "ms") ?? '"ttl_ms" must be a number of milliseconds';
  return ttl === null ? null : (parseTtl(ttl, "s") ?? '"ttl" must be a number of seconds');
}

function parseTtl(time: unknown, unit: TimeUnit): number | null {
  if (typeof time === "string") return parseDuration(time, unit) || null;
  return typeof time === "number" && time > 0 ? time * UNIT_MS[unit] : null;
}

/** Names the right command if the entry comes from another tool. */
function unknownFieldMessage(json: Fields, field: string): string {
  if ("header" in json) {
    return "this is the output of etcdctl: use quorate import etcd --from <url>";
  }
  const problem = `the field "${field}" is unknown`;
  if ("flags" in json || ("Key" in json && "Flags" in json)) {
    return `${problem}: for the output of consul kv export, use quorate import consul`;
  }
  if ("key" in json || "value" in json) return problem;
  return `${EXPECTED}; convert a map of keys with jq 'to_entries | map(.value |= tostring)'`;
}

/** Returns the error message for a field that cannot be decoded. */
function decodeErrorMessage(json: Fields, field: string, encodingField: string): string {
  const { [field]: text, [encodingField]: encoding = "utf8" } = json;
  if (text !== undefined && text !== null && typeof text !== "string") {
    const inner = typeof text === "object" ? ", and escape those inside it" : "";
    return `"${field}" must be a string: put quotes around it${inner}`;
  }
  if (typeof text !== "string" || text === "") {
    return `"${field}" must be a string, or base64 with ${encodingField}`;
  }
  if (encoding === "utf8") return `"${field}" has an unpaired surrogate, which UTF-8 cannot store`;
  if (encoding === "base64") return `"${field}" is not valid base64`;
  return `"${encodingField}" must be utf8 or base64`;
}

/** Decodes a string field. Returns null if it is not a string, or is invalid in the encoding. */
export function decodeField(text: unknown, encoding: unknown = "utf8"): Uint8Array | null {
  if (typeof text !== "string" || (encoding !== "utf8" && encoding !== "base64")) return null;
  const bytes = Buffer.from(text, encoding);
  return bytes.toString(encoding) === text ? bytes : null;
}
