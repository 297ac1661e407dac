/** Reads the JSON lines that `quorate export` writes: one object with a key and value per line. */
import { Buffer } from "node:buffer";
import { decodeLines, InputError, parseJson } from "../../lib/node-text.ts";
import { parseDuration, type TimeUnit, UNIT_MS } from "../../lib/parse.ts";
import type { DumpEntry, DumpKey } from "./dump-entry.ts";

type Fields = Readonly<Record<string, unknown>>;

const FIELDS = new Set([
  ..."key key_encoding value encoding ttl ttl_ms".split(" "),
  // `quorate list`, `quorate watch` and the HTTP API also print these. They cannot be set.
  ..."version revision mod_revision create_revision lease event prev".split(" "),
]);

/** Yields the entries of a JSON lines file. Also accepts the same objects in one JSON array. */
export async function* readJsonLines(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<DumpEntry> {
  let number = 0;
  let isArray: boolean | undefined;
  let array = "";
  for await (const line of decodeLines(bytes, source)) {
    number++;
    const isBlank = line?.trim() === "";
    if (!isBlank) isArray ??= line?.trimStart().startsWith("[") === true;
    if (isArray !== false) {
      if (line === null) throw new InputError(`${source} is not UTF-8 (line ${number})`);
      array += `${line}\n`;
    } else if (!isBlank) {
      yield withLocation(`line ${number}`, line === null ? "this is not UTF-8" : parseLine(line));
    }
  }
  if (isArray !== true) return;
  const entries = parseJson(array, source) as readonly unknown[];
  const lines = entryLineNumbers(array);
  for (const [at, entry] of entries.entries()) {
    yield withLocation(`entry ${at + 1} (line ${lines[at]})`, parseEntry(entry));
  }
}

/** The line on which each entry of a valid JSON array begins. */
export function entryLineNumbers(array: string): number[] {
  const lines: number[] = [];
  let [line, depth, isEntryNext] = [1, 0, false];
  for (let at = 0; at < array.length; at++) {
    const char = array.charAt(at);
    if (char === "\n") line++;
    if (char <= " ") continue;
    if (isEntryNext) lines.push(line);
    if (char === "[" || char === "{") depth++;
    else if (char === "]" || char === "}") depth--;
    else if (char === '"') while (array[++at] !== '"') if (array[at] === "\\") at++;
    isEntryNext = depth === 1 && (char === "[" || char === ",");
  }
  return lines;
}

function withLocation(place: string, found: DumpKey | string): DumpEntry {
  if (typeof found === "string") return { skipped: `${place}: ${found}` };
  return found.warning === undefined ? found : { ...found, warning: `${place}: ${found.warning}` };
}

/** Returns the key of an entry, or an error message if the entry is invalid. */
function parseEntry(entry: unknown): DumpKey | string {
  if (typeof entry !== "object" || entry === null || Array.isArray(entry)) {
    return "this is not a JSON object";
  }
  const json = entry as Fields;
  const unknown = Object.keys(json).find((name) => !FIELDS.has(name));
  if (unknown !== undefined) return `the field "${unknown}" is unknown`;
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

function parseLine(line: string): DumpKey | string {
  let entry: unknown;
  try {
    entry = JSON.parse(line);
  } catch {
    return "this is not valid JSON: write each object on one line";
  }
  return parseEntry(entry);
}

/** Returns the error message for a field that cannot be decoded. */
function decodeErrorMessage(json: Fields, field: string, encodingField: string): string {
  const { [field]: text, [encodingField]: encoding = "utf8" } = json;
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
