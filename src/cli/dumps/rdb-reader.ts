/** Reads the primitive encodings of a Redis RDB file: lengths and optionally compressed strings. */
import { Buffer } from "node:buffer";
import { MalformedError } from "../../lib/bytes.ts";
import { crc64 } from "./crc64.ts";

/** Special string encodings. They follow the two high bits `11` in the length byte. */
const INT8 = 0;
const INT16 = 1;
const INT32 = 2;
const COMPRESSED = 3;
/** The maximum LZF compression ratio: 3 bytes can expand to 264. */
const EXPANSION_MAX = 88;
/** Redis allows 512 MiB by default. A damaged length must not use up the memory. */
const STRING_BYTES_MAX = 2 ** 32;

/** A streaming reader. Every read rejects with MalformedError if the file is truncated. */
export class RdbReader {
  readonly #source: AsyncIterator<Uint8Array>;
  /** The current chunk, whose unread part begins at `#at`. `#crc` covers all earlier chunks. */
  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;
  #crc = 0n;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  async take(length: number): Promise<Buffer> {
    if (this.#at + length > this.#chunk.length) await this.#fill(length);
    this.#at += length;
    return this.#chunk.subarray(this.#at - length, this.#at);
  }

  /** Returns the checksum of all bytes read so far. */
  checksum(): bigint {
    return crc64(this.#crc, this.#chunk.subarray(0, this.#at));
  }

  async byte(): Promise<number> {
    if (this.#at === this.#chunk.length) await this.#fill(1);
    return this.#chunk.readUInt8(this.#at++);
  }

  /** Reads a length-encoded unsigned integer. */
  async number(): Promise<number> {
    const first = await this.byte();
    const length = await this.#decodeLength(first);
    if (length === null) throw new MalformedError("found a string where a number was expected");
    return length;
  }

  async string(): Promise<Buffer> {
    const first = await this.byte();
    const length = await this.#decodeLength(first);
    return length === null ? this.#encodedString(first & 0x3f) : this.take(length);
  }

  /** Reads the rest of a length. Returns null if `first` marks a specially encoded string. */
  async #decodeLength(first: number): Promise<number | null> {
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | (await this.byte());
    if (first === 0x80) return (await this.take(4)).readUInt32BE();
    if (first === 0x81) return Number((await this.take(8)).readBigUInt64BE());
    if (first >= 0xc0) return null;
    throw new MalformedError("a length has an unknown form");
  }

  async #encodedString(encoding: number): Promise<Buffer> {
    if (encoding === INT8) return Buffer.from(String((await this.take(1)).readInt8()));
    if (encoding === INT16) return Buffer.from(String((await this.take(2)).readInt16LE()));
    if (encoding === INT32) return Buffer.from(String((await this.take(4)).readInt32LE()));
    if (encoding !== COMPRESSED) throw new MalformedError("a string has an unknown encoding");
    const packed = await this.number();
    const length = await this.number();
    return decompressLzf(await this.take(packed), length);
  }

  async #fill(length: number): Promise<void> {
    if (length > STRING_BYTES_MAX) throw new MalformedError("a string is too long");
    const rest = this.#chunk.subarray(this.#at);
    const chunks: Uint8Array[] = [rest];
    for (let have = rest.length; have < length; ) {
      const next = await this.#source.next();
      if (next.done === true) throw new MalformedError("it is truncated");
      chunks.push(next.value);
      have += next.value.length;
    }
    this.#crc = this.checksum();
    this.#chunk = Buffer.concat(chunks);
    this.#at = 0;
  }
}

/**
 * Decompresses LZF. A control byte below 32 is followed by that number plus one of literal bytes.
 * Any other control byte starts a back reference: 3 bits of length and 13 bits of offset.
 */
function decompressLzf(packed: Buffer, length: number): Buffer {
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
    // Copies byte by byte, because the source may overlap the destination.
    for (let copied = 0; copied < count; copied++) out[end++] = out[from + copied] ?? 0;
  }
  return out;
}
