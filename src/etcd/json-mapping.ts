/**
 * Reads a message from JSON as etcd does. The protobuf library differs from Go's: it skips invalid
 * characters in base64, reads integers by JavaScript's rules, and counts `null` in a oneof as a
 * value.
 */
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonValue,
  type Message,
  ScalarType,
} from "@bufbuild/protobuf";

const INTEGERS: ReadonlySet<ScalarType | undefined> = new Set([
  ScalarType.INT32,
  ScalarType.UINT32,
  ScalarType.INT64,
  ScalarType.UINT64,
]);
/** A JSON number: its sign, whole part, fraction and exponent. */
const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
const INTEGER_DIGITS_MAX = 20;

/** Throws if the text is not a valid message. */
export function messageFromJson(schema: DescMessage, text: string): Message {
  const json = parseExactly(text);
  normalize(schema, json);
  return fromJson(schema, json, { ignoreUnknownFields: true });
}

/** Ids have 64 bits, and clients may write them without quotes. A reviver slows parsing down. */
function parseExactly(text: string): JsonValue {
  const keepDigits = (_name: string, value: unknown, context?: { readonly source?: string }) => {
    const isRounded = typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER;
    return isRounded ? (context?.source ?? value) : value;
  };
  return JSON.parse(text, /\d{16}/.test(text) ? keepDigits : undefined) as JsonValue;
}

/** Changes `json` in place. A value of the wrong type is left for the library to refuse. */
function normalize(schema: DescMessage, json: JsonValue): void {
  if (typeof json !== "object" || json === null || Array.isArray(json)) return;
  for (const field of schema.fields) {
    for (const name of new Set([field.name, field.jsonName])) {
      const value = json[name];
      if (value === null && field.oneof !== undefined) delete json[name];
      else if (Array.isArray(value)) json[name] = value.map((item) => normalized(field, item));
      else if (value !== undefined) json[name] = normalized(field, value);
    }
  }
}

function normalized(field: DescField, value: JsonValue): JsonValue {
  if (field.message !== undefined) normalize(field.message, value);
  if (typeof value !== "string") return value;
  if (field.scalar === ScalarType.BYTES) return base64Of(value) ?? invalid(field, "base64");
  return INTEGERS.has(field.scalar) ? (integerOf(value) ?? invalid(field, "an integer")) : value;
}

function invalid(field: DescField, expected: string): never {
  throw new Error(`the value of ${field.name} is not ${expected}`);
}

/**
 * Takes either alphabet. As in Go, line breaks are skipped, and padding is expected only if the
 * length of the text is a multiple of four.
 */
function base64Of(text: string): string | null {
  const joined = text.replace(/[\r\n]/g, "");
  const isPadded = text.length % 4 === 0;
  const digits =
    isPadded && joined.endsWith("=")
      ? joined.slice(0, -2) + joined.slice(-2).replace(/=+$/, "")
      : joined;
  const foreign = /[-_]/.test(digits) ? /[^\w-]/ : /[^A-Za-z\d+/]/;
  const hasValidLength = isPadded ? joined.length % 4 === 0 : joined.length % 4 !== 1;
  return hasValidLength && !foreign.test(digits) ? joined : null;
}

/** Returns the decimal digits of a whole number, which may be written as `1.0` or `1e3`. */
function integerOf(text: string): string | null {
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return null;
  const digits = whole + fraction;
  if (!/[1-9]/.test(digits)) return "0";
  const point = whole.length + Number(exponent);
  if (point <= 0 || point > INTEGER_DIGITS_MAX || /[1-9]/.test(digits.slice(point))) return null;
  return sign + digits.slice(0, point).padEnd(point, "0");
}
