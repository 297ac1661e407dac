/** Turns keys and values, which need not be UTF-8, into text that is safe to print. */
import { Buffer, isUtf8 } from "node:buffer";
import type { NamedKey } from "../../client/index.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { oneLine } from "../../lib/text.ts";

/** Longer values are truncated in tables. */
const VALUE_CHARS_MAX = 60;
/** This many bytes of any value give more than `VALUE_CHARS_MAX` whole characters. */
const PREVIEW_BYTES = 4 * VALUE_CHARS_MAX;

export function escapeBackslashes(text: string): string {
  return text.replaceAll("\\", "\\\\");
}

/** Writes bytes as one line of text, from which they can be recovered. */
export function escapeBytes(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes);
  if (text !== null) return oneLine(escapeBackslashes(text));
  return oneLine(escapeNonAscii(escapeBackslashes(bufferOf(bytes).toString("latin1"))));
}

export function keyBytes({ key, keyEncoding }: NamedKey): Uint8Array {
  return Buffer.from(key, keyEncoding);
}

/** A key for the raw format. Text needs no conversion. */
export function rawKey(named: NamedKey): string | Uint8Array {
  return named.keyEncoding === "base64" ? keyBytes(named) : named.key;
}

/** A key for a table, in which base64 would look like another key. */
export function displayKey({ key, keyEncoding }: NamedKey): string {
  return keyEncoding === "base64" ? displayValue(Buffer.from(key, keyEncoding)) : key;
}

/** Escapes control characters like `oneLine`, but keeps line feeds and tabs. */
export function escapeForTerminal(text: string): string {
  return text.replace(/[^\n\t]+/g, oneLine);
}

/** The text of a value. If it is not UTF-8, each byte outside ASCII is written as `\xff`. */
export function displayValue(bytes: Uint8Array): string {
  return decodeUtf8(bytes) ?? escapeNonAscii(bufferOf(bytes).toString("latin1"));
}

/** The truncated `displayValue`. It converts only the start of a long value. */
export function previewValue(bytes: Uint8Array): string {
  const encoding = isUtf8(bytes) ? "utf8" : "latin1";
  const start = bufferOf(bytes).toString(encoding, 0, PREVIEW_BYTES);
  return truncate(encoding === "utf8" ? start : escapeNonAscii(start));
}

function escapeNonAscii(byteString: string): string {
  return byteString.replace(/[\x80-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`);
}

/** Decodes UTF-8. Returns null if the bytes are invalid. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  return isUtf8(bytes) ? bufferOf(bytes).toString() : null;
}

export function truncate(value: string): string {
  return value.length <= VALUE_CHARS_MAX ? value : `${value.slice(0, VALUE_CHARS_MAX)}…`;
}
