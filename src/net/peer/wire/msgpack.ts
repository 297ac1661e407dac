/**
 * The subset of msgpack that peers use, with a checksum.
 *
 * msgpackr encodes it, but does not decode it. Its decoder is unsafe for untrusted input: it
 * compiles record extensions, builds maps, dates and big integers, and recurses without limit
 * before the result can be validated. With this reader, the caller states which type must come
 * next, and anything else is rejected immediately.
 */
import { pack } from "msgpackr/pack";
import { byteString, MalformedError, putU32 } from "../../../lib/bytes.ts";
import { crc32c } from "../../../lib/crc32c.ts";

/** Maps are not supported. */
export type Packable = number | boolean | null | string | Uint8Array | readonly Packable[];

const TWO_32 = 0x1_0000_0000;
/** The first bytes of `[uint32, payload]`: the tags for a two-element array and a uint32. */
const SEAL = [0x92, 0xce] as const;
const SEAL_BYTES = 6;

/**
 * Encodes `[CRC-32C of the encoded payload, payload]`. TCP's checksum misses one in 65,000 damaged
 * segments, and a flipped bit could change a commit index.
 */
export function encodeWithChecksum(payload: Packable): Uint8Array {
  const body = pack([TWO_32 - 1, payload]);
  putU32(body, SEAL.length, crc32c(body.subarray(SEAL_BYTES)));
  return body;
}

/** A reader for the payload. Throws MalformedError if the checksum is wrong. */
export function decodeWithChecksum(body: Uint8Array): MsgpackReader {
  if (body.length < SEAL_BYTES || body[0] !== SEAL[0] || body[1] !== SEAL[1]) {
    throw new MalformedError("not a sealed body");
  }
  const reader = new MsgpackReader(body);
  reader.enter();
  if (reader.uint() !== crc32c(body.subarray(SEAL_BYTES))) {
    throw new MalformedError("body checksum is wrong");
  }
  return reader;
}

/** Every method reads one value, and throws MalformedError if the next value is of another type. */
export class MsgpackReader {
  readonly #source: Uint8Array;
  readonly #view: DataView;
  #at = 0;
  #left = 1;

  constructor(source: Uint8Array) {
    // A Buffer's `slice` would not copy.
    this.#source = new Uint8Array(source.buffer, source.byteOffset, source.byteLength);
    this.#view = new DataView(source.buffer, source.byteOffset, source.byteLength);
  }

  /** How many elements of the innermost array are not read yet. */
  get left(): number {
    return this.#left;
  }

  /** Starts reading an array. Pass the result to `leave`. */
  enter(): number {
    const tag = this.#tag();
    let count: number;
    if (tag >= 0x90 && tag <= 0x9f) count = tag - 0x90;
    else if (tag === 0xdc) count = this.#view.getUint16(this.#take(2));
    else if (tag === 0xdd) count = this.#view.getUint32(this.#take(4));
    else throw unexpected("an array", tag);
    if (count > this.#source.length - this.#at) throw new MalformedError("array length is wrong");
    const outer = this.#left;
    this.#left = count;
    return outer;
  }

  /** Ends an array, all of whose elements must have been read. */
  leave(outer: number): void {
    if (this.#left !== 0) throw new MalformedError("too many fields");
    this.#left = outer;
  }

  /** A whole number from 0 to 2^53 - 1, however it is encoded. */
  uint(): number {
    const tag = this.#tag();
    if (tag <= 0x7f) return tag;
    switch (tag) {
      case 0xcc:
        return this.#view.getUint8(this.#take(1));
      case 0xcd:
        return this.#view.getUint16(this.#take(2));
      case 0xce:
        return this.#view.getUint32(this.#take(4));
      case 0xcf: {
        const at = this.#take(8);
        return safe(this.#view.getUint32(at) * TWO_32 + this.#view.getUint32(at + 4));
      }
      case 0xcb: {
        // msgpackr uses float64 only for numbers beyond 32 bits, so smaller values are invalid.
        const value = this.#view.getFloat64(this.#take(8));
        if (!(value >= TWO_32)) throw new MalformedError("not a whole number");
        return safe(value);
      }
      default:
        throw unexpected("a number", tag);
    }
  }

  bool(): boolean {
    const tag = this.#tag();
    if (tag !== 0xc2 && tag !== 0xc3) throw unexpected("true or false", tag);
    return tag === 0xc3;
  }

  /** ASCII text. Peers only exchange names and URLs as text. */
  text(): string {
    const tag = this.#tag();
    let length: number;
    if (tag >= 0xa0 && tag <= 0xbf) length = tag - 0xa0;
    else if (tag === 0xd9) length = this.#view.getUint8(this.#take(1));
    else if (tag === 0xda) length = this.#view.getUint16(this.#take(2));
    else throw unexpected("a text", tag);
    const at = this.#take(length);
    const bytes = this.#source.subarray(at, at + length);
    if (bytes.some((byte) => byte > 0x7f)) throw new MalformedError("text is not ASCII");
    return byteString(bytes);
  }

  /** Reads a binary value. The result shares memory with the body. */
  bin(): Uint8Array {
    const tag = this.#tag();
    let length: number;
    if (tag === 0xc4) length = this.#view.getUint8(this.#take(1));
    else if (tag === 0xc5) length = this.#view.getUint16(this.#take(2));
    else if (tag === 0xc6) length = this.#view.getUint32(this.#take(4));
    else throw unexpected("bytes", tag);
    const at = this.#take(length);
    return this.#source.subarray(at, at + length);
  }

  /** Consumes the next value if it is nil, and returns whether it was. */
  takeNil(): boolean {
    return this.#source[this.#at] === 0xc0 && this.#tag() === 0xc0;
  }

  /** Throws if any bytes are left. */
  end(): void {
    if (this.#at !== this.#source.length) throw new MalformedError("bytes after the end");
  }

  #tag(): number {
    if (this.#left === 0) throw new MalformedError("too few fields");
    this.#left -= 1;
    return this.#view.getUint8(this.#take(1));
  }

  #take(count: number): number {
    if (count > this.#source.length - this.#at) throw new MalformedError("unexpected end");
    const at = this.#at;
    this.#at += count;
    return at;
  }
}

function safe(value: number): number {
  if (!Number.isSafeInteger(value)) throw new MalformedError("number beyond 2^53");
  return value;
}

function unexpected(wanted: string, tag: number): MalformedError {
  return new MalformedError(`expected ${wanted}, found type 0x${tag.toString(16)}`);
}
