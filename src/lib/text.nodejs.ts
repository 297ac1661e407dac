/**
 * Decodes user-supplied text. It is UTF-8, unless a byte order mark or a declared charset says that
 * it is UTF-16. `source` names the text in errors.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { TextDecoder } from "node:util";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { bufferOf } from "./buffer.nodejs.ts";
import { InputError } from "./input-error.ts";
import { readFileBytes } from "./read-input.nodejs.ts";
import { lineAt } from "./text.ts";

const BOM_BYTES_MAX = 3;

/** Throws InputError for UTF-16 that is not marked as such, which would pass as valid UTF-8. */
function encodingOf(bytes: Uint8Array, source: string, charset = "utf-8"): string {
  const encoding = getBOMEncoding(bytes) ?? charset;
  if (encoding !== "utf-8" || (bytes[0] !== 0 && bytes[1] !== 0)) return encoding;
  const problem = "is not text, or is UTF-16 without a byte order mark";
  throw new InputError(`${source} ${problem}: save it as UTF-8`);
}

/** The text, with U+FFFD in place of invalid bytes. Throws InputError. */
export function decodeLeniently(bytes: Uint8Array, source: string): string {
  return new TextDecoder(encodingOf(bytes, source)).decode(bytes);
}

/** The text, with its own line endings. Throws InputError. */
function decode(bytes: Uint8Array, source: string, charset?: string): string {
  const encoding = encodingOf(bytes, source, charset);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const line = firstInvalidLine(bytes, encoding);
    throw new InputError(`${source} is not ${encoding.toUpperCase()} (line ${line})`);
  }
}

function firstInvalidLine(bytes: Uint8Array, encoding: string): number {
  const text = new TextDecoder(encoding).decode(bytes);
  // A chunk of a stream may begin within a character.
  return lineAt(text, text.search(/(?<=[^\ufffd])\ufffd/));
}

/** The text, with LF as its line ending. Throws InputError. */
export function decodeText(bytes: Uint8Array, source: string): string {
  return decode(bytes, source).replace(/\r\n?/g, "\n");
}

/** The text as valid UTF-8 without a byte order mark. Throws InputError. */
export function toUtf8(bytes: Uint8Array, source: string, charset?: string): Buffer {
  // Most requests need no conversion, and a copy would exceed the memory that they reserve.
  const isPlain = encodingOf(bytes, source, charset) === "utf-8" && getBOMEncoding(bytes) === null;
  return isPlain && isUtf8(bytes) ? bufferOf(bytes) : Buffer.from(decode(bytes, source, charset));
}

/** Throws InputError. */
export function readTextFile(path: string, source = path): string {
  return decodeText(readFileBytes(path, source), source);
}

/** Decodes a stream of any length. Throws InputError. */
export async function* decodeStream(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<string, void> {
  let decoder: TextDecoder | undefined;
  let linesBefore = 0;
  const decodeChunk = (chunk: Uint8Array, stream: boolean): string => {
    decoder ??= new TextDecoder(encodingOf(chunk, source), { fatal: true });
    try {
      const text = decoder.decode(chunk, { stream });
      linesBefore += lineAt(text, text.length) - 1;
      return text;
    } catch {
      const line = linesBefore + firstInvalidLine(chunk, decoder.encoding);
      const problem = `is not ${decoder.encoding.toUpperCase()}${stream ? "" : ", or is cut off"}`;
      throw new InputError(`${source} ${problem} (line ${line})`);
    }
  };
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (decoder !== undefined) yield decodeChunk(chunk, true);
    else start = Buffer.concat([start, chunk]);
    if (decoder === undefined && start.length >= BOM_BYTES_MAX) yield decodeChunk(start, true);
  }
  yield decodeChunk(decoder === undefined ? start : new Uint8Array(), false);
}

/** Strips the BOM and line ending from an environment variable that was read from a file. */
export function trimEnvValue(value: string): string {
  return value.replace(/^\ufeff|[\r\n]+$/g, "");
}
