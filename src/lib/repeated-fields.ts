/**
 * Finds the fields that a JSON object has twice. `JSON.parse` silently keeps only the last one.
 * This scans requests, so it cannot use jsonc-parser, which takes over 30 bytes of memory for each
 * space or escape sequence.
 */

export interface Repetition {
  /** If the text is an array, the index of the element that has the field. */
  readonly entry: number;
  /** The names of the enclosing fields, and then that of the field itself. */
  readonly path: readonly string[];
  /** Whether the text of the value differs from the one before. */
  readonly isChanged: boolean;
}

/** Keeps a deeply nested value from overflowing the stack. */
const LEVELS_MAX = 1_000;
/** Matches after the name of each field, and rarely in a string. It skips most escaped quotes. */
const NAME_END = /"(?<![^\\]\\")\s*:/g;

/** An object or array that the scan is in. */
interface Container {
  /** The source text of each field that has ended. An array has none. */
  readonly fields: Map<string, string>;
  /** The current field, and the offset of its value. */
  field: { readonly name: string; readonly start: number } | null;
}

/** Yields each repetition of a field. `text` must be valid JSON. */
export function* repetitionsIn(text: string): Generator<Repetition, void> {
  const open: Container[] = [];
  let [entry, stringStart] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    const inner = open.at(-1);
    if (char === '"') [stringStart, at] = [at, endOfString(text, at)];
    else if (char === "{" || char === "[") open.push({ fields: new Map(), field: null });
    else if (inner === undefined) continue;
    else if (char === ":") {
      inner.field = { name: JSON.parse(text.slice(stringStart, at)) as string, start: at + 1 };
    } else if (char === "," || char === "}" || char === "]") {
      const isChanged = endField(inner, text, at);
      if (isChanged !== null) {
        yield { entry, path: open.flatMap(({ field }) => field?.name ?? []), isChanged };
      }
      if (char !== ",") open.pop();
      else if (open.length === 1) entry++;
    }
  }
}

/** Yields each field that is repeated with another value. `text` must be valid JSON. */
export function* repeatedFields(
  text: string,
): Generator<{ readonly entry: number; readonly problem: string }, void> {
  for (const { entry, path, isChanged } of repetitionsIn(text)) {
    if (isChanged)
      yield { entry, problem: `it has the field ${JSON.stringify(path.at(-1))} twice` };
  }
}

/** Describes the first field of valid JSON that is repeated with another value, or returns null. */
export function repeatedFieldIn(text: string): string | null {
  const [first] = repeatedFields(text);
  return first?.problem ?? null;
}

/**
 * Counts the fields of all objects in a parsed value. If its text has no more fields than that, it
 * repeats none, and the slower `repetitionsIn` is unnecessary. Only `levels` levels are counted.
 */
export function countFields(value: unknown, levels = LEVELS_MAX): number {
  if (typeof value !== "object" || value === null || levels === 0) return 0;
  const children = Object.values(value);
  let count = Array.isArray(value) ? 0 : children.length;
  for (const child of children) count += countFields(child, levels - 1);
  return count;
}

/** False if valid JSON certainly repeats no field. `value` is the result of parsing `text`. */
export function mayRepeatFields(text: string, value: unknown): boolean {
  let nameEnds = 0;
  for (NAME_END.lastIndex = 0; NAME_END.test(text); ) nameEnds++;
  return nameEnds > countFields(value);
}

/**
 * Records the field whose value ends at `end`. Returns whether it differs from the value that it
 * replaces, or null if it replaces none.
 */
function endField({ fields, field }: Container, text: string, end: number): boolean | null {
  if (field === null) return null;
  const value = text.slice(field.start, end).trim();
  const earlier = fields.get(field.name);
  fields.set(field.name, value);
  return earlier === undefined ? null : earlier !== value;
}

/** Returns the offset of the quote that closes the string which opens at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at;
}
