/**
 * Serializes large values to JSON in pieces, because 1 MiB can expand to 6 MiB, and each MiB takes
 * a few milliseconds. The concatenated pieces equal the result of `JSON.stringify`.
 */
import { PIECE_BYTES, INLINE_WORK_BYTES } from "../net/request/limits.ts";

/** How many characters of a string are encoded at once. */
const PART_CHARS = 16 * 1024;
/** The approximate length of a field or an item, besides its string. */
const FIELD_CHARS = 16;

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

  *[Symbol.iterator](): Generator<unknown, void> {
    for (const item of this.items) yield this.serialize(item);
  }
}

/** Serializes the result of `make`: immediately if `bytes` is small, otherwise lazily. */
export function serializeJson(bytes: number, make: () => unknown): string | LargeJson {
  return bytes <= INLINE_WORK_BYTES ? JSON.stringify(make()) : new LargeJson(bytes, make);
}

function* partsOf(value: unknown): Generator<string, void, undefined> {
  if (typeof value === "string") {
    yield* stringParts(value);
  } else if (typeof value !== "object" || value === null || charsOf(value) <= PART_CHARS) {
    yield JSON.stringify(value);
  } else if (Array.isArray(value) || value instanceof LazyArray) {
    yield* arrayParts(value);
  } else {
    yield* objectParts(value);
  }
}

/** Encodes each run of small items in one call, which is much faster than a call for each. */
function* arrayParts(items: Iterable<unknown>): Generator<string, void, undefined> {
  yield "[";
  let before = "";
  for (const run of runsOf(items)) {
    yield before;
    if (run.length === 1) yield* partsOf(run[0]);
    else yield JSON.stringify(run).slice(1, -1);
    before = ",";
  }
  yield "]";
}

/** Divides items into runs of at most `PART_CHARS`. A larger item is alone in its run. */
function* runsOf(items: Iterable<unknown>): Generator<readonly unknown[], void, undefined> {
  let run: unknown[] = [];
  let runChars = 0;
  for (const item of items) {
    const chars = charsOf(item);
    if (run.length > 0 && runChars + chars > PART_CHARS) {
      yield run;
      [run, runChars] = [[], 0];
    }
    run.push(item);
    runChars += chars;
  }
  if (run.length > 0) yield run;
}

function* objectParts(value: object): Generator<string, void, undefined> {
  yield "{";
  let before = "";
  for (const [name, field] of Object.entries(value)) {
    if (field === undefined) continue;
    yield `${before}${JSON.stringify(name)}:`;
    yield* partsOf(field);
    before = ",";
  }
  yield "}";
}

/** Estimates the length of the JSON without escapes. It is infinite if there are nested lists. */
function charsOf(value: unknown): number {
  if (typeof value === "string") return FIELD_CHARS + value.length;
  let chars = FIELD_CHARS;
  if (typeof value !== "object" || value === null) return chars;
  for (const field of Object.values(value)) {
    if (Array.isArray(field)) return Number.POSITIVE_INFINITY;
    chars += charsOf(field);
  }
  return chars;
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
