/**
 * A 64-bit digest that is cheap enough to update for every log entry. It has two words, which are
 * mixed like two lanes of MurmurHash3 (x86, 128 bits).
 *
 * It detects accidental corruption from memory errors or bugs, and is not cryptographic. Each
 * update is a permutation of the state. So different digests stay different after equal input, and
 * equal digests always differ after one different word.
 */
import {
  type ByteReader,
  type ByteWriter,
  byteStringToBytes,
  type Uint64,
} from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { Page } from "./mvcc/range.ts";

const C1 = 0x239b961b;
const C2 = 0xab0e9789;
const C3 = 0x38b34ae5;
const ADD_FIRST = 0x561ccd1b;
const ADD_SECOND = 0x0bcaa747;
const TWO_32 = 0x1_0000_0000;

/** Longer inputs are hashed by their CRC, which is twice as fast. */
const WHOLE_BYTES_MAX = 256;

/** An incremental digest. Equal input sequences give equal digests on every machine. */
export class Digest {
  /** The two state words, as signed 32-bit integers. */
  first: number;
  second: number;

  constructor(first = 0, second = 0) {
    this.first = first | 0;
    this.second = second | 0;
  }

  /** As 16 hexadecimal digits. */
  get text(): string {
    return formatDigest(this.first, this.second);
  }

  copy(): Digest {
    return new Digest(this.first, this.second);
  }

  u32(word: number): void {
    const one = rotate(Math.imul(word, C1), 15);
    const mixed = (rotate(this.first ^ Math.imul(one, C2), 19) + this.second) | 0;
    this.first = (Math.imul(mixed, 5) + ADD_FIRST) | 0;
    const two = rotate(Math.imul(word, C2), 16);
    const other = (rotate(this.second ^ Math.imul(two, C3), 17) + this.first) | 0;
    this.second = (Math.imul(other, 5) + ADD_SECOND) | 0;
  }

  /** Adds an integer from 0 to 2^53 - 1. */
  number(value: number): void {
    this.u32(value | 0);
    this.u32(Math.floor(value / TWO_32));
  }

  /** Like `number`, for values up to 2^64 - 1. */
  uint64(value: Uint64): void {
    if (typeof value === "number") return this.number(value);
    this.u32(Number(value & 0xffff_ffffn));
    this.u32(Number(value >> 32n));
  }

  /** Adds the length too, so that the boundaries between arrays affect the digest. */
  bytes(bytes: Uint8Array): void {
    this.u32(bytes.length);
    if (bytes.length > WHOLE_BYTES_MAX) this.u32(crc32c(bytes));
    else this.short(bytes);
  }

  private short(bytes: Uint8Array): void {
    const whole = bytes.length & ~3;
    for (let at = 0; at < whole; at += 4) {
      const low = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
      this.u32(low | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24));
    }
    let word = 0;
    for (let at = whole; at < bytes.length; at++) word |= (bytes[at] ?? 0) << (8 * (at - whole));
    if (whole < bytes.length) this.u32(word);
  }
}

/** Formats a digest's two words as hexadecimal. */
export function formatDigest(first: number, second: number): string {
  return hex(first) + hex(second);
}

export function encodeDigest(out: ByteWriter, { first, second }: Digest): void {
  out.u32(first >>> 0);
  out.u32(second >>> 0);
}

export function decodeDigest(source: ByteReader): Digest {
  return new Digest(source.u32(), source.u32());
}

/**
 * Hashes a page that was read with values: its keys, values and metadata, and whether it is the
 * last page. The start of the next page is excluded, because it depends on what a node has purged.
 */
export function digestOfPage({ items, next }: Page): string {
  const digest = new Digest();
  for (const { key, value, version, createRevision, modRevision, lease } of items) {
    digest.bytes(byteStringToBytes(key));
    for (const number of [version, createRevision, modRevision]) digest.number(number);
    digest.uint64(lease ?? 0);
    digest.bytes(value);
  }
  digest.u32(items.length);
  digest.u32(next === null ? 0 : 1);
  return digest.text;
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, "0");
}
