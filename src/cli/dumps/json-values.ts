/** Splits a file into JSON values, and tells an invalid entry from a file that is cut off. */
import { InputError } from "../../lib/input-error.ts";
import { jsonProblem } from "../../lib/json-problem.ts";
import { parseJson } from "../../lib/json.nodejs.ts";
import { decodeLines } from "../../lib/text.nodejs.ts";
import { repeatedFieldIn, repeatedFields } from "../../lib/repeated-fields.ts";

/** A value, or the reason why it is invalid. `place` is where it begins, such as `line 3`. */
export type JsonValue = { readonly place: string } & (
  | { readonly value: unknown }
  | { readonly problem: string }
);

/** The state of a scan after some JSON text. */
interface Nesting {
  /** The number of open objects and arrays. */
  readonly depth: number;
  readonly isInString: boolean;
}

/** An object or array that has not ended yet. */
interface OpenValue {
  readonly line: number;
  readonly lines: string[];
  depth: number;
}

const ASCII_MAX = 0x7f;
const ARRAY_START = /\[\s*(\{|\/[/*]|#|$)/;

/**
 * Yields a sequence of values, each of which may span lines, or the elements of one array. Throws
 * InputError if the file is damaged.
 */
export async function* readJsonValues(
  bytes: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<JsonValue> {
  let lastByte = 0;
  async function* tracked(): AsyncGenerator<Uint8Array> {
    for await (const chunk of bytes) {
      lastByte = chunk.at(-1) ?? lastByte;
      yield chunk;
    }
  }
  const sequence = new ValueSequence(source);
  let [number, array] = [0, ""];
  let isArray: boolean | undefined;
  for await (const line of decodeLines(tracked(), source)) {
    number++;
    if (line?.trim() !== "") isArray ??= line?.trimStart().startsWith("[") === true;
    if (isArray === false) yield* sequence.add(line, number);
    else if (line === null) throw new InputError(`${source} is not UTF-8 (line ${number})`);
    else array += `${line}\n`;
  }
  if (isArray === false) sequence.end({ endsInCharacter: lastByte > ASCII_MAX, line: number });
  if (isArray !== true) return;
  const values = parseWholeJson(array, source) as readonly unknown[];
  const lines = entryLineNumbers(array);
  const problems = new Map<number, string>();
  for (const { entry, problem } of repeatedFields(array)) problems.set(entry, problem);
  for (const [at, value] of values.entries()) {
    const [place, problem] = [`entry ${at + 1} (line ${lines[at]})`, problems.get(at)];
    yield problem === undefined ? { place, value } : { place, problem };
  }
}

class ValueSequence {
  readonly #source: string;
  #open: OpenValue | null = null;
  #isLastLineText = true;

  constructor(source: string) {
    this.#source = source;
  }

  /** Yields the values that end on this line. Null is a line that is not UTF-8. */
  *add(text: string | null, line: number): Generator<JsonValue> {
    this.#isLastLineText = text !== null;
    if (text === null) {
      if (this.#open !== null) {
        throw new InputError(`${this.#source} is not UTF-8, or is cut off (line ${line})`);
      }
      return yield { place: `line ${line}`, problem: "this is not UTF-8" };
    }
    if (text.includes("\0")) {
      throw new InputError(`${this.#source} is damaged, or not text: line ${line} has zero bytes`);
    }
    if (text.trim() === "") return;
    const startsObject = text.trimStart().startsWith("{");
    if (startsObject) yield* this.#dropUnfinished();
    if (this.#open === null) {
      const found = valueOf(text, line);
      // As a sequence, an array would lose every entry that a comma follows.
      if (!startsObject && ARRAY_START.test(text) && nestingAfter(text, 0).depth > 0) {
        const advice = "remove the text around it, such as comments or a Markdown fence";
        throw new InputError(`${this.#source} has an array at line ${line}: ${advice}`);
      }
      if ("value" in found || !startsObject) return yield found;
      this.#open = { line, lines: [], depth: 0 };
    }
    const open = this.#open;
    const { depth, isInString } = nestingAfter(text, open.depth);
    if (isInString) throw cutOff(this.#source, line);
    open.lines.push(text);
    open.depth = depth;
    if (depth > 0) return;
    this.#open = null;
    yield valueOf(open.lines.join("\n"), open.line);
  }

  /** Throws InputError if the last value is incomplete. */
  end({
    endsInCharacter,
    line,
  }: {
    readonly endsInCharacter: boolean;
    readonly line: number;
  }): void {
    if (this.#open !== null) throw cutOff(this.#source, this.#open.line);
    if (endsInCharacter && !this.#isLastLineText) throw cutOff(this.#source, line);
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
  const place = `line ${line}`;
  try {
    const value: unknown = JSON.parse(text);
    const problem = repeatedFieldIn(text);
    return problem === null ? { place, value } : { place, problem };
  } catch (error) {
    return { place, problem: `this is not valid JSON: ${jsonProblem(text, error).why}` };
  }
}

/** Like `parseJson`, but says if the text is cut off. */
export function parseWholeJson(text: string, source: string): unknown {
  try {
    return parseJson(text, source);
  } catch (error) {
    const { depth, isInString } = nestingAfter(text, 0);
    if (!(error instanceof InputError) || (depth <= 0 && !isInString)) throw error;
    const reason = "it is cut off, or lacks a closing quote or bracket";
    throw new InputError(`${error.message}; ${reason}`, { cause: error });
  }
}

function cutOff(source: string, line: number): InputError {
  const reason = `the entry at line ${line} lacks a closing quote or brace`;
  return new InputError(`${source} is cut off or damaged, so nothing is imported: ${reason}`);
}

function nestingAfter(text: string, depthBefore: number): Nesting {
  let [depth, isInString] = [depthBefore, false];
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    if (char === '"') isInString = !isInString;
    else if (isInString) at += char === "\\" ? 1 : 0;
    else if (char === "[" || char === "{") depth++;
    else if (char === "]" || char === "}") depth--;
  }
  return { depth, isInString };
}

/** The line on which each entry of a valid JSON array begins. */
export function entryLineNumbers(array: string): number[] {
  const lines: number[] = [];
  let [line, depth, isEntryNext] = [1, 0, false];
  for (let at = 0; at < array.length; at++) {
    const char = array.charAt(at);
    if (char === "\n") line++;
    if (char <= " ") continue;
    if (isEntryNext) lines.push(line);
    if (char === "[" || char === "{") depth++;
    else if (char === "]" || char === "}") depth--;
    else if (char === '"') while (array[++at] !== '"') if (array[at] === "\\") at++;
    isEntryNext = depth === 1 && (char === "[" || char === ",");
  }
  return lines;
}
