/**
 * Reads etcd's write-ahead log.
 *
 * ```
 * file    frames, and then zeros or nothing
 * frame   length of the record (7, little-endian), 0x80 plus the length of the padding or 0 (1),
 *           walpb.Record, padding
 * ```
 *
 * The checksum of a record is the CRC-32C of the data of all records so far. Each file begins with
 * a record that has only the checksum of the files before.
 */
import { MalformedError, type Uint64 } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { ByteSource } from "./bolt-reader.ts";
import { DecodedMessage } from "./protobuf.ts";

export type WalRecord =
  | { readonly type: "ids"; readonly memberId: Uint64; readonly clusterId: Uint64 }
  /** An entry replaces all earlier entries with the same or a higher index. */
  | {
      readonly type: "entry";
      readonly index: number;
      readonly term: number;
      readonly kind: number;
      readonly data: Uint8Array;
    }
  | { readonly type: "state"; readonly term: number; readonly commit: number }
  /** A snapshot record. etcd 3.4 leaves its ConfState empty. */
  | ({ readonly type: "snapshot"; readonly index: number; readonly term: number } & ConfState);

export interface ConfState {
  readonly voters: readonly bigint[];
  readonly learners: readonly bigint[];
}

/** The kinds of entries. */
export const Entry = { request: 0, memberChange: 1 } as const;

const RecordType = { ids: 1, entry: 2, state: 3, checksum: 4, snapshot: 5 } as const;
const LENGTH_BYTES = 8;
const READ_BYTES = 1024 * 1024;

/** The records of these files, which must be in order. Throws MalformedError. */
export function* walRecords(files: Iterable<ByteSource>): Generator<WalRecord, void> {
  let checksum: number | null = null;
  for (const file of files) {
    for (const frame of framesOf(file)) {
      const record = new DecodedMessage(frame);
      const [type, expected, data] = [record.number(1), record.number(2), record.bytes(3)];
      checksum =
        type === RecordType.checksum ? (checksum ?? expected) : crc32c(data, checksum ?? 0);
      if (checksum !== expected) throw new MalformedError("the checksum of a record is wrong");
      if (type !== RecordType.checksum) yield decodeRecord(type, new DecodedMessage(data));
    }
  }
}

function* framesOf(file: ByteSource): Generator<Uint8Array, void> {
  let block: Buffer = Buffer.alloc(0);
  let blockAt = 0;
  const read = (at: number, length: number) => {
    if (at + length > file.size) throw new MalformedError("a record is cut off");
    if (at + length > blockAt + block.length) {
      block = file.read(at, Math.min(Math.max(length, READ_BYTES), file.size - at));
      blockAt = at;
    }
    return block.subarray(at - blockAt, at - blockAt + length);
  };
  for (let at = 0; at < file.size; ) {
    const head = read(at, LENGTH_BYTES);
    const length = head.readUIntLE(0, 6) + head.readUInt8(6) * 2 ** 48;
    if (length === 0) return;
    yield read(at + LENGTH_BYTES, length);
    at += LENGTH_BYTES + length + (head.readUInt8(7) & 0x07);
  }
}

function decodeRecord(type: number, fields: DecodedMessage): WalRecord {
  switch (type) {
    case RecordType.ids:
      return { type: "ids", memberId: fields.uint64(1), clusterId: fields.uint64(2) };
    case RecordType.entry:
      return {
        type: "entry",
        kind: fields.number(1),
        term: fields.number(2),
        index: fields.number(3),
        data: fields.bytes(4),
      };
    case RecordType.state:
      return { type: "state", term: fields.number(1), commit: fields.number(3) };
    case RecordType.snapshot: {
      const confState = decodeConfState(fields.message(3));
      return { type: "snapshot", index: fields.number(1), term: fields.number(2), ...confState };
    }
    default:
      throw new MalformedError(`a record of type ${type}`);
  }
}

export function decodeConfState(fields: DecodedMessage): ConfState {
  return { voters: fields.allUint64(1).map(BigInt), learners: fields.allUint64(2).map(BigInt) };
}
