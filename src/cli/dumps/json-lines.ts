/** Reads what `quorate export` writes: a key with its value on each line, as JSON. */
import { Buffer } from "node:buffer";
import { decodeLines, InputError, parseJson } from "../../lib/node-text.ts";
import { parseDuration, type TimeUnit, UNIT_MS } from "../../lib/parse.ts";
import type { Found, FoundKey } from "./found.ts";

type Fields = Readonly<Record<string, unknown>>;

const FIELDS = new Set([
  ..."key key_encoding value encoding ttl ttl_ms".split(" "),
  // `quorate list`, `quorate watch` and the HTTP API also print these. They cannot be set.
  ..."version revision mod_revision create_revision lease event prev".split(" "),
]);

/** Also reads the same objects in one JSON array. */
export async function* keysOfLines(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<Found> {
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
      yield located(`line ${number}`, line === null ? "this is not UTF-8" : keyOf(jsonIn(line)));
    }
  }
  if (isArray !== true) return;
  for (const [at, entry] of (parseJson(array, source) as readonly unknown[]).entries()) {
    yield located(`entry ${at + 1}`, keyOf(entry));
  }
}

function located(place: string, found: FoundKey | string): Found {
  if (typeof found === "string") return { leftOut: `${place}: ${found}` };
  return found.warning === undefined ? found : { ...found, warning: `${place}: ${found.warning}` };
}

/** The key, or what is wrong with the entry. */
function keyOf(entry: unknown): FoundKey | string {
  if (typeof entry !== "object" || entry === null || Array.isArray(entry)) {
    return "this is no JSON object";
  }
  const json = entry as Fields;
  const unknown = Object.keys(json).find((name) => !FIELDS.has(name));
  if (unknown !== undefined) return `the field "${unknown}" is unknown`;
  const key = bytesIn(json["key"], json["key_encoding"]);
  const value = bytesIn(json["value"], json["encoding"]);
  if (key === null || key.length === 0) return '"key" must be a text, or base64 with key_encoding';
  if (value === null) return '"value" must be a text, or base64 with encoding';
  const ttlMs = ttlOf(json);
  if (typeof ttlMs === "string") return ttlMs;
  if (ttlMs !== null) return { key, value, ttlMs };
  const warning = 'the key is imported without its "lease", and does not expire';
  return { key, value, ...(Boolean(json["lease"]) && { warning }) };
}

/** The time to live in milliseconds, null for none, or what is wrong with it. */
function ttlOf({ ttl = null, ttl_ms: ttlMs = null }: Fields): number | string | null {
  if (ttl !== null && ttlMs !== null) return 'give either "ttl" or "ttl_ms"';
  if (ttlMs !== null) return timeIn(ttlMs, "ms") ?? '"ttl_ms" must be a number of milliseconds';
  return ttl === null ? null : (timeIn(ttl, "s") ?? '"ttl" must be a number of seconds');
}

function timeIn(time: unknown, unit: TimeUnit): number | null {
  if (typeof time === "string") return parseDuration(time, unit) || null;
  return typeof time === "number" && time > 0 ? time * UNIT_MS[unit] : null;
}

function jsonIn(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return null;
  }
}

/** Null: the text is none, or not in this encoding. */
export function bytesIn(text: unknown, encoding: unknown = "utf8"): Uint8Array | null {
  if (typeof text !== "string" || (encoding !== "utf8" && encoding !== "base64")) return null;
  const bytes = Buffer.from(text, encoding);
  return bytes.toString(encoding) === text ? bytes : null;
}
