/** Reads the encodings of a dump of Redis: numbers, and strings that may be compressed. */
import { Buffer } from "node:buffer";
import { MalformedError } from "../../lib/bytes.ts";
import { crc64 } from "./crc64.ts";

/** Strings that are written in another way, after the bits 11. */
const INT8 = 0;
const INT16 = 1;
const INT32 = 2;
const COMPRESSED = 3;
/** Three bytes of LZF can stand for 264. */
const EXPANSION_MAX = 88;
/** Redis allows 512 MiB by default. A damaged length must not use up the memory. */
const STRING_BYTES_MAX = 2 ** 32;

/** Everything rejects with MalformedError if the dump ends too early. */
export class RedisBytes {
  readonly #source: AsyncIterator<Uint8Array>;
  #rest: Buffer = Buffer.alloc(0);
  /** The bytes that `#rest` is the end of, and the checksum of all before them. */
  #piece: Buffer = Buffer.alloc(0);
  #crc = 0n;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  async take(length: number): Promise<Buffer> {
    if (this.#rest.length < length) await this.#fill(length);
    const taken = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return taken;
  }

  /** The checksum of all bytes taken so far. */
  checksum(): bigint {
    return crc64(this.#crc, this.#piece.subarray(0, this.#piece.length - this.#rest.length));
  }

  async byte(): Promise<number> {
    return (await this.take(1)).readUInt8();
  }

  /** A length, or another number that is not negative. */
  async number(): Promise<number> {
    const first = await this.byte();
    const length = await this.#numberAfter(first);
    if (length === null) throw new MalformedError("found a string where a number was expected");
    return length;
  }

  async string(): Promise<Buffer> {
    const first = await this.byte();
    const length = await this.#numberAfter(first);
    return length === null ? this.#special(first & 0x3f) : this.take(length);
  }

  /** Null: no number follows, but a string in another encoding. */
  async #numberAfter(first: number): Promise<number | null> {
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | (await this.byte());
    if (first === 0x80) return (await this.take(4)).readUInt32BE();
    if (first === 0x81) return Number((await this.take(8)).readBigUInt64BE());
    if (first >= 0xc0) return null;
    throw new MalformedError("a length has an unknown form");
  }

  async #special(encoding: number): Promise<Buffer> {
    if (encoding === INT8) return Buffer.from(String((await this.take(1)).readInt8()));
    if (encoding === INT16) return Buffer.from(String((await this.take(2)).readInt16LE()));
    if (encoding === INT32) return Buffer.from(String((await this.take(4)).readInt32LE()));
    if (encoding !== COMPRESSED) throw new MalformedError("a string has an unknown encoding");
    const packed = await this.number();
    const length = await this.number();
    return unpacked(await this.take(packed), length);
  }

  async #fill(length: number): Promise<void> {
    if (length > STRING_BYTES_MAX) throw new MalformedError("a string is too long");
    const pieces: Uint8Array[] = [this.#rest];
    for (let have = this.#rest.length; have < length; ) {
      const next = await this.#source.next();
      if (next.done === true) throw new MalformedError("it is truncated");
      pieces.push(next.value);
      have += next.value.length;
    }
    this.#crc = this.checksum();
    this.#piece = Buffer.concat(pieces);
    this.#rest = this.#piece;
  }
}

/**
 * Decompresses LZF. A byte below 32 says how many bytes follow as they are, less one. Any other
 * begins a copy of earlier output: 3 bits for the length, and 13 for how far back.
 */
function unpacked(packed: Buffer, length: number): Buffer {
  if (length > EXPANSION_MAX * packed.length) {
    throw new MalformedError("a compressed string is too short");
  }
  const out = Buffer.alloc(length);
  let at = 0;
  const next = () => packed[at++] ?? 0;
  for (let end = 0; end < length; ) {
    if (at >= packed.length) throw new MalformedError("a compressed string is too short");
    const control = next();
    if (control < 32) {
      end += packed.copy(out, end, at, at + control + 1);
      at += control + 1;
      continue;
    }
    const count = 2 + (control < 0xe0 ? control >> 5 : 7 + next());
    const from = end - ((control & 0x1f) << 8) - next() - 1;
    // The copy may overlap itself, so that it repeats.
    for (let copied = 0; copied < count; copied++) out[end++] = out[from + copied] ?? 0;
  }
  return out;
}
