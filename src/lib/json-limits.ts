/** Estimates the cost of parsing a JSON text, and refuses what would take too long. */

/** The limit on properties and array items: several times what the largest transaction needs. */
const JSON_PARTS_MAX = 10_000;
/** The limit on bytes outside strings and whitespace, which are the slowest to parse. */
export const JSON_NON_STRING_BYTES_MAX = 256 * 1024;
/** The nesting limit: several times what any request needs. */
const JSON_DEPTH_MAX = 16;
const DEFAULT_LIMITS = {
  parts: JSON_PARTS_MAX,
  depth: JSON_DEPTH_MAX,
  outside: JSON_NON_STRING_BYTES_MAX,
};

/** Returns the limit that `text` exceeds, or null. Parsing a huge structure blocks for seconds. */
export function checkJsonLimits(
  text: Uint8Array,
  limits: JsonShape = DEFAULT_LIMITS,
): string | null {
  const { parts, depth, outside } = measureShape(text, limits.outside);
  if (outside > limits.outside) return `more than ${limits.outside} bytes are outside of strings`;
  if (depth > limits.depth) return `it is nested more than ${limits.depth} deep`;
  return parts > limits.parts ? `it has more than ${limits.parts} parts` : null;
}

export const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const SPACE = 0x20;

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
function measureShape(text: Uint8Array, outsideMax: number): JsonShape {
  let parts = 0;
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
      case 0x3a: // :
      case 0x2c: // ,
        parts += 1;
        break;
      case 0x7b: // {
      case 0x5b: // [
        depth += 1;
        deepest = Math.max(deepest, depth);
        break;
      case 0x7d: // }
      case 0x5d: // ]
        depth -= 1;
        break;
      default:
    }
  }
  return { parts, depth: deepest, outside };
}

/** Returns the offset of the closing quote, or the text's length if the string is unterminated. */
function endOfString(text: Uint8Array, from: number): number {
  const quote = text.indexOf(QUOTE, from);
  if (quote !== -1 && text[quote - 1] !== BACKSLASH) return quote;
  // With many escaped quotes, one loop is much faster than repeated calls to `indexOf`.
  for (let at = from; at < text.length; at++) {
    const byte = text[at];
    if (byte === QUOTE) return at;
    if (byte === BACKSLASH) at += 1;
  }
  return text.length;
}
