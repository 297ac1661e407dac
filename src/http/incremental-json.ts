/**
 * Serializes large values to JSON in pieces, because 1 MiB can expand to 6 MiB, and each MiB takes
 * a few milliseconds. The concatenated pieces equal the result of `JSON.stringify`.
 */
import { PIECE_BYTES, INLINE_WORK_BYTES } from "../net/request/limits.ts";

/** How many characters of a string are encoded at once. */
const PART_CHARS = 16 * 1024;

/** JSON that is serialized incrementally while the response is sent. */
export class LargeJson {
  /** The approximate size of the keys and values, which stay in memory until the response ends. */
  readonly bytes: number;
  readonly #make: () => unknown;
  #made: unknown;

  constructor(bytes: number, make: () => unknown) {
    this.bytes = bytes;
    this.#make = make;
  }

  /** Yields the JSON, followed by `end`. Every call yields the same pieces. */
  *pieces(end = ""): Generator<string, void, undefined> {
    this.#made ??= this.#make();
    let text = "";
    for (const part of partsOf(this.#made)) {
      text += part;
      if (text.length < PIECE_BYTES) continue;
      yield text;
      text = "";
    }
    if (text + end !== "") yield text + end;
  }
}

/** An array whose items are converted one at a time during serialization. */
export class LazyArray<Item> {
  readonly items: readonly Item[];
  readonly serialize: (item: Item) => unknown;

  constructor(items: readonly Item[], serialize: (item: Item) => unknown) {
    this.items = items;
    this.serialize = serialize;
  }

  toJSON(): unknown[] {
    return this.items.map((item) => this.serialize(item));
  }

  *entries(): Generator<[number, unknown], void> {
    for (const item of this.items) yield [0, this.serialize(item)];
  }
}

/** Serializes the result of `make`: immediately if `bytes` is small, otherwise lazily. */
export function serializeJson(bytes: number, make: () => unknown): string | LargeJson {
  return bytes <= INLINE_WORK_BYTES ? JSON.stringify(make()) : new LargeJson(bytes, make);
}

function* partsOf(value: unknown): Generator<string, void, undefined> {
  if (typeof value === "string") {
    yield* stringParts(value);
  } else if (typeof value !== "object" || value === null || isSmall(value)) {
    yield JSON.stringify(value);
  } else if (Array.isArray(value) || value instanceof LazyArray) {
    yield* containerParts("[]", value.entries(), () => "");
  } else {
    const given = Object.entries(value).filter(([, each]) => each !== undefined);
    yield* containerParts("{}", given, (name) => `${JSON.stringify(name)}:`);
  }
}

function* containerParts<Name>(
  brackets: "[]" | "{}",
  entries: Iterable<[Name, unknown]>,
  label: (name: Name) => string,
): Generator<string, void, undefined> {
  yield brackets.charAt(0);
  let before = "";
  for (const [name, value] of entries) {
    yield before + label(name);
    yield* partsOf(value);
    before = ",";
  }
  yield brackets.charAt(1);
}

/** Whether the object has no nested objects and only short strings. */
function isSmall(value: object): boolean {
  let chars = 0;
  for (const each of Object.values(value)) {
    if (typeof each === "object" && each !== null) return false;
    if (typeof each === "string") chars += each.length;
  }
  return chars <= PART_CHARS;
}

function* stringParts(text: string): Generator<string, void, undefined> {
  yield '"';
  for (let from = 0; from < text.length; ) {
    let to = from + PART_CHARS;
    // Splitting a surrogate pair would turn both halves into escapes.
    if (/[\uD800-\uDBFF]/.test(text.charAt(to - 1))) to += 1;
    yield JSON.stringify(text.slice(from, to)).slice(1, -1);
    from = to;
  }
  yield '"';
}
