/**
 * A minimal protobuf codec for the messages that etcd stores on disk, and for large responses.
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
import {
  type KeyValue,
  type LiveVersion,
  type StoredValue,
  storedValueBytes,
} from "../../core/kv/mvcc/version.ts";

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

/** Writes fields with numbers below 16. As in proto3, zero and empty values are omitted. */
export interface FieldWriter {
  number(field: number, value: Uint64): void;
  /** A string value has one character per byte. */
  bytes(field: number, value: StoredValue | string): void;
  message<Item>(field: number, fields: FieldEncoder<Item>, item: Item): void;
}

/** Writes the fields of an item, in the order of their numbers. */
export type FieldEncoder<Item> = (out: FieldWriter, item: Item) => void;

/** Counts the bytes instead of writing them. */
export class Sizer implements FieldWriter {
  size = 0;

  number(_field: number, value: Uint64): void {
    this.size += numberBytes(value);
  }

  bytes(_field: number, { length }: StoredValue | string): void {
    if (length > 0) this.size += 1 + varintBytes(length) + length;
  }

  message<Item>(_field: number, fields: FieldEncoder<Item>, item: Item): void {
    const before = this.size;
    fields(this, item);
    const length = this.size - before;
    this.size += 1 + varintBytes(length);
  }
}

export function numberBytes(value: Uint64): number {
  return value > 0 ? 1 + varintBytes(value) : 0;
}

export function varintBytes(value: Uint64): number {
  if (typeof value === "bigint") return Math.ceil(value.toString(2).length / 7);
  let count = 1;
  for (let limit = 0x80; value >= limit; limit *= 0x80) count += 1;
  return count;
}

export class ProtobufWriter implements FieldWriter {
  protected out: ByteWriter;
  readonly #sizer = new Sizer();

  constructor(out: ByteWriter) {
    this.out = out;
  }

  number(field: number, value: Uint64): void {
    if (value <= 0) return;
    this.out.u8((field << 3) | VARINT);
    this.out.varint64(value);
  }

  bytes(field: number, value: StoredValue | string): void {
    if (value.length === 0) return;
    this.out.u8((field << 3) | SIZED);
    if (typeof value === "string") this.out.sizedString(value);
    else this.out.sized(storedValueBytes(value));
  }

  message<Item>(field: number, fields: FieldEncoder<Item>, item: Item): void {
    this.#sizer.size = 0;
    fields(this.#sizer, item);
    this.begin(field, this.#sizer.size);
    fields(this, item);
  }

  protected begin(field: number, length: number): void {
    this.out.u8((field << 3) | SIZED);
    this.out.varint(length);
  }
}

/** A key with its value, as a copy or as the stored version. */
export type Entry = KeyValue | LiveVersion;

/** Writes the fields of a KeyValue message. */
export function entryFields(out: FieldWriter, entry: Entry): void {
  metadataFields(out, entry);
  out.bytes(5, "stored" in entry ? entry.stored : entry.value);
  out.number(6, entry.lease ?? 0);
}

export function keyOnlyFields(out: FieldWriter, entry: Entry): void {
  metadataFields(out, entry);
  out.number(6, entry.lease ?? 0);
}

function metadataFields(out: FieldWriter, entry: Entry): void {
  out.bytes(1, entry.key);
  out.number(2, entry.createRevision);
  out.number(3, entry.modRevision);
  out.number(4, entry.version);
}
