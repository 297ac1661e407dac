/**
 * Pagination cursors, which hold a list's position and revision. They are opaque to clients and
 * work on every node. They are not secret, because a forged cursor grants no additional access.
 *
 * ```
 * cursor = base64url of: format (u8, 1), revision (varint), range (u32), position (sized),
 *          checksum of all before it (u32)
 * range  = checksum of the query
 * ```
 */
import { ByteReader, ByteWriter, MalformedError } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { isKeySize, type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { type PageQuery, spanOf } from "../../core/kv/mvcc/query.ts";
import { scanForQuery } from "../../core/kv/mvcc/range.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import type { ServiceError } from "../../net/request/errors.ts";
import { invalidParam } from "../errors.ts";

/** A position in a paginated list. */
export interface CursorPosition {
  readonly revision: number;
  /** The first key of the next page. In reverse order, the next page ends before this key. */
  readonly position: Key;
}

const FORMAT = 1;
const CHECKSUM_BYTES = 4;

/** Encodes a cursor for a position in the list that `query` selects. */
export function encodeCursor(query: PageQuery, { revision, position }: CursorPosition): string {
  const out = new ByteWriter();
  out.u8(FORMAT);
  out.varint(revision);
  out.u32(checksumOf(query));
  out.sizedString(position);
  out.u32(crc32c(out.finish()));
  return bufferOf(out.finish()).toString("base64url");
}

/** Decodes a cursor. Throws ServiceError if it does not belong to this list. */
export function decodeCursor(cursor: string, query: PageQuery): CursorPosition {
  const { checksum, ...place } = read(cursor);
  const { start, end } = spanOf(query);
  const isInside = place.position >= start && (end === null || place.position <= end);
  if (checksum === checksumOf(query) && isInside) return place;
  throw invalidParam(
    "the cursor belongs to another list: repeat all parameters of the first request",
  );
}

/** A cursor that holds only a key. */
export function encodeKeyCursor(key: Key): string {
  return Buffer.from(key, "latin1").toString("base64url");
}

/** Decodes a cursor that holds only a key. Throws ServiceError. */
export function decodeKeyCursor(cursor: string): Key {
  const bytes = cursorBytes(cursor);
  if (isKeySize(bytes.length)) return keyFromBytes(bytes);
  throw invalidCursor();
}

function cursorBytes(cursor: string): Buffer {
  const bytes = Buffer.from(cursor, "base64url");
  // `Buffer.from` ignores characters that are not base64url.
  if (bytes.toString("base64url") === cursor) return bytes;
  throw invalidCursor();
}

/** The error for a corrupt cursor. */
export function invalidCursor(): ServiceError {
  return invalidParam("the cursor is invalid: pass the one from the previous page unchanged");
}

function read(cursor: string): CursorPosition & { readonly checksum: number } {
  const bytes = cursorBytes(cursor);
  if (bytes.length < CHECKSUM_BYTES) throw invalidCursor();
  const end = bytes.length - CHECKSUM_BYTES;
  if (bytes.readUInt32BE(end) !== crc32c(bytes.subarray(0, end))) throw invalidCursor();
  try {
    const source = new ByteReader(bytes.subarray(0, end));
    if (source.u8() !== FORMAT) throw invalidCursor();
    const revision = source.varint();
    const checksum = source.u32();
    const position = keyFromBytes(source.sized());
    source.end();
    return { revision, checksum, position };
  } catch (error) {
    throw error instanceof MalformedError ? invalidCursor() : error;
  }
}

/** The checksum of everything that selects and sorts the entries. */
function checksumOf(query: PageQuery): number {
  const { start, end, isReverse, since } = scanForQuery(query);
  const out = new ByteWriter();
  out.sizedString(start);
  out.u8(end === null ? 0 : 1);
  out.sizedString(end ?? "");
  out.u8(isReverse ? 1 : 0);
  out.varint(since);
  out.varint(query.grouping?.prefixBytes ?? 0);
  out.sizedString(query.grouping?.delimiter ?? "");
  return crc32c(out.finish());
}
