/** Formats the prefixes that a node reports, which need not be UTF-8. */
import type { NamedPrefix } from "../../client/index.ts";
import { displayValue } from "./display.ts";

/** The text of a prefix, with escapes if it is not UTF-8. */
export function displayPrefix({ prefix, keyEncoding }: NamedPrefix): string {
  return keyEncoding === undefined ? prefix : displayValue(Buffer.from(prefix, keyEncoding));
}

export function prefixBytes({ prefix, keyEncoding }: NamedPrefix): Uint8Array {
  return Buffer.from(prefix, keyEncoding);
}

/** A prefix for JSON, in base64 if it is not UTF-8. */
export function prefixToJson({ prefix, keyEncoding }: NamedPrefix) {
  return { prefix, ...(keyEncoding !== undefined && { key_encoding: keyEncoding }) };
}
