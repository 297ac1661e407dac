/**
 * Reads user-supplied text. A byte order mark, CRLF, UTF-16 and a missing final line feed all give
 * the same result as a clean UTF-8 file. Invalid bytes are reported, never replaced.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import { bufferOf } from "./buffer.nodejs.ts";
import { InputError } from "./input-error.ts";
import { lineAt } from "./text.ts";

const LINE_FEED = 0x0a;
const BOM = Buffer.from("\ufeff");

/** Without a byte order mark, UTF-16 is detected by a zero byte in the first character. */
function encodingOf([first, second]: Uint8Array): "UTF-8" | "UTF-16LE" | "UTF-16BE" {
  if (first === undefined || second === undefined) return "UTF-8";
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "UTF-16LE";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return "UTF-16BE";
  return "UTF-8";
}

/** Converts UTF-16 and drops a byte order mark. Other bytes are not checked. Throws InputError. */
export function uncheckedUtf8(bytes: Uint8Array, source: string): Buffer {
  const buffer = bufferOf(bytes);
  const encoding = encodingOf(buffer);
  if (encoding === "UTF-8") return withoutBom(buffer);
  const units = Buffer.from(buffer.subarray(0, buffer.length - (buffer.length % 2)));
  const text = (encoding === "UTF-16BE" ? units.swap16() : units).toString("utf16le");
  if (text.isWellFormed() && units.length === buffer.length) return withoutBom(Buffer.from(text));
  const line = lineAt(text, /\p{Surrogate}/u.exec(text)?.index ?? text.length);
  throw new InputError(`${source} is not UTF-8 or UTF-16 (line ${line})`);
}

function withoutBom(bytes: Buffer): Buffer {
  return bytes[0] === BOM[0] && BOM.equals(bytes.subarray(0, 3)) ? bytes.subarray(3) : bytes;
}

/** The text as valid UTF-8. `source` names it in errors. Throws InputError. */
export function toUtf8(bytes: Uint8Array, source: string): Buffer {
  const utf8 = uncheckedUtf8(bytes, source);
  if (isUtf8(utf8)) return utf8;
  const repaired = Buffer.from(utf8.toString());
  let line = 1;
  for (let at = 0; at < utf8.length && utf8[at] === repaired[at]; at++) {
    if (utf8[at] === LINE_FEED) line++;
  }
  throw new InputError(`${source} is not UTF-8 (line ${line})`);
}

/** The text, with LF as its line ending. Throws InputError. */
export function decodeText(bytes: Uint8Array, source: string): string {
  return toUtf8(bytes, source).toString().replace(/\r\n?/g, "\n");
}

/** Throws InputError. */
export function readFileBytes(path: string, source = path): Buffer {
  try {
    return readFileSync(path);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const advice = code === "EACCES" ? "; make it readable by the user who runs Quorate" : "";
    throw new InputError(`cannot read ${source}: ${message}${advice}`, { cause });
  }
}

/** Throws InputError. */
export function readTextFile(path: string, source = path): string {
  return decodeText(readFileBytes(path, source), source);
}

/** Whether the bytes end with a complete line feed in their encoding. */
export function endsWithLineFeed(bytes: Uint8Array): boolean {
  const encoding = encodingOf(bytes);
  if (encoding === "UTF-8") return bytes.at(-1) === LINE_FEED;
  const [low, high] = encoding === "UTF-16LE" ? [-2, -1] : [-1, -2];
  return bytes.length % 2 === 0 && bytes.at(low) === LINE_FEED && bytes.at(high) === 0;
}

/**
 * Splits a stream of any length into lines, and yields null for a line that is not UTF-8. Unlike
 * node:readline, it does not split at U+2028 and U+2029, which JSON leaves unescaped.
 */
export async function* decodeLines(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<string | null> {
  let parts: Uint8Array[] = [];
  let hasLineFeed = false;
  const takeLine = (): string | null => {
    // Files that were concatenated have a byte order mark each.
    const line = withoutBom(Buffer.concat(parts));
    parts = [];
    return isUtf8(line) ? line.toString().replace(/\r$/, "") : null;
  };
  for await (const chunk of utf8Chunks(chunks, source)) {
    let start = 0;
    for (let end; (end = chunk.indexOf(LINE_FEED, start)) !== -1; start = end + 1) {
      parts.push(chunk.subarray(start, end));
      hasLineFeed = true;
      yield takeLine();
    }
    if (start < chunk.length) parts.push(chunk.subarray(start));
  }
  if (parts.length === 0) return;
  const last = takeLine();
  // A file without any LF may end its lines with CR.
  yield* last === null || hasLineFeed ? [last] : last.split("\r");
}

/** Passes UTF-8 through. UTF-16 is rare, so it is collected and converted at once. */
async function* utf8Chunks(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<Uint8Array> {
  const held: Uint8Array[] = [];
  let length = 0;
  let isPassing = false;
  for await (const chunk of chunks) {
    held.push(chunk);
    const wasUndecided = length < 2;
    length += chunk.length;
    if (wasUndecided && length >= 2) isPassing = encodingOf(Buffer.concat(held, 2)) === "UTF-8";
    if (isPassing) yield* held.splice(0);
  }
  yield uncheckedUtf8(Buffer.concat(held), source);
}

/** Strips the BOM and line ending from an environment variable that was read from a file. */
export function trimEnvValue(value: string): string {
  return value.replace(/^\ufeff|[\r\n]+$/g, "");
}
