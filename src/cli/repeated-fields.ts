/** Finds the fields that a JSON object has twice. `JSON.parse` silently keeps only the last one. */

export interface RepeatedField {
  /** If the text is an array, the index of the element that has the field. */
  readonly entry: number;
  readonly problem: string;
}

/** An object or array that the scan is in. */
interface Container {
  /** The source text of each field that has ended. An array has none. */
  readonly fields: Map<string, string>;
  /** The current field, and the offset of its value. */
  field: { readonly name: string; readonly start: number } | null;
}

/** Yields each field that is repeated with another value. `text` must be valid JSON. */
export function* repeatedFields(text: string): Generator<RepeatedField, void> {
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
      const problem = endField(inner, text, at);
      if (problem !== null) yield { entry, problem };
      if (char !== ",") open.pop();
      else if (open.length === 1) entry++;
    }
  }
}

/** Describes the first repeated field of valid JSON, or returns null. */
export function repeatedFieldIn(text: string): string | null {
  const [first] = repeatedFields(text);
  return first?.problem ?? null;
}

/** Records the field whose value ends at `end`. Returns a message if it replaces another value. */
function endField({ fields, field }: Container, text: string, end: number): string | null {
  if (field === null) return null;
  const value = text.slice(field.start, end).trim();
  const earlier = fields.get(field.name) ?? value;
  fields.set(field.name, value);
  return earlier === value ? null : `it has the field ${JSON.stringify(field.name)} twice`;
}

/** Returns the offset of the quote that closes the string which opens at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at;
}
