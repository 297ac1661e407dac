/**
 * A minimal protobuf codec for the internal messages that etcd stores on disk.
 *
 * A database has millions of records, and `@bufbuild/protobuf` takes two to four times as long for
 * each. It also cannot compute the size of a record without encoding it, which the writer needs.
 */
import {
  ByteReader,
  ByteWriter,
  byteString,
  MalformedError,
  type Uint64,
} from "../../lib/bytes.ts";

const VARINT = 0;
const FIXED_64 = 1;
const SIZED = 2;
const FIXED_32 = 5;
const NO_BYTES = new Uint8Array();
/** Bounds memory use. No message that etcd stores has nearly this many fields. */
const FIELDS_MAX = 1_000_000;

type Value = Uint64 | Uint8Array;

/** A decoded message. Byte fields share the memory of the input. Throws MalformedError. */
export class DecodedMessage {
  readonly #numbers: number[] = [];
  readonly #values: Value[] = [];

  constructor(bytes: Uint8Array) {
    const source = new ByteReader(bytes);
    while (source.remaining > 0) {
      if (this.#numbers.length === FIELDS_MAX) throw new MalformedError("too many fields");
      const tag = source.varint();
      this.#numbers.push(Math.floor(tag / 8));
      this.#values.push(readValue(source, tag % 8));
    }
  }

  /** The numbers of the fields that are present, in their order. */
  get present(): readonly number[] {
    return this.#numbers;
  }

  uint64(field: number): Uint64 {
    return asNumber(this.#last(field) ?? 0);
  }

  /** A number below 2^53. */
  number(field: number): number {
    const value = this.uint64(field);
    if (typeof value !== "number") throw new MalformedError("a negative or very large number");
    return value;
  }

  bytes(field: number): Uint8Array {
    return asBytes(this.#last(field) ?? NO_BYTES);
  }

  /** A byte string. */
  string(field: number): string {
    return byteString(this.bytes(field));
  }

  message(field: number): DecodedMessage {
    return new DecodedMessage(this.bytes(field));
  }

  allBytes(field: number): Uint8Array[] {
    return this.#all(field).map(asBytes);
  }

  /** A repeated number that is not packed. */
  allUint64(field: number): Uint64[] {
    return this.#all(field).map(asNumber);
  }

  #last(field: number): Value | undefined {
    const at = this.#numbers.lastIndexOf(field);
    return at === -1 ? undefined : this.#values[at];
  }

  #all(field: number): Value[] {
    return this.#values.filter((_, at) => this.#numbers[at] === field);
  }
}

function readValue(source: ByteReader, wireType: number): Value {
  if (wireType === VARINT) return source.varint64();
  if (wireType === SIZED) return source.sized();
  if (wireType === FIXED_64) return source.bytes(8);
  if (wireType === FIXED_32) return source.bytes(4);
  throw new MalformedError(`a protobuf field of type ${wireType}`);
}

function asNumber(value: Value): Uint64 {
  if (typeof value === "object") throw new MalformedError("bytes in place of a number");
  return value;
}

function asBytes(value: Value): Uint8Array {
  if (typeof value !== "object") throw new MalformedError("a number in place of bytes");
  return value;
}

/** A field number below 16, and a number, bytes or a byte string. */
export type Field = readonly [field: number, value: Value | string];

/** Omits zeros and empty strings, as proto3 does. Empty bytes are kept: they may be a message. */
export function writeFields(out: ByteWriter, fields: readonly Field[]): void {
  for (const [field, value] of fields) {
    if (value === 0 || value === "") continue;
    const isNumber = typeof value === "number" || typeof value === "bigint";
    out.u8(field * 8 + (isNumber ? VARINT : SIZED));
    if (isNumber) out.varint64(value);
    else if (typeof value === "string") out.sizedString(value);
    else out.sized(value);
  }
}

export function encodeFields(fields: readonly Field[]): Uint8Array {
  const out = new ByteWriter();
  writeFields(out, fields);
  return out.finish();
}

/** How many bytes `writeFields` writes for a number. */
export function numberFieldBytes(value: Uint64): number {
  if (value === 0) return 0;
  if (typeof value === "bigint") return 1 + Math.ceil(value.toString(2).length / 7);
  let bytes = 2;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

/** How many bytes `writeFields` writes for a string of this length. */
export function lengthDelimitedFieldBytes(length: number): number {
  return numberFieldBytes(length) + length;
}
