/** Reads an import file that is one JSON array, and follows the brackets of JSON text. */
import { createScanner, type ScanError } from "jsonc-parser";
import { InputError } from "../../lib/input-error.ts";
import { parseJson } from "../../lib/json-problem.ts";
import { checkSize, MIB } from "../../lib/read-input.nodejs.ts";

/** The limit for JSON that is parsed at once. A string of Node.js can be only slightly longer. */
export const JSON_BYTES_MAX = 500 * MIB;

const UNEXPECTED_END_OF_STRING: ScanError = 2;
const DEPTH_CHANGES: Readonly<Record<string, number>> = { "{": 1, "[": 1, "}": -1, "]": -1 };

/** The state of a scan after some JSON text. */
interface Nesting {
  /** The number of open objects and arrays. */
  readonly depth: number;
  readonly hasOpenString: boolean;
}

/** Joins the chunks, with LF as the line ending. Rejects with InputError if they are too large. */
export async function readWholeText(
  chunks: AsyncIterable<string>,
  source: string,
): Promise<string> {
  let text = "";
  for await (const chunk of chunks) {
    checkSize(text.length + chunk.length, source, JSON_BYTES_MAX);
    text += chunk;
  }
  return text.replace(/\r\n?/g, "\n");
}

/** Like `parseJson`, but says if the text is cut off. */
export function parseWholeJson(text: string, source: string): unknown {
  try {
    return parseJson(text, source);
  } catch (error) {
    const { depth, hasOpenString } = nestingAfter(text, 0);
    if (!(error instanceof InputError) || (depth <= 0 && !hasOpenString)) throw error;
    const reason = "it is cut off, or lacks a closing quote or bracket";
    throw new InputError(`${error.message}; ${reason}`, { cause: error });
  }
}

export function nestingAfter(text: string, depthBefore: number): Nesting {
  const scanner = createScanner(text, true);
  let [depth, hasOpenString] = [depthBefore, false];
  for (scanner.scan(); scanner.getTokenOffset() < text.length; scanner.scan()) {
    depth += DEPTH_CHANGES[text.charAt(scanner.getTokenOffset())] ?? 0;
    hasOpenString ||= scanner.getTokenError() === UNEXPECTED_END_OF_STRING;
  }
  return { depth, hasOpenString };
}

/**
 * Returns a function that names an entry of a valid JSON array, such as `entry 2 (line 4)`. The
 * array is scanned only if an entry is named.
 */
export function entryPlaces(array: string): (index: number) => string {
  let lines: readonly number[] | undefined;
  return (index) => `entry ${index + 1} (line ${(lines ??= entryLines(array))[index]})`;
}

function entryLines(array: string): number[] {
  const scanner = createScanner(array, true);
  const lines: number[] = [];
  let [depth, isEntryNext] = [0, false];
  for (scanner.scan(); scanner.getTokenOffset() < array.length; scanner.scan()) {
    const char = array.charAt(scanner.getTokenOffset());
    if (isEntryNext) lines.push(scanner.getTokenStartLine() + 1);
    depth += DEPTH_CHANGES[char] ?? 0;
    isEntryNext = depth === 1 && (char === "[" || char === ",");
  }
  return lines;
}
