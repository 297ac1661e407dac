/** Reads what `quorate export` writes: a key with its value on each line, as JSON. */
import { Buffer } from "node:buffer";
import type { Found } from "./found.ts";

export async function* keysOfLines(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Found> {
  let number = 0;
  for await (const line of linesOf(bytes)) {
    number++;
    if (line.trim() === "") continue;
    const found = keyOf(line);
    yield typeof found === "string" ? { leftOut: `line ${number}: ${found}` } : found;
  }
}

/** Not node:readline, which also ends a line at U+2028 and U+2029: JSON has these as they are. */
async function* linesOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let line = "";
  for await (const piece of bytes) {
    const [end = "", ...next] = decoder.decode(piece, { stream: true }).split("\n");
    line += end;
    for (const begin of next) {
      yield line;
      line = begin;
    }
  }
  yield line;
}

/** The key, or what is wrong with the line. */
function keyOf(line: string): Exclude<Found, { readonly leftOut: string }> | string {
  const json = objectIn(line);
  if (json === null) return "this is no JSON object";
  const key = bytesIn(json["key"], json["key_encoding"]);
  const value = bytesIn(json["value"], json["encoding"]);
  const ttlMs = json["ttl_ms"];
  if (key === null || key.length === 0) return '"key" must be a text, or base64 with key_encoding';
  if (value === null) return '"value" must be a text, or base64 with encoding';
  if (ttlMs === undefined) return { key, value };
  return typeof ttlMs === "number" && ttlMs > 0
    ? { key, value, ttlMs }
    : '"ttl_ms" must be a number of milliseconds';
}

function objectIn(line: string): Readonly<Record<string, unknown>> | null {
  try {
    const json: unknown = JSON.parse(line);
    return typeof json === "object" && json !== null ? (json as Record<string, unknown>) : null;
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
