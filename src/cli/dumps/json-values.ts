/** Splits a file into JSON values, and tells an invalid entry from a file that is cut off. */
import { InputError } from "../../lib/input-error.ts";
import { jsonProblem } from "../../lib/json-problem.ts";
import { checkSize } from "../../lib/read-input.nodejs.ts";
import { mayRepeatFields, repeatedFieldIn, repeatedFields } from "../../lib/repeated-fields.ts";
import { decodeStream } from "../../lib/text.nodejs.ts";
import { readLines } from "../arguments/lines.ts";
import {
  entryPlaces,
  JSON_BYTES_MAX,
  nestingAfter,
  parseWholeJson,
  readWholeText,
} from "./json-document.ts";

/** A value, or the reason why it is invalid. `place` tells where it begins, such as `line 3`. */
export type JsonValue = { readonly place: () => string } & (
  | { readonly value: unknown }
  | { readonly problem: string }
);

/** An object that has not ended yet. */
interface OpenValue {
  readonly line: number;
  readonly lines: string[];
  length: number;
  depth: number;
}

const ARRAY_START = /\[\s*(\{|\/[/*]|#|$)/;
/** The limit on the lines of one object. Short lines take much more memory than their text. */
const OBJECT_LINES_MAX = 5_000_000;

/**
 * Yields a sequence of values, each of which may span lines, or the elements of one array. They
 * come in groups. Throws InputError if the file is damaged.
 */
export async function* readJsonValues(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<readonly JsonValue[]> {
  const chunks = decodeStream(bytes, source);
  let start = "";
  let isBlank = true;
  while (isBlank) {
    const { done, value } = await chunks.next();
    if (done === true) return;
    checkSize(start.length + value.length, source, JSON_BYTES_MAX);
    start += value;
    isBlank = value.trim() === "";
  }
  async function* text(): AsyncGenerator<string> {
    yield start;
    yield* chunks;
  }
  if (/^\s*\[/.test(start)) yield elementsOf(await readWholeText(text(), source), source);
  else yield* readSequence(text(), source);
}

function elementsOf(array: string, source: string): readonly JsonValue[] {
  const values = parseWholeJson(array, source) as readonly unknown[];
  const placeOf = entryPlaces(array);
  const problems = new Map<number, string>();
  if (mayRepeatFields(array, values)) {
    for (const { entry, problem } of repeatedFields(array)) problems.set(entry, problem);
  }
  return values.map((value, at) => {
    const [place, problem] = [() => placeOf(at), problems.get(at)];
    return problem === undefined ? { place, value } : { place, problem };
  });
}

async function* readSequence(
  chunks: AsyncIterable<string>,
  source: string,
): AsyncGenerator<readonly JsonValue[]> {
  const sequence = new ValueSequence(source);
  let number = 0;
  for await (const lines of readLines(chunks, source, JSON_BYTES_MAX)) {
    const values: JsonValue[] = [];
    // Files that were concatenated have a byte order mark each.
    for (const line of lines) values.push(...sequence.add(line.replace(/^\ufeff/, ""), ++number));
    yield values;
  }
  sequence.end();
}

class ValueSequence {
  readonly #source: string;
  #open: OpenValue | null = null;

  constructor(source: string) {
    this.#source = source;
  }

  /** Yields the values that end on this line. */
  *add(text: string, line: number): Generator<JsonValue> {
    if (text.includes("\0")) {
      throw new InputError(`${this.#source} is damaged, or not text: line ${line} has zero bytes`);
    }
    if (text.trim() === "") return;
    const startsObject = text.trimStart().startsWith("{");
    if (startsObject) yield* this.#dropUnfinished();
    if (this.#open === null) {
      // As a sequence, an array would lose every entry that a comma follows.
      if (!startsObject && ARRAY_START.test(text) && nestingAfter(text, 0).depth > 0) {
        const advice = "remove the text around it, such as comments or a Markdown fence";
        throw new InputError(`${this.#source} has an array at line ${line}: ${advice}`);
      }
      const found = startsObject && !text.includes("}") ? null : valueOf(text, line);
      if (found !== null && ("value" in found || !startsObject)) return yield found;
      this.#open = { line, lines: [], length: 0, depth: 0 };
    }
    const open = this.#open;
    this.#extend(open, text, line);
    if (open.depth > 0) return;
    this.#open = null;
    yield valueOf(open.lines.join("\n"), open.line);
  }

  /** Throws InputError if the last value is incomplete. */
  end(): void {
    if (this.#open !== null) throw cutOff(this.#source, this.#open.line);
  }

  #extend(open: OpenValue, text: string, line: number): void {
    const { depth, hasOpenString } = nestingAfter(text, open.depth);
    if (hasOpenString) throw cutOff(this.#source, line);
    open.lines.push(text);
    open.length += text.length + 1;
    open.depth = depth;
    const name = `the entry at line ${open.line} of ${this.#source}`;
    checkSize(open.length, name, JSON_BYTES_MAX);
    if (open.lines.length <= OBJECT_LINES_MAX) return;
    throw new InputError(`${name} is longer than the limit of ${OBJECT_LINES_MAX} lines`);
  }

  /** Handles an object that begins where the open one needs a field. A stray brace is skipped. */
  *#dropUnfinished(): Generator<JsonValue> {
    const open = this.#open;
    if (open?.depth !== 1 || open.lines.at(-1)?.trimEnd().endsWith(":") === true) return;
    const text = open.lines.join("\n");
    if (text.trim() !== "{") throw cutOff(this.#source, open.line);
    this.#open = null;
    yield valueOf(text, open.line);
  }
}

function valueOf(text: string, line: number): JsonValue {
  const place = () => `line ${line}`;
  try {
    const value: unknown = JSON.parse(text);
    const problem = mayRepeatFields(text, value) ? repeatedFieldIn(text) : null;
    return problem === null ? { place, value } : { place, problem };
  } catch {
    return { place, problem: `this is not valid JSON: ${jsonProblem(text).why}` };
  }
}

function cutOff(source: string, line: number): InputError {
  const reason = `the entry at line ${line} lacks a closing quote or brace`;
  return new InputError(`${source} is cut off or damaged, so nothing is imported: ${reason}`);
}
