/**
 * Scans the bytes of JSON requests without parsing or validating them: to refuse a text that would
 * take too long to parse, to find the fields of a text, and to split a stream into objects.
 */
import { InputBuffer } from "./input-buffer.ts";

/** The limit on properties and array items: several times what a batch of keys needs. */
const JSON_PARTS_MAX = 10_000;
/** The limit on bytes outside strings and whitespace, which are the slowest to parse. */
export const JSON_NON_STRING_BYTES_MAX = 256 * 1024;
/** The nesting limit: several times what any request needs. */
const JSON_DEPTH_MAX = 16;
export const DEFAULT_JSON_LIMITS: JsonShape = {
  parts: JSON_PARTS_MAX,
  depth: JSON_DEPTH_MAX,
  outside: JSON_NON_STRING_BYTES_MAX,
};

export interface JsonScan {
  /** The limit that the text exceeds, or null. Parsing a huge structure blocks for seconds. */
  readonly excess: string | null;
  /** The number of fields in all objects, if the text is valid and within the limits. */
  readonly fields: number;
  /** See `JsonShape`. */
  readonly outside: number;
}

export function scanJson(text: Uint8Array, limits: JsonShape = DEFAULT_JSON_LIMITS): JsonScan {
  const shape = measureShape(text, limits.outside);
  return { excess: excessOf(shape, limits), fields: shape.colons, outside: shape.outside };
}

function excessOf({ parts, depth, outside }: JsonShape, limits: JsonShape): string | null {
  if (outside > limits.outside) return `more than ${limits.outside} bytes are outside of strings`;
  if (depth > limits.depth) return `it is nested more than ${limits.depth} deep`;
  return parts > limits.parts ? `it has more than ${limits.parts} parts` : null;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const COLON = 0x3a;
const BOM = [0xef, 0xbb, 0xbf];

/** The structure of a JSON text, without its strings. */
export interface JsonShape {
  /** The number of colons and commas, which approximates the number of properties and items. */
  readonly parts: number;
  /** The greatest depth of nested arrays and objects. */
  readonly depth: number;
  /** The number of bytes outside of strings, without whitespace, and one for each string. */
  readonly outside: number;
}

/**
 * Measures any UTF-8 text, valid JSON or not. It scans bytes, which is several times faster than
 * scanning characters, and stops after `outsideMax` bytes outside strings.
 */
function measureShape(
  text: Uint8Array,
  outsideMax: number,
): JsonShape & { readonly colons: number } {
  let colons = 0;
  let commas = 0;
  let depth = 0;
  let deepest = 0;
  let outside = 0;
  for (let at = 0; at < text.length && outside <= outsideMax; at++) {
    const byte = text[at] ?? 0;
    if (byte <= SPACE) continue;
    outside += 1;
    switch (byte) {
      case QUOTE:
        at = endOfString(text, at + 1);
        break;
      case COLON:
        colons += 1;
        break;
      case 0x2c: // ,
        commas += 1;
        break;
      case OPEN_BRACE:
      case OPEN_BRACKET:
        depth += 1;
        deepest = Math.max(deepest, depth);
        break;
      case CLOSE_BRACE:
      case CLOSE_BRACKET:
        depth -= 1;
        break;
      default:
    }
  }
  return { parts: colons + commas, colons, depth: deepest, outside };
}

/**
 * Yields the JSON of each field's name in the outermost object, and scans only as far as the caller
 * reads. Throws SyntaxError unless that object's braces enclose the whole text.
 */
export function* outerFieldNames(text: Uint8Array): Generator<Uint8Array, void> {
  let depth = 0;
  let hasBegun = false;
  let stringStart = 0;
  for (let at = 0; at < text.length; at++) {
    const byte = text[at] ?? 0;
    if (byte <= SPACE) continue;
    if (depth === 0 && (hasBegun || byte !== OPEN_BRACE)) throw notAnObject();
    hasBegun = true;
    if (byte === QUOTE) {
      stringStart = at;
      at = endOfString(text, at + 1);
    } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth += 1;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) depth -= 1;
    else if (byte === COLON && depth === 1) yield text.subarray(stringStart, at);
  }
  if (depth > 0) throw notAnObject();
}

/**
 * Whether the fields have more than `max` different names. Parsing such a text takes many times as
 * long as parsing objects of a few shapes.
 */
export function exceedsFieldNames(text: Uint8Array, max: number): boolean {
  const hashes = new Set<number>();
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length && hashes.size <= max; at++) {
    if (text[at] === QUOTE) {
      start = at + 1;
      end = endOfString(text, start);
      at = end;
    } else if (text[at] === COLON) {
      let hash = 0;
      for (; start < end; start++) hash = (Math.imul(hash, 131) + (text[start] ?? 0)) | 0;
      hashes.add(hash);
    }
  }
  return hashes.size > max;
}

/** Finds where JSON objects end, in a text that may be cut anywhere. */
export class ObjectSplitter {
  /** The start of an incomplete object. The caller enforces its limit through `heldBytes`. */
  #held: InputBuffer | null = null;
  #offset = 0;
  #depth = 0;
  /**
   * If a string is open at the end of a chunk, the offset at which to resume in the next one: 1
   * after a backslash, and otherwise 0. Null if no string is open.
   */
  #stringOffset: number | null = null;

  get heldBytes(): number {
    return this.#held?.length ?? 0;
  }

  /** Yields the objects that end in this chunk. Throws when it reaches other text. */
  *push(chunk: Uint8Array): Generator<Uint8Array, void> {
    let start = 0;
    let at = this.#stringOffset === null ? 0 : this.#skipString(chunk, this.#stringOffset) + 1;
    for (; at < chunk.length; at++) {
      const byte = chunk[at] ?? 0;
      if (this.#depth === 0 && byte !== OPEN_BRACE) {
        if (byte > SPACE && byte !== BOM[this.#offset + at]) throw notAnObject();
      } else if (byte === QUOTE) at = this.#skipString(chunk, at + 1);
      else if (byte === OPEN_BRACE && this.#depth++ === 0) start = at;
      else if (byte === CLOSE_BRACE && --this.#depth === 0) {
        yield this.#complete(chunk.subarray(start, at + 1));
      }
    }
    this.#offset += chunk.length;
    if (this.#depth > 0) (this.#held ??= new InputBuffer(Infinity)).append(chunk.subarray(start));
  }

  /** Throws if the last object is incomplete. */
  end(): void {
    if (this.#depth > 0) throw notAnObject();
  }

  #skipString(chunk: Uint8Array, from: number): number {
    const end = endOfString(chunk, from);
    this.#stringOffset = end < chunk.length ? null : end - chunk.length;
    return end;
  }

  #complete(lastPart: Uint8Array): Uint8Array {
    const held = this.#held;
    this.#held = null;
    held?.append(lastPart);
    return held?.bytes ?? lastPart;
  }
}

function notAnObject(): SyntaxError {
  return new SyntaxError("the body is not a JSON object");
}

/**
 * Returns the offset of the quote that closes a string. Without one, returns the length of the
 * text, plus one if the text ends within an escape sequence.
 */
function endOfString(text: Uint8Array, from: number): number {
  const quote = text.indexOf(QUOTE, from);
  if (quote !== -1 && text[quote - 1] !== BACKSLASH) return quote;
  // If many quotes are escaped, this loop is much faster than one search for each.
  let at = from;
  while (at < text.length && text[at] !== QUOTE) at += text[at] === BACKSLASH ? 2 : 1;
  return at;
}
