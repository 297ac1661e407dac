/** Formats the names of users, roles and tokens. */
import { byteStringToText } from "../../lib/buffer.nodejs.ts";

const QUOTED_BYTES_MAX = 200;

/** Quotes and truncates a name or a key for a message, and escapes its control characters. */
export function quotedName(name: string): string {
  const rest = name.length > QUOTED_BYTES_MAX ? "…" : "";
  // JSON leaves these control characters unescaped.
  return JSON.stringify(byteStringToText(name.slice(0, QUOTED_BYTES_MAX)) + rest).replace(
    /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** A prefix of the hash is enough to tell tokens apart. */
const TOKEN_ID_CHARS = 12;

/** The id that identifies a token in listings and in the audit log. */
export function tokenId(hash: string): string {
  return hash.slice(0, TOKEN_ID_CHARS);
}
