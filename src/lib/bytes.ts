/** Reading and writing bytes: fixed big-endian numbers, variable-length numbers, byte strings. */
import { assert, AssertionError } from "./assert.ts";

/** The bytes are not in the expected format. Any input from disk or the network can cause this. */
export class MalformedError extends Error {
  override readonly name: string = "MalformedError";
}

/** Runs `read`, and returns the MalformedError that it throws, or null if it succeeds. */
export function catchMalformed(read: () => void): MalformedError | null {
  try {
    read();
    return null;
  } catch (error) {
    if (error instanceof MalformedError) return error;
    throw error;
  }
}

/** The bytes were written by a newer version. They must not be treated as corrupt. */
export class NewerFormatError extends MalformedError {
  override readonly name = "NewerFormatError";

  /** `what` names the unknown part. */
  constructor(what: string) {
    super(`${what} is from a newer version of Quorate: upgrade this node`);
  }
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Throws MalformedError. */
export function bytesOfHex(text: string): Uint8Array {
  if (!/^(?:[0-9a-f]{2})*$/.test(text)) throw new MalformedError("not bytes in hexadecimal");
  return Uint8Array.from({ length: text.length / 2 }, (_, at) =>
    Number.parseInt(text.slice(2 * at, 2 * at + 2), 16),
  );
}

const TWO_32 = 0x1_0000_0000;
const GROWTH_MIN = 64;
const POOL_BYTES = 64 * 1024;
/** An array is pooled only if a shared buffer can hold at least this many of its size. */
const POOL_PARTS_MIN = 16;
/** Strings up to this length are copied character by character. */
const SHORT_CHARS = 32;

/**
 * An unsigned 64-bit integer. It is a bigint only above MAX_SAFE_INTEGER, so each value has one
 * representation and `===` works.
 */
export type Uint64 = number | bigint;

export function uint64Of(value: bigint): Uint64 {
  return value <= Number.MAX_SAFE_INTEGER ? Number(value) : value;
}

export function compareUint64(a: Uint64, b: Uint64): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/**
 * Allocates small byte arrays as slices of large buffers, because allocating and collecting a
 * buffer costs more than filling a few hundred bytes. A buffer stays in memory while any slice
 * does, so all slices should have a similar lifetime.
 */
export class BytePool {
  private readonly bufferBytes: number;
  private buffer = new ArrayBuffer(0);
  private used = 0;

  constructor(bufferBytes = POOL_BYTES) {
    this.bufferBytes = bufferBytes;
  }

  /** Returns a zero-filled array that overlaps no other. */
  take(length: number): Uint8Array {
    if (length * POOL_PARTS_MIN > this.bufferBytes) return new Uint8Array(length);
    if (this.used + length > this.buffer.byteLength) {
      this.buffer = new ArrayBuffer(this.bufferBytes);
      this.used = 0;
    }
    const part = new Uint8Array(this.buffer, this.used, length);
    this.used += length;
    return part;
  }
}

/** Writes the low 32 bits of `value`, big-endian. */
export function putU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Reads a big-endian 32-bit number. Avoids DataView, which is slow to create. */
export function getU32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16);
  return (high | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0;
}

/** Reads what `putU64` wrote. Throws MalformedError. */
export function getU64(bytes: Uint8Array, at: number): number {
  const value = getU32(bytes, at) * TWO_32 + getU32(bytes, at + 4);
  if (!Number.isSafeInteger(value)) throw new MalformedError("number beyond 2^53");
  return value;
}

/** Writes a whole number from 0 to 2^53 - 1. */
export function putU64(bytes: Uint8Array, at: number, value: number): void {
  putU32(bytes, at, Math.floor(value / TWO_32));
  putU32(bytes, at + 4, value);
}

function newBytes(length: number): Uint8Array {
  return new Uint8Array(length);
}

function checkUnsigned(value: number): void {
  if (Number.isSafeInteger(value) && value >= 0) return;
  throw new AssertionError(`not an unsigned number: ${value}`);
}

/** A growable, append-only buffer. Numbers are unsigned and at most 2^53 - 1. */
export class ByteWriter {
  private buffer: Uint8Array;
  private used = 0;
  private readonly allocate: (length: number) => Uint8Array;

  /** `buffer` is the initial buffer or its length. `allocate` may return uninitialized memory. */
  constructor(buffer: Uint8Array | number = GROWTH_MIN, allocate = newBytes) {
    this.buffer = typeof buffer === "number" ? allocate(buffer) : buffer;
    this.allocate = allocate;
  }

  get length(): number {
    return this.used;
  }

  /** Reuses the buffer. Later writes overwrite the bytes that `finish` has returned. */
  reset(): void {
    this.used = 0;
  }

  u8(value: number): void {
    this.reserve(1);
    this.buffer[this.used++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    putU32(this.buffer, this.used, value);
    this.used += 4;
  }

  u64(value: number): void {
    checkUnsigned(value);
    this.reserve(8);
    putU64(this.buffer, this.used, value);
    this.used += 8;
  }

  /** Writes LEB128: seven bits per byte, least significant first. */
  varint(value: number): void {
    checkUnsigned(value);
    this.reserve(8);
    const { buffer } = this;
    let at = this.used;
    let rest = value;
    for (; rest >= 0x80; rest = rest < TWO_32 ? rest >>> 7 : Math.floor(rest / 0x80)) {
      buffer[at++] = rest | 0x80;
    }
    buffer[at] = rest;
    this.used = at + 1;
  }

  /** Like `varint`, for values up to 2^64 - 1. */
  varint64(value: Uint64): void {
    if (typeof value === "number") return this.varint(value);
    let rest = value;
    for (; rest >= 0x80n; rest >>= 7n) this.u8(Number(rest & 0x7fn) | 0x80);
    this.u8(Number(rest));
  }

  bytes(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.buffer.set(bytes, this.used);
    this.used += bytes.length;
  }

  /** A length as varint, then the bytes. */
  sized(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.bytes(bytes);
  }

  /** Writes a length-prefixed byte string (one character per byte). */
  sizedString(text: string): void {
    this.varint(text.length);
    this.reserve(text.length);
    putString(this.buffer, this.used, text);
    this.used += text.length;
  }

  /** Overwrites four bytes written before, such as a checksum known only at the end. */
  setU32(offset: number, value: number): void {
    assert(offset + 4 <= this.used, "cannot overwrite past the written bytes");
    putU32(this.buffer, offset, value);
  }

  /** The written bytes, without a copy. Nothing may be written after this. */
  finish(): Uint8Array {
    return this.buffer.subarray(0, this.used);
  }

  /** Ensures capacity for `count` more bytes. */
  reserve(count: number): void {
    if (this.used + count > this.buffer.length) this.grow(count);
  }

  private grow(count: number): void {
    // Leaves spare capacity, because a few small fields usually follow a large one.
    const grown = this.allocate(Math.max(this.buffer.length * 2, this.used + count + GROWTH_MIN));
    grown.set(this.buffer.subarray(0, this.used));
    this.buffer = grown;
  }
}

/** A varint of up to this many bytes is below 2^53. */
const VARINT_EXACT_BYTES = 7;
/** The encoded length of 2^64 - 1. */
const VARINT64_BYTES_MAX = 10;

/** Reads what a ByteWriter wrote. Every method throws MalformedError past the end. */
export class ByteReader {
  private readonly source: Uint8Array;
  private at = 0;

  constructor(source: Uint8Array) {
    this.source = source;
  }

  get remaining(): number {
    return this.source.length - this.at;
  }

  u8(): number {
    return this.source[this.take(1)] ?? 0;
  }

  u32(): number {
    return getU32(this.source, this.take(4));
  }

  u64(): number {
    return getU64(this.source, this.take(8));
  }

  varint(): number {
    const first = this.u8();
    if (first < 0x80) return first;
    let value = first & 0x7f;
    let scale = 0x80;
    for (;;) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (!Number.isSafeInteger(value)) throw new MalformedError("number beyond 2^53");
      if (byte < 0x80) return value;
      scale *= 0x80;
    }
  }

  varint64(): Uint64 {
    let length = 1;
    while ((this.source[this.at + length - 1] ?? 0) >= 0x80) length++;
    if (length <= VARINT_EXACT_BYTES) return this.varint();
    const bytes = this.bytes(length);
    if (length > VARINT64_BYTES_MAX) throw new MalformedError("number beyond 2^64");
    const value = bytes.reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n);
    if (value >= 1n << 64n) throw new MalformedError("number beyond 2^64");
    return uint64Of(value);
  }

  /** The next `count` bytes, sharing the source's memory. */
  bytes(count: number): Uint8Array {
    const at = this.take(count);
    return this.source.subarray(at, at + count);
  }

  sized(): Uint8Array {
    return this.bytes(this.varint());
  }

  sizedString(): string {
    const length = this.varint();
    const at = this.take(length);
    return prototype.latin1Slice.call(this.source, at, at + length);
  }

  /** Throws if any bytes are left. */
  end(): void {
    if (this.remaining !== 0) throw new MalformedError(`${this.remaining} bytes too many`);
  }

  private take(count: number): number {
    if (count > this.remaining) throw new MalformedError("unexpected end");
    const at = this.at;
    this.at += count;
    return at;
  }
}

interface ByteArrays {
  readonly prototype: {
    latin1Slice(this: Uint8Array, start: number, end: number): string;
    latin1Write(this: Uint8Array, text: string, offset: number, length: number): number;
  };
}

/**
 * Buffer's latin1 methods are the only Node.js APIs that the core uses. They are pure, and convert
 * 256 bytes in under 0.1 µs, while `String.fromCharCode` takes 1.4 µs and `charCodeAt` 0.5 µs.
 */
// oxlint-disable-next-line no-restricted-globals
const { prototype } = (globalThis as unknown as { readonly Buffer: ByteArrays }).Buffer;

/** Converts bytes to a string with one character per byte. Such strings compare bytewise. */
export function byteString(bytes: Uint8Array, start = 0, end = bytes.length): string {
  return prototype.latin1Slice.call(bytes, start, end);
}

/** The bytes of a byte string. */
export function byteStringToBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  putString(bytes, 0, text);
  return bytes;
}

/** Reused, because allocating an array for each string takes ten times as long as the copy. */
const scratch = new Uint8Array(4096);

/** Copies a byte string, so that the result shares no memory with `text`. */
export function copyOfString(text: string): string {
  if (text.length > scratch.length) return byteString(byteStringToBytes(text));
  prototype.latin1Write.call(scratch, text, 0, text.length);
  return prototype.latin1Slice.call(scratch, 0, text.length);
}

/** Writes a byte string. Characters above 255 are a bug. */
export function putString(bytes: Uint8Array, at: number, text: string): void {
  // For short strings, a loop is as fast as the native call.
  if (text.length > SHORT_CHARS) prototype.latin1Write.call(bytes, text, at, text.length);
  else for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
}

/** The exclusive upper bound of all byte strings with this prefix, or null if there is none. */
export function endOfPrefix(prefix: string): string | null {
  let length = prefix.length;
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--;
  if (length === 0) return null;
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
}
