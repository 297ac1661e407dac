/**
 * Divides bytes into sectors, to tell data that was never written from damaged data.
 *
 * A disk writes a sector of 512 bytes completely or not at all, and an unfinished append may have
 * written any of its sectors. Every sector begins with the four-byte tag of its append. A tag is
 * never zero, so a sector of zeros was never written.
 */
import { assert } from "../../lib/assert.ts";
import { BytePool, putU32 } from "../../lib/bytes.ts";

export const SECTOR_BYTES = 512;
/** The tag at the beginning of each sector. */
export const TAG_BYTES = 4;
const CONTENT_BYTES = SECTOR_BYTES - TAG_BYTES;
/** Pooled, because sector buffers are short-lived. */
const pool = new BytePool(256 * 1024);

/** The size of the sectors for `length` bytes. */
export function sectorsFor(length: number): number {
  return Math.ceil(length / CONTENT_BYTES) * SECTOR_BYTES;
}

/** The unused end of the last sector, where `sectors` hold `length` bytes. */
export function paddingOf(sectors: Uint8Array, length: number): Uint8Array {
  return sectors.subarray(length + (sectors.length / SECTOR_BYTES) * TAG_BYTES);
}

/** Writes bytes into tagged sectors, and pads the last sector with zeros. */
export class SectorWriter {
  private readonly buffer: Uint8Array;
  private readonly tag: number;
  private at = 0;

  /** Exactly `length` bytes must be put. */
  constructor(length: number, tag: number) {
    this.buffer = pool.take(sectorsFor(length));
    this.tag = tag;
  }

  put(bytes: Uint8Array): void {
    let from = 0;
    while (from < bytes.length) {
      if (this.at % SECTOR_BYTES === 0) {
        putU32(this.buffer, this.at, this.tag);
        this.at += TAG_BYTES;
      }
      const count = Math.min(SECTOR_BYTES - (this.at % SECTOR_BYTES), bytes.length - from);
      this.buffer.set(count === bytes.length ? bytes : bytes.subarray(from, from + count), this.at);
      this.at += count;
      from += count;
    }
  }

  /** The bytes that have been written so far, with their tags. */
  get written(): Uint8Array {
    return this.buffer.subarray(0, this.at);
  }

  finish(): Uint8Array {
    assert(this.buffer.length - this.at < SECTOR_BYTES, "fewer bytes were written than declared");
    return this.buffer;
  }
}

/** Reads the content of sectors, without their tags. */
export class SectorReader {
  private readonly source: Uint8Array;
  private at: number;

  /** `offset` is the start of a sector. */
  constructor(source: Uint8Array, offset: number) {
    this.source = source;
    this.at = offset;
  }

  /** Copies the next `count` bytes into `bytes`, and returns it. The source must have that many. */
  take(count: number, bytes: Uint8Array = new Uint8Array(count)): Uint8Array {
    let filled = 0;
    while (filled < count) {
      if (this.at % SECTOR_BYTES === 0) this.at += TAG_BYTES;
      const part = Math.min(SECTOR_BYTES - (this.at % SECTOR_BYTES), count - filled);
      assert(this.at + part <= this.source.length, "cannot read past the last sector");
      bytes.set(this.source.subarray(this.at, this.at + part), filled);
      this.at += part;
      filled += part;
    }
    return bytes;
  }

  /**
   * Like `take`, but avoids an allocation: moves the content over the sector tags within the
   * source, and returns a view of the source.
   */
  takeInPlace(count: number): Uint8Array {
    const { source, at: start } = this;
    let at = start;
    for (let end = start; end < start + count; ) {
      if (at % SECTOR_BYTES === 0) at += TAG_BYTES;
      const part = Math.min(SECTOR_BYTES - (at % SECTOR_BYTES), start + count - end);
      source.copyWithin(end, at, at + part);
      at += part;
      end += part;
    }
    assert(at <= source.length, "cannot read past the last sector");
    this.at = at;
    return source.subarray(start, start + count);
  }
}

/** `written`: the sector has the expected tag. `blank`: it is all zeros. `foreign`: neither. */
export type SectorState = "written" | "blank" | "foreign";

/** Classifies the sector at `offset`, which must lie entirely within `source`. */
export function sectorState(source: Uint8Array, offset: number, tag: number): SectorState {
  let found = 0;
  for (let at = offset; at < offset + TAG_BYTES; at++) found = (found << 8) | (source[at] ?? 0);
  if (found >>> 0 === tag) return "written";
  for (let at = offset; at < offset + SECTOR_BYTES; at++) if (source[at] !== 0) return "foreign";
  return "blank";
}

/** Sets two bits, so that neither a flipped bit nor a lost byte can make the tag zero. */
export function checksumToTag(checksum: number): number {
  return (checksum | 0x8000_0001) >>> 0;
}
