/**
 * Reads a message from JSON. Accepts what etcd accepts, and other input that has only one meaning.
 * The protobuf library alone would decode plain text as base64, refuse the integer "1.0", and count
 * `null` in a oneof as a value.
 */
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonValue,
  type Message,
  ScalarType,
} from "@bufbuild/protobuf";
import { countFields, repetitionsIn } from "../../lib/repeated-fields.ts";

const INTEGERS: ReadonlySet<ScalarType | undefined> = new Set([
  ScalarType.INT32,
  ScalarType.UINT32,
  ScalarType.INT64,
  ScalarType.UINT64,
]);
/** A JSON number: its sign, whole part, fraction and exponent. */
const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
const INTEGER_DIGITS_MAX = 20;

/** Throws if the text is not a valid message. It has at most `fields` fields, at any depth. */
export function messageFromJson(schema: DescMessage, text: string, fields: number): Message {
  const json = parseExactly(text);
  if (countFields(json) < fields) refuseRepetitions(schema, text);
  normalize(schema, json);
  return fromJson(schema, json, { ignoreUnknownFields: true });
}

/** As etcd does, this refuses a repeated field only if the message has such a field. */
function refuseRepetitions(schema: DescMessage, text: string): void {
  for (const { path } of repetitionsIn(text)) {
    if (hasField(schema, path))
      throw new Error(`duplicate field "${path.join(".")}": send it once`);
  }
}

function hasField(schema: DescMessage | undefined, [first, ...rest]: readonly string[]): boolean {
  const field = schema?.fields.find(({ name, jsonName }) => name === first || jsonName === first);
  return field !== undefined && (rest.length === 0 || hasField(field.message, rest));
}

/** Preserves 64-bit ids that clients send unquoted. The slow reviver runs only if needed. */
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
  if (INTEGERS.has(field.scalar)) {
    // The library would read white space as 0, which means no lease, revision or limit.
    if (value.trim() === "") throw new Error(`the value of ${field.name} is blank: send a number`);
    return integerOf(value) ?? value;
  }
  if (field.scalar !== ScalarType.BYTES) return value;
  const base64 = value.replace(/[\r\n]/g, "");
  if (isBase64(base64)) return base64;
  throw new Error(`the value of ${field.name} is not base64`);
}

/** As in etcd, either alphabet is accepted, and the padding is optional. */
function isBase64(text: string): boolean {
  if (!/^(?:[A-Za-z\d+/]*|[A-Za-z\d_-]*)={0,2}$/.test(text)) return false;
  return text.endsWith("=") ? text.length % 4 === 0 : text.length % 4 !== 1;
}

/** Rewrites an integer such as `1.0` or `1e3` as digits. Null leaves the text to the library. */
function integerOf(text: string): string | null {
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return null;
  const digits = whole + fraction;
  if (!/[1-9]/.test(digits)) return "0";
  const point = whole.length + Number(exponent);
  if (point <= 0 || point > INTEGER_DIGITS_MAX || /[1-9]/.test(digits.slice(point))) return null;
  return sign + digits.slice(0, point).padEnd(point, "0");
}
