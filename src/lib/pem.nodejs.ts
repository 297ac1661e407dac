/** Reads PEM files: certificates, keys and revocation lists. */
import { InputError } from "./input-error.ts";
import { readFileBytes } from "./read-input.nodejs.ts";
import { decodeLeniently } from "./text.nodejs.ts";
import { lineAt } from "./text.ts";

/** The `openssl` command that converts each kind of file. */
const CONVERTERS = { certificate: "x509", key: "pkey", "revocation list": "crl" } as const;
export type PemKind = keyof typeof CONVERTERS;

/**
 * Returns the file in the form that OpenSSL reads completely. OpenSSL silently skips a block that
 * does not start at the beginning of a line, and stops at one without an end. Throws InputError.
 */
export function readPemFile(path: string, kind: PemKind): string {
  return decodePem(readFileBytes(path), path, kind);
}

/** Like `readPemFile`, for the bytes of a file that was already read. */
export function decodePem(bytes: Uint8Array, path: string, kind: PemKind): string {
  // Comments between the blocks may be in any encoding.
  const text = decodeLeniently(bytes, path)
    .replace(/\r\n?/g, "\n")
    .replace(/^[ \t\ufeff]+|[ \t]+$/gm, "")
    // `cat` joins the last line of a file without a final line feed to the first line of the next.
    .replace(/^(-----END [A-Z\d ]+-----)[ \t\ufeff]*(?=.)/gm, "$1\n");
  if (!text.includes("-----BEGIN ")) {
    const convert = `openssl ${CONVERTERS[kind]} -inform DER -in ${path} -out ${path}.pem`;
    throw new InputError(`${path} is not PEM. If it is a ${kind} in DER, convert it: ${convert}`);
  }
  if (kind === "key" && /^(-----BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED)/m.test(text)) {
    const decrypt = `openssl pkey -in ${path} -out ${path}.plain`;
    throw new InputError(`the key ${path} has a passphrase. Remove it: ${decrypt}`);
  }
  for (const { 1: label, index } of text.matchAll(/^-----BEGIN ([A-Z\d ]+)-----/gm)) {
    const next = text.indexOf("-----BEGIN ", index + 1);
    if (text.slice(index, next === -1 ? undefined : next).includes(`-----END ${label}-----`)) {
      continue;
    }
    throw new InputError(
      `${path} is truncated: the block at line ${lineAt(text, index)} has no end`,
    );
  }
  return text;
}
