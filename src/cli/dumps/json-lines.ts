/** Reads the JSON lines that `quorate export` writes, and the output of `etcdctl get -w json`. */
import { Buffer } from "node:buffer";
import { InputError } from "../../lib/input-error.ts";
import { parseDuration, type TimeUnit, UNIT_MS } from "../../lib/parse.ts";
import type { DumpEntries, DumpEntry, DumpKey } from "./dump-entry.ts";
import { etcdEntriesOf, type Fields, isEtcdEntry, isObject } from "./etcdctl-json.ts";
import { type JsonValue, readJsonValues } from "./json-values.ts";

const FIELDS = new Set([
  ..."key key_encoding value encoding ttl ttl_ms".split(" "),
  // `quorate list`, `quorate watch` and the HTTP API also print these. They cannot be set.
  ..."version revision mod_revision create_revision lease event prev".split(" "),
]);

const EXPECTED = 'each entry must look like {"key": "a", "value": "1"}';
const PARTIAL_OUTPUT =
  'this output has "more": true, so it lacks keys: run etcdctl without --limit';
/** A file that begins with this many invalid entries is refused without reading the rest. */
const INVALID_AT_START_MAX = 10_000;

/** Yields the entries of a sequence of JSON objects, or of one array of them. */
export async function* readJsonLines(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): DumpEntries {
  /** The problems of the entries so far. Null after the first valid entry. */
  let problems: string[] | null = [];
  for await (const values of readJsonValues(bytes, source)) {
    for (const value of values) refuseDecoded(value);
    if (problems !== null && hasValidEntry(entriesOf(values), problems, source)) problems = null;
    yield entriesOf(values);
  }
}

/**
 * Throws InputError if one of etcd's entries is not base64. Skipping it would not be enough, as
 * other plain texts in the file may happen to be valid base64.
 */
function refuseDecoded(found: JsonValue): void {
  if ("problem" in found || !isObject(found.value)) return;
  const entries = etcdEntriesOf(found.value) ?? (isEtcdEntry(found.value) ? [found.value] : []);
  for (const entry of entries) {
    const field = ["key", "value"].find((name) => isPlainText(entry[name]));
    if (field === undefined) continue;
    throw new InputError(
      `${found.place()}: a "${field}" of etcd is not base64, so nothing is imported: import the ` +
        "unchanged output of etcdctl, or reduce decoded entries with jq '{key, value}'",
    );
  }
}

/** Whether a field is a string that is not base64. */
export function isPlainText(field: unknown): boolean {
  return typeof field === "string" && decodeField(field, "base64") === null;
}

/** Adds the problems before the first valid entry. Throws InputError if there are too many. */
function hasValidEntry(entries: Iterable<DumpEntry>, problems: string[], source: string): boolean {
  for (const entry of entries) {
    if (!("skipped" in entry)) return true;
    if (problems.push(entry.skipped) < INVALID_AT_START_MAX) continue;
    const problem = `the first ${INVALID_AT_START_MAX} entries of ${source} are invalid`;
    throw new InputError(`${problem}, so nothing is imported: ${problems[0]}`);
  }
  return false;
}

function* entriesOf(values: readonly JsonValue[]): Generator<DumpEntry> {
  for (const found of values) {
    if ("problem" in found) {
      yield withLocation(found.place, found.problem);
      continue;
    }
    const kvs = etcdEntriesOf(found.value);
    if (kvs === null) yield withLocation(found.place, parseEntry(found.value));
    else yield* entriesOfKvs(kvs, found.place);
    if (kvs !== null && (found.value as Fields)["more"] === true) {
      yield { omission: `${found.place()}: ${PARTIAL_OUTPUT}` };
    }
  }
}

function* entriesOfKvs(kvs: readonly Fields[], place: () => string): Generator<DumpEntry> {
  for (const [at, entry] of kvs.entries()) {
    yield withLocation(() => `${place()}, entry ${at + 1} of "kvs"`, parseEtcdEntry(entry));
  }
}

function withLocation(place: () => string, found: DumpKey | string): DumpEntry {
  if (typeof found === "string") return { skipped: `${place()}: ${found}` };
  const { warning } = found;
  return warning === undefined ? found : { ...found, warning: `${place()}: ${warning}` };
}

/** Returns the key of an entry, or an error message if the entry is invalid. */
function parseEntry(entry: unknown): DumpKey | string {
  if (!isObject(entry)) return `this is not a JSON object: ${EXPECTED}`;
  return isEtcdEntry(entry) ? parseEtcdEntry(entry) : parseFields(entry);
}

function parseEtcdEntry(entry: Fields): DumpKey | string {
  if (!("value" in entry)) {
    return '"value" is missing: import the whole output of etcdctl get, without --keys-only';
  }
  return parseFields({ key_encoding: "base64", encoding: "base64", ...entry });
}

function parseFields(json: Fields): DumpKey | string {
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
    return "this is not the output of etcdctl get -w json";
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
  if (typeof text !== "string") return null;
  if (encoding === "utf8") return text.isWellFormed() ? Buffer.from(text) : null;
  if (encoding !== "base64") return null;
  const bytes = Buffer.from(text, encoding);
  return bytes.toString(encoding) === text ? bytes : null;
}
