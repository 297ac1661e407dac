/**
 * Parsers for the values that people type. Flags, variables, the settings file and HTTP parameters
 * all use them. Each returns null for text that it cannot read.
 */
import { distance } from "fastest-levenshtein";

const SIZE = /^(\d{1,16}(?:\.\d{1,9})?) ?(?:([kmgtp])(i?))?b?$/i;

/** A size in bytes, such as `4096`, `2GB` (powers of 1000) or `2Gi` (powers of 1024). */
export function parseSize(text: string): number | null {
  const [, count, prefix, binary] = SIZE.exec(text) ?? [];
  if (count === undefined) return null;
  if (prefix === undefined) return count.includes(".") ? null : Number(count);
  const power = "kmgtp".indexOf(prefix.toLowerCase()) + 1;
  return Math.round(Number(count) * (binary === "" ? 1000 : 1024) ** power);
}

export const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
export type TimeUnit = keyof typeof UNIT_MS;

const NUMBER = /^\d{1,15}(?:\.\d{1,9})?$/;
const TIME_PARTS = /(\d{1,15}(?:\.\d{1,9})?) ?(ms|s|m|h|d) ?/gy;

/**
 * A duration such as `500ms`, `2.5s` or `1h30m`, in milliseconds. A number without a unit is
 * accepted only if `bareUnit` says what it counts.
 */
export function parseDuration(text: string, bareUnit?: TimeUnit): number | null {
  const whole = NUMBER.test(text) ? `${text}${bareUnit ?? ""}` : text;
  let ms = 0;
  let length = 0;
  for (const [part, count, unit] of whole.matchAll(TIME_PARTS)) {
    // Binary fractions are inexact: without rounding, 4.03s would be more than 4030 ms.
    ms += Number((Number(count) * UNIT_MS[unit as TimeUnit]).toPrecision(15));
    length += part.length;
  }
  return length > 0 && length === whole.length ? ms : null;
}

export function parseBoolean(text: string): boolean | null {
  if (/^(true|t|yes|y|on|1)$/i.test(text)) return true;
  return /^(false|f|no|n|off|0)$/i.test(text) ? false : null;
}

/**
 * A comma-separated list of at least one item, each read by `parseItem`. Spaces around items are
 * ignored, and so are empty items, such as after a trailing comma.
 */
export function parseList<T>(text: string, parseItem: (item: string) => T | null): T[] | null {
  const parts = text.split(",").map((part) => part.trim());
  const items = parts.filter((part) => part !== "").map((part) => parseItem(part));
  return items.length > 0 && items.every((item) => item !== null) ? items : null;
}

/** One of `choices`, which are in lower case. The text may be in any case. */
export function parseChoice<T extends string>(text: string, choices: readonly T[]): T | null {
  return choices.find((choice) => choice === text.toLowerCase()) ?? null;
}

/** The known name that takes the fewest edits to reach from a misspelled one. */
export function nearestName(name: string, known: Iterable<string>): string {
  const ranked = [...known].map((each) => ({ each, edits: editDistance(name, each) }));
  return ranked.toSorted((a, b) => a.edits - b.edits)[0]?.each ?? "";
}

/** Whether `word` may be a misspelling of `name`, rather than another word with similar letters. */
export function isTypoOf(word: string, name: string): boolean {
  const letters = (text: string) => text.split("").sort().join("");
  if (letters(word) === letters(name) || name.startsWith(word)) return true;
  return editDistance(word, name) <= Math.max(1, word.length / 4);
}

/** Whether one edit, or one swap of neighboring letters, turns `word` into `name`. Ignores case. */
export function isOneSlipFrom(word: string, name: string): boolean {
  if (editDistance(word, name) <= 1) return true;
  const [a, b] = [word.toLowerCase(), name.toLowerCase()];
  const at = a.split("").findIndex((letter, index) => letter !== b[index]);
  return a.slice(0, at) + a.charAt(at + 1) + a.charAt(at) + a.slice(at + 2) === b;
}

/** The Levenshtein distance, ignoring case. */
function editDistance(from: string, to: string): number {
  return distance(from.toLowerCase(), to.toLowerCase());
}
