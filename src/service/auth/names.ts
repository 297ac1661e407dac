/** Converts user and role names between text and the byte strings that the store uses. */
import { byteString } from "../../lib/bytes.ts";

export function nameToByteString(name: string): string {
  return byteString(Buffer.from(name, "utf8"));
}

export function nameFromByteString(name: string): string {
  return Buffer.from(name, "latin1").toString("utf8");
}

/** A prefix of the hash is enough to tell tokens apart. */
const TOKEN_ID_CHARS = 12;

/** The id that identifies a token in listings and in the audit log. */
export function tokenId(hash: string): string {
  return hash.slice(0, TOKEN_ID_CHARS);
}
