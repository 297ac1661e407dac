/**
 * Log entries, and their encoding, which is the same on disk and on the network.
 *
 * ```
 * offset  size  what (numbers are big-endian)
 *      0     4  CRC-32C of everything after this field
 *      4     4  length of the data
 *      8     1  kind: 0 no-op, 1 command, 2 configuration, 3 recovery request
 *      9     8  index
 *     17     8  term
 *     25     8  cluster time, milliseconds
 *     33     …  data
 * ```
 *
 * The leader computes the checksum once. Every follower checks it when the entry arrives and when
 * it reads its disk, so damage anywhere between the leader's memory and a follower's disk is found.
 * The checksum covers the index, so an entry in the wrong place is found too.
 */
import {
  BytePool,
  ByteReader,
  ByteWriter,
  getU32,
  getU64,
  MalformedError,
  NewerFormatError,
  putU32,
  putU64,
} from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { decodeConfiguration } from "./membership.ts";
import { type ClusterTime, type Index, isNodeId, type NodeId, type Term } from "./types.ts";

/**
 * `noop` starts a term, `command` is for the state machine, `config` is a Configuration, `recovery`
 * is the request of a recovering node (recovering.ts).
 */
export type EntryKind = "noop" | "command" | "config" | "recovery";

/** One entry. Immutable; `data` is a part of `bytes`. */
export interface Entry {
  readonly index: Index;
  readonly term: Term;
  readonly time: ClusterTime;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
  /** The whole encoding. */
  readonly bytes: Uint8Array;
}

/** An entry that has yet to be encoded. */
export type EntryFields = Omit<Entry, "bytes">;

export const ENTRY_HEADER_BYTES = 33;
/** The size limit of an entry's data: an HTTP body of at most 8 MiB, plus room for overhead. */
export const ENTRY_DATA_BYTES_MAX = 16 * 1024 * 1024;

const KINDS: readonly EntryKind[] = ["noop", "command", "config", "recovery"];
/**
 * Entries share large buffers, because the log drops old entries in bulk. The store references
 * values inside these buffers instead of copying them.
 */
const pool = new BytePool(1024 * 1024);

/** Allocates memory for encoded entries. The bytes must not change after decoding. */
export function entryMemory(length: number): Uint8Array {
  return pool.take(length);
}

/** Like `decodeEntry`, but copies `bytes` first. */
export function decodeEntryCopy(bytes: Uint8Array): Entry {
  const copy = entryMemory(bytes.length);
  copy.set(bytes);
  return decodeEntry(copy);
}

/** Makes an entry with a copy of `data`, so the caller may reuse its buffer. */
export function makeEntry(fields: EntryFields): Entry {
  const { index, term, time, kind } = fields;
  const bytes = entryMemory(ENTRY_HEADER_BYTES + fields.data.length);
  putU32(bytes, 4, fields.data.length);
  bytes[8] = KINDS.indexOf(kind);
  putU64(bytes, 9, index);
  putU64(bytes, 17, term);
  putU64(bytes, 25, time);
  bytes.set(fields.data, ENTRY_HEADER_BYTES);
  putU32(bytes, 0, crc32c(bytes.subarray(4)));
  return { index, term, time, kind, data: bytes.subarray(ENTRY_HEADER_BYTES), bytes };
}

/** Returns the length of the entry at `offset`, or null if its header is incomplete. */
export function entryLength(source: Uint8Array, offset: number): number | null {
  if (source.length - offset < ENTRY_HEADER_BYTES) return null;
  return ENTRY_HEADER_BYTES + getU32(source, offset + 4);
}

/**
 * Reads the entry that fills `bytes` exactly. The entry keeps `bytes`, which must never change.
 * Throws MalformedError if the checksum, the length, a field or the data is wrong,
 * and NewerFormatError if the kind is unknown.
 */
export function decodeEntry(bytes: Uint8Array): Entry {
  if (entryLength(bytes, 0) !== bytes.length) throw new MalformedError("entry length is wrong");
  if (getU32(bytes, 0) !== crc32c(bytes.subarray(4))) {
    throw new MalformedError("entry checksum is wrong");
  }
  const entry = viewEntry(bytes);
  if (entry.kind === "config") decodeConfiguration(entry.data);
  if (entry.kind === "recovery") decodeRecoveryRequest(entry.data);
  return entry;
}

/** Like `decodeEntry`, for bytes whose length, checksum and data need no check. */
export function viewEntry(bytes: Uint8Array): Entry {
  const kind = KINDS[bytes[8] ?? 0];
  if (kind === undefined) throw new NewerFormatError(`an entry of kind ${bytes[8]}`);
  return {
    index: getU64(bytes, 9) as Index,
    term: getU64(bytes, 17) as Term,
    time: getU64(bytes, 25) as ClusterTime,
    kind,
    data: bytes.subarray(ENTRY_HEADER_BYTES),
    bytes,
  };
}

/** The data of a `recovery` entry: a node that lost its log asks to count toward quorums again. */
export interface RecoveryRequest {
  readonly id: NodeId;
  /** The new incarnation that the node chose after the data loss. */
  readonly incarnation: string;
}

export function encodeRecoveryRequest({ id, incarnation }: RecoveryRequest): Uint8Array {
  const out = new ByteWriter();
  out.sizedString(id);
  out.sizedString(incarnation);
  return out.finish();
}

/** Throws MalformedError. */
export function decodeRecoveryRequest(bytes: Uint8Array): RecoveryRequest {
  const reader = new ByteReader(bytes);
  const id = reader.sizedString();
  const incarnation = reader.sizedString();
  reader.end();
  if (!isNodeId(id)) throw new MalformedError("a recovery request without a node");
  return { id, incarnation };
}
