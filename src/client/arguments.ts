/**
 * Validates the arguments of public methods. Each function throws a TypeError that names the
 * argument. None uses `instanceof`, which fails for values from another realm, as in Jest.
 *
 * An undefined option counts as omitted, unless it is a condition. Null is refused, except as a
 * cursor, a credential, or the value of `putJson`.
 */
import type { Fields } from "./fields.ts";

const TIMEOUT_MAX_MS = 300_000;
/** The shortest time to live that the servers accept. */
export const TTL_MIN_MS = 100;
/** Objects that a caller may pass in place of options by mistake. So are all iterables. */
const VALUE_CLASSES: ReadonlySet<string> = new Set(["AbortSignal", "Date", "Promise", "URL"]);

/** Returns `Object`, `Array`, `Promise` or the name of another built-in class. */
function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Omits the value itself, which may be a secret. */
export function wrongType(name: string, expected: string, value: unknown): TypeError {
  if (value === null || value === undefined) {
    return new TypeError(`${name} must be ${expected}, not ${value}`);
  }
  const type = typeof value === "object" ? classOf(value) : typeof value;
  const article = /^[aeio]/i.test(type) ? "an" : "a";
  return new TypeError(`${name} must be ${expected}, not ${article} ${type}`);
}

function wrongNumber(name: string, expected: string, value: unknown): TypeError {
  if (typeof value !== "number") return wrongType(name, expected, value);
  return new TypeError(`${name} must be ${expected}, not ${value}`);
}

/** Validates an argument that may be omitted. Only undefined omits it. */
export function optional<Value, Result>(
  validate: (name: string, value: Value) => Result,
  name: string,
  value: Value | undefined,
): Result | undefined {
  return value === undefined ? undefined : validate(name, value);
}

/** Accepts an instance of any class that can hold fields, such as an AbortController. */
export function validateObject<T extends object>(name: string, value: T, fields?: Fields): T {
  const isObject = typeof value === "object" && value !== null && !(Symbol.iterator in value);
  if (!isObject || VALUE_CLASSES.has(classOf(value))) throw wrongType(name, "an object", value);
  fields?.check(name, value);
  return value;
}

/** Validates an options object and its signal. A public method also passes its known fields. */
export function validateOptions<Options extends { readonly signal?: AbortSignal | undefined }>(
  options: Options,
  fields?: Fields,
): Options {
  validateObject("options", options, fields);
  optional(validateSignal, "signal", options.signal);
  return options;
}

export function validateTimeout(name: string, ms: number): number {
  if (typeof ms === "number" && ms > 0 && ms <= TIMEOUT_MAX_MS) return ms;
  throw wrongNumber(name, `more than 0 and at most ${TIMEOUT_MAX_MS}`, ms);
}

export function validateSignal(name: string, signal: AbortSignal): AbortSignal {
  const { aborted } = Object(signal) as Partial<AbortSignal>;
  if (typeof aborted === "boolean") return signal;
  throw wrongType(name, "an AbortSignal", signal);
}

/** Validates each item, and returns the results. A hole counts as undefined. */
export function validateList<Item, Result>(
  name: string,
  list: readonly Item[],
  validate: (name: string, item: Item) => Result,
): Result[] {
  if (!Array.isArray(list)) throw wrongType(name, "an array", list);
  return Array.from(list, (item: Item) => validate(`an item of ${name}`, item));
}

export function optionalList<Item, Result>(
  name: string,
  list: readonly Item[] | undefined,
  validate: (name: string, item: Item) => Result,
): Result[] | undefined {
  return list === undefined ? undefined : validateList(name, list, validate);
}

export function validateBoolean(name: string, value: boolean): boolean {
  if (typeof value === "boolean") return value;
  throw wrongType(name, "true or false", value);
}

/** Returns a function that accepts only these strings. */
export function oneOf<Choice extends string>(
  ...choices: readonly Choice[]
): (name: string, value: Choice) => Choice {
  return (name, value) => {
    if (choices.includes(value)) return value;
    const expected = `one of ${choices.map((choice) => `"${choice}"`).join(", ")}`;
    if (typeof value !== "string") throw wrongType(name, expected, value);
    throw new TypeError(`${name} must be ${expected}, not ${JSON.stringify(value)}`);
  };
}

/** Returns the name of the only one of these fields that is not undefined. */
export function onlyFieldOf<Field extends string>(
  name: string,
  object: Readonly<Partial<Record<Field, unknown>>>,
  fields: readonly Field[],
): Field {
  const given = fields.filter((field) => object[field] !== undefined);
  const [first] = given;
  if (first !== undefined && given.length === 1) return first;
  const found = first === undefined ? "none" : given.join(" and ");
  throw new TypeError(`${name} must have exactly one of ${fields.join(", ")}, but has ${found}`);
}

export function validateInteger(name: string, value: number, min = 0): number {
  if (Number.isSafeInteger(value) && value >= min) return value;
  const limit = min === Number.MIN_SAFE_INTEGER ? "" : ` of at least ${min}`;
  throw wrongNumber(name, `a whole number${limit}`, value);
}

export function optionalInteger(
  name: string,
  value: number | undefined,
  min = 0,
): number | undefined {
  return value === undefined ? undefined : validateInteger(name, value, min);
}

/** Converts milliseconds to seconds for the HTTP API. */
export function durationToSeconds(name: string, ms: number): number {
  if (Number.isFinite(ms) && ms >= 0) return ms / 1_000;
  throw wrongNumber(name, "a number of milliseconds", ms);
}

/** The node's own error would name the parameter `ttl`, and advise seconds. */
export function ttlToSeconds(name: string, ms: number): number {
  if (Number.isFinite(ms) && ms >= TTL_MIN_MS) return ms / 1_000;
  throw wrongNumber(name, `a number of milliseconds of at least ${TTL_MIN_MS}`, ms);
}

/** Accepts only well-formed Unicode, because other text would change when it is encoded. */
export function validateString(name: string, value: unknown): string {
  if (typeof value !== "string") throw wrongType(name, "a string", value);
  if (value.isWellFormed()) return value;
  throw new TypeError(`${name} must not contain unpaired surrogates`);
}

/** Validates a key or a name, which is a string that is not empty. */
export function validateKey(name: string, value: unknown): string {
  const text = validateString(name, value);
  if (text !== "") return text;
  throw new TypeError(`${name} must not be empty`);
}
