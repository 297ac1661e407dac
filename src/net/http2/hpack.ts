/** Header compression (RFC 7541). */
import { byteString, byteStringToBytes } from "../../lib/bytes.ts";
import { type Field, headerField } from "./fields.ts";
import { decodeHuffman } from "./huffman.ts";
import { ConnectionError, ErrorCode, TABLE_BYTES } from "./protocol.ts";

/** Appendix A. The first entry has index 1. */
const STATIC: readonly Field[] = `
  :authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https
  :status=200 :status=204 :status=206 :status=304 :status=400 :status=404 :status=500
  accept-charset accept-encoding=gzip,_deflate accept-language accept-ranges accept
  access-control-allow-origin age allow authorization cache-control content-disposition
  content-encoding content-language content-length content-location content-range content-type
  cookie date etag expect expires from host if-match if-modified-since if-none-match if-range
  if-unmodified-since last-modified link location max-forwards proxy-authenticate
  proxy-authorization range referer refresh retry-after server set-cookie
  strict-transport-security transfer-encoding user-agent vary via www-authenticate`
  .trim()
  .split(/\s+/)
  .map((entry) => {
    const [name = "", value = ""] = entry.split("=");
    return headerField(name, value.replace("_", " "));
  });

/** The leading bits identify the type of a field representation (section 6). */
const INDEXED = 0x80;
const WITH_INDEXING = 0x40;
const SIZE_UPDATE = 0x20;
const HUFFMAN = 0x80;
/** Limits integers to about 2^28, which is more than any table, index or string needs. */
const INTEGER_SHIFT_MAX = 21;

/** Sets the size of the dynamic table to 0, at the start of a block. */
export const EMPTY_TABLE = Uint8Array.of(SIZE_UPDATE);

/** Decodes the header blocks of one connection, which must come in order. */
export class HpackDecoder {
  private readonly listBytesMax: number;
  /** The dynamic table, the oldest entry first. */
  private readonly table: Field[] = [];
  private tableBytes = 0;
  private tableBytesMax = TABLE_BYTES;
  private offset = 0;

  constructor(listBytesMax: number) {
    this.listBytesMax = listBytesMax;
  }

  /**
   * Decodes a header block. Returns null if its fields exceed `listBytesMax`, but still reads the
   * block to its end, so that the next one can be decoded. Throws ConnectionError.
   */
  decode(block: Uint8Array): Field[] | null {
    const fields: Field[] = [];
    let bytes = 0;
    for (this.offset = 0; this.offset < block.length; ) {
      const first = block[this.offset] ?? 0;
      if (first >= SIZE_UPDATE && first < WITH_INDEXING) {
        if (bytes > 0) throw invalid("a table size update follows a field");
        this.resize(this.integer(block, 0x1f));
        continue;
      }
      const field = first >= INDEXED ? this.at(this.integer(block, 0x7f)) : this.literal(block);
      bytes += field.bytes;
      if (bytes <= this.listBytesMax) fields.push(field);
    }
    return bytes <= this.listBytesMax ? fields : null;
  }

  private literal(block: Uint8Array): Field {
    const isIndexing = (block[this.offset] ?? 0) >= WITH_INDEXING;
    const index = this.integer(block, isIndexing ? 0x3f : 0x0f);
    const name = index === 0 ? this.string(block) : this.at(index).name;
    const field = headerField(name, this.string(block));
    if (isIndexing) {
      this.table.push(field);
      this.tableBytes += field.bytes;
      this.evict();
    }
    return field;
  }

  private at(index: number): Field {
    const offset = index <= STATIC.length ? index - 1 : this.table.length + STATIC.length - index;
    const field = (index <= STATIC.length ? STATIC : this.table)[offset];
    if (field === undefined) throw invalid("an index is not in the table");
    return field;
  }

  private resize(bytes: number): void {
    if (bytes > TABLE_BYTES) throw invalid("the table is larger than SETTINGS allow");
    this.tableBytesMax = bytes;
    this.evict();
  }

  private evict(): void {
    while (this.tableBytes > this.tableBytesMax) this.tableBytes -= this.table.shift()?.bytes ?? 0;
  }

  private integer(block: Uint8Array, mask: number): number {
    let value = this.byte(block) & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= INTEGER_SHIFT_MAX; shift += 7) {
      const byte = this.byte(block);
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw invalid("an integer is too large");
  }

  private string(block: Uint8Array): string {
    const isHuffman = (block[this.offset] ?? 0) >= HUFFMAN;
    const length = this.integer(block, 0x7f);
    const start = this.offset;
    this.offset += length;
    if (this.offset > block.length) throw invalid("a header block is cut off");
    if (isHuffman) return decodeHuffman(block, start, this.offset);
    return byteString(block, start, this.offset);
  }

  private byte(block: Uint8Array): number {
    const byte = block[this.offset++];
    if (byte === undefined) throw invalid("a header block is cut off");
    return byte;
  }
}

function invalid(message: string): ConnectionError {
  return new ConnectionError(ErrorCode.compression, message);
}

/** The first index of each name in the static table. */
const STATIC_INDEXES = new Map(STATIC.map(({ name }, at) => [name, at + 1] as const).toReversed());

/**
 * Encodes fields, given as byte strings with lower-case names. It uses no dynamic table, so a block
 * can be encoded once and sent on any connection.
 */
export function encodeFields(fields: Iterable<readonly [string, string]>): Uint8Array {
  let block = "";
  for (const [name, value] of fields) {
    const index = STATIC_INDEXES.get(name) ?? 0;
    if (index > 0 && STATIC[index - 1]?.value === value)
      block += String.fromCharCode(INDEXED | index);
    else block += integerOf(index, 0x0f) + (index === 0 ? stringOf(name) : "") + stringOf(value);
  }
  return byteStringToBytes(block);
}

function stringOf(text: string): string {
  return integerOf(text.length, 0x7f) + text;
}

function integerOf(value: number, mask: number): string {
  if (value < mask) return String.fromCharCode(value);
  const bytes = [mask];
  let rest = value - mask;
  for (; rest >= 0x80; rest >>= 7) bytes.push(0x80 | (rest & 0x7f));
  return String.fromCharCode(...bytes, rest);
}
