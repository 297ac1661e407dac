/**
 * One append to the log file, containing all writes that queued up during the previous append.
 *
 * A batch is laid out in sectors (sector.ts). Its content, numbers being big-endian:
 *
 * ```
 * offset  size  what
 *      0     4  magic and version: "QWL", 1
 *      4     4  CRC-32C of the header after this field
 *      8     8  sequence number of the segment it is in
 *     16     8  offset of the batch in that file
 *     24     4  chain: the CRC at 4 of the batch before, also across segments; 0 in the first ever
 *     28     4  length of the state, which follows the header
 *     32     4  length of the entries, which follow the state
 *     36     4  CRC-32C of the batch as it is on disk, from the byte after the header to the end
 *     40     …  state: those of the following that exist, in this order
 *                 1 byte: bit 0 hard state, bit 1 position, bit 2 reset, bit 3 log format 2
 *                 hard state: term (8), vote (length as varint, name; empty: none)
 *                 position: index (8), term (8)
 *                 reset: index (8), term (8)
 *      …     …  entries, each in its own encoding (src/core/raft/entry.ts), one after another
 *      …     …  padding, which may end with a commit record (commit-record.ts)
 * ```
 *
 * The header has the location, which shows whether a batch was moved. The chain names the batch
 * before, which shows whether one was left out, repeated or exchanged. See docs/STORAGE.md.
 */
import { assert, must } from "../../lib/assert.ts";
import {
  BytePool,
  ByteReader,
  ByteWriter,
  MalformedError,
  catchMalformed,
  getU32,
  NewerFormatError,
  putU32,
  putU64,
} from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { decodeEntry, type Entry, entryLength, entryMemory } from "../raft/entry.ts";
import { asIndex, asTerm, type HardState, isNodeId, type Position } from "../raft/types.ts";
import { type CommitRecord, putCommitRecord, readCommitRecord } from "./commit-record.ts";
import { isFiller } from "./filler.ts";
import {
  checksumToTag,
  paddingOf,
  SECTOR_BYTES,
  SectorReader,
  sectorsFor,
  sectorState,
  SectorWriter,
  TAG_BYTES,
} from "./sector.ts";

/** The content of one append. Its parts take effect in this order. */
export interface Batch {
  /** The new term and vote, or null if they have not changed. */
  readonly hardState: HardState | null;
  /** The end of the log before this batch. Only the first batch of a segment has it. */
  readonly position: Position | null;
  /** The position of a snapshot that replaces the whole log, or null if there is none. */
  readonly reset: Position | null;
  /** The entries to append. Each one replaces any entry with the same index, and all later ones. */
  readonly entries: readonly Entry[];
  /** The commit record. It is written only if it fits into the padding. */
  readonly commit: CommitRecord | null;
  /**
   * Marks log format 2, in which filler may follow. Earlier releases refuse a marked batch as too
   * new, before they reach the filler and mistake it for damage.
   */
  readonly allowsFiller: boolean;
}

/** The position of a batch on disk, with the checksum of the previous batch. */
export interface BatchLocation {
  readonly segment: number;
  readonly offset: number;
  /** The checksum of the batch before; 0 for the first ever. */
  readonly chain: number;
}

/** A location whose `chain` is null if the previous batch is unknown. */
export type UnchainedLocation = Omit<BatchLocation, "chain"> & { readonly chain: number | null };

/** An encoded batch. Its `checksum` becomes the `chain` field of the next batch. */
export interface EncodedBatch {
  readonly bytes: Uint8Array;
  readonly checksum: number;
  /** The commit record that the bytes contain. */
  readonly commit: CommitRecord | null;
}

export type ReadBatch =
  | {
      readonly kind: "whole";
      readonly batch: Batch;
      readonly end: number;
      readonly checksum: number;
    }
  /** Some sectors were never written, as after an unfinished append. */
  | { readonly kind: "torn" }
  /** The rest of the file is intact filler. */
  | { readonly kind: "filler" }
  | { readonly kind: "damaged"; readonly offset: number; readonly what: string }
  /** A newer version has written the batch. */
  | { readonly kind: "newer"; readonly offset: number; readonly what: string };

/** The end of a batch, and its checksums. */
export interface BatchHead {
  readonly end: number;
  readonly checksum: number;
  readonly contentChecksum: number;
}

const MAGIC = 0x51574c01;
const HEADER_BYTES = 40;
/** `contentChecksum` covers the bytes from here to the end of the batch. */
export const HEAD_BYTES = TAG_BYTES + HEADER_BYTES;
const CHAIN_AT = 24;
const STATE_LENGTH_AT = 28;
const ENTRIES_LENGTH_AT = 32;
const CONTENT_CHECKSUM_AT = 36;
/**
 * The entries of a batch below this size are copied when they are read, so that they do not keep a
 * segment that is mostly padding in memory.
 */
const IN_PLACE_BYTES_MIN = 4 * 1024;
/** About 15 ms of encoding on a slow CPU. A single larger entry may exceed it. */
const SLICE_BYTES = 2 * 1024 * 1024;
const WITH_HARD_STATE = 1;
const WITH_POSITION = 2;
const WITH_RESET = 4;
const ALLOWS_FILLER = 8;

/** Pooled, because V8 must move a small standalone array off its heap before creating a view. */
const pool = new BytePool();

/** Yields between slices of the entries. A batch of the usual size is a single slice. */
export function* encodeBatchInSlices(
  batch: Batch,
  location: BatchLocation,
): Generator<void, EncodedBatch> {
  const state = encodeState(batch);
  let entriesLength = 0;
  for (const entry of batch.entries) entriesLength += entry.bytes.length;
  assert(entriesLength < 2 ** 32, "the batch exceeds 4 GiB");
  const header = new ByteWriter(pool.take(HEADER_BYTES));
  header.u32(MAGIC);
  header.u32(0);
  header.u64(location.segment);
  header.u64(location.offset);
  header.u32(location.chain);
  header.u32(state.length);
  header.u32(entriesLength);
  header.u32(0);

  const length = HEADER_BYTES + state.length + entriesLength;
  const sectors = new SectorWriter(length, tagAt(location));
  sectors.put(header.finish());
  sectors.put(state);
  let contentChecksum = 0;
  let checksumEnd = HEAD_BYTES;
  let sliceBytes = 0;
  for (const entry of batch.entries) {
    if (sliceBytes > 0 && sliceBytes + entry.bytes.length > SLICE_BYTES) {
      const { written } = sectors;
      contentChecksum = crc32c(written.subarray(checksumEnd), contentChecksum);
      checksumEnd = written.length;
      sliceBytes = 0;
      yield;
    }
    sectors.put(entry.bytes);
    sliceBytes += entry.bytes.length;
  }
  const bytes = sectors.finish();
  const commit = batch.commit && putCommitRecord(paddingOf(bytes, length), batch.commit);

  // The header checksum covers the content checksum, so it is computed last.
  header.setU32(CONTENT_CHECKSUM_AT, crc32c(bytes.subarray(checksumEnd), contentChecksum));
  const checksum = headerChecksum(header.finish());
  header.setU32(4, checksum);
  bytes.set(header.finish(), TAG_BYTES);
  return { bytes, checksum, commit };
}

/**
 * Reads the batch at `location`. The file must consist of whole sectors, and reach that offset. If
 * `isDisposable` is true, `file` may be overwritten, which avoids copying large entries.
 */
export function readBatch(
  file: Uint8Array,
  location: UnchainedLocation,
  isDisposable = false,
): ReadBatch {
  const { segment, offset } = location;
  // The oldest segment has no predecessor, so its chain value is read from the batch itself.
  const chain = location.chain ?? viewOf(file).getUint32(offset + TAG_BYTES + CHAIN_AT);
  const expected: BatchLocation = { segment, offset, chain };
  const state = sectorState(file, offset, tagAt(expected));
  if (state === "foreign" && !isFillerAt(file, expected, offset)) {
    return damaged(offset, "another batch belongs here");
  }
  if (state === "written") return readFrom(file, expected, isDisposable);
  if (location.chain === null) return damaged(offset, "the segment's first batch is missing");
  if (isFiller(file.subarray(offset), segment, offset)) return { kind: "filler" };
  return must(checkSectors(file, expected, file.length), "the first sector is missing");
}

/** Parses the first sector of a batch. Returns null if it is damaged or from another batch. */
export function readHead(sector: Uint8Array, location: UnchainedLocation): BatchHead | null {
  const bytes = sector.subarray(TAG_BYTES, HEAD_BYTES);
  const chain = location.chain ?? viewOf(bytes).getUint32(CHAIN_AT);
  const expected: BatchLocation = { ...location, chain };
  if (sectorState(sector, 0, tagAt(expected)) !== "written") return null;
  const header = decodeHeader(bytes, expected);
  if (header === null) return null;
  const { stateLength, entriesLength, checksum, contentChecksum } = header;
  const end = location.offset + sectorsFor(HEADER_BYTES + stateLength + entriesLength);
  return { end, checksum, contentChecksum };
}

/**
 * Parses a segment's first sector, and returns the log position before the segment and the end of
 * its first batch. Returns null if the sector is damaged. The position is unverified until the
 * whole batch is read.
 */
export function readSegmentStart(
  sector: Uint8Array,
  segment: number,
): { readonly position: Position; readonly end: number } | null {
  const isWhole = sector.length === SECTOR_BYTES;
  const head = isWhole ? readHead(sector, { segment, offset: 0, chain: null }) : null;
  if (head === null) return null;
  const stateLength = viewOf(sector).getUint32(TAG_BYTES + STATE_LENGTH_AT);
  let position = null as Position | null;
  catchMalformed(() => {
    const state = decodeState(sector.subarray(HEAD_BYTES, HEAD_BYTES + stateLength));
    position = state.reset ?? state.position;
  });
  return position && { position, end: head.end };
}

/** Decodes the sectors of one batch, and may overwrite them. Returns null if they are damaged. */
export function decodeBatch(sectors: Uint8Array, head: BatchHead): Batch | null {
  if (crc32c(sectors.subarray(HEAD_BYTES)) !== head.contentChecksum) return null;
  let batch = null as Batch | null;
  catchMalformed(() => void (batch = decodeContent(sectors, true)));
  return batch;
}

/** The entries of a damaged batch that precede the damage. Each has a checksum of its own. */
export function intactEntries(file: Uint8Array, location: UnchainedLocation): Entry[] {
  const { offset } = location;
  const head = readHead(file.subarray(offset), location);
  if (head === null) return [];
  const sectors = (Math.min(head.end, file.length) - offset) / SECTOR_BYTES;
  const content = new SectorReader(file, offset).take(sectors * (SECTOR_BYTES - TAG_BYTES));
  const start = HEADER_BYTES + viewOf(content).getUint32(STATE_LENGTH_AT);
  const entries: Entry[] = [];
  catchMalformed(() => void decodeEntries(content.subarray(start), entries));
  return entries;
}

function readFrom(file: Uint8Array, location: BatchLocation, isDisposable: boolean): ReadBatch {
  const { offset } = location;
  const header = decodeHeader(file.subarray(offset + TAG_BYTES, offset + HEAD_BYTES), location);
  if (header === null) return damaged(offset, "the batch's header is damaged");
  const { stateLength, entriesLength, checksum } = header;
  const length = HEADER_BYTES + stateLength + entriesLength;
  const end = offset + sectorsFor(length);
  const incomplete = checkSectors(file, location, end);
  if (incomplete !== null) return incomplete;
  const content = file.subarray(offset + HEAD_BYTES, end);
  if (crc32c(content) !== header.contentChecksum) {
    return damaged(offset, "the batch's checksum is wrong");
  }
  try {
    const batch = decodeContent(file.subarray(offset, end), isDisposable);
    return { kind: "whole", batch, end, checksum };
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    if (error instanceof NewerFormatError) return { kind: "newer", offset, what: error.message };
    return damaged(offset, error.message);
  }
}

function decodeContent(sectors: Uint8Array, isDisposable: boolean): Batch {
  const reader = new SectorReader(sectors, 0);
  const header = reader.take(HEADER_BYTES);
  const stateLength = getU32(header, STATE_LENGTH_AT);
  const entriesLength = getU32(header, ENTRIES_LENGTH_AT);
  const state = decodeState(reader.take(stateLength));
  const entries = decodeEntries(
    isDisposable && entriesLength >= IN_PLACE_BYTES_MIN
      ? reader.takeInPlace(entriesLength)
      : reader.take(entriesLength, entryMemory(entriesLength)),
  );
  const commit = readCommitRecord(paddingOf(sectors, HEADER_BYTES + stateLength + entriesLength));
  return { ...state, entries, commit };
}

/**
 * Returns null if all sectors of the batch have its tag, and `torn` if an unfinished append can
 * explain the missing ones. Appends never overlap, so only intact filler can follow an unfinished
 * one. It leaves zeros only where it extends the file, and then nothing follows.
 */
function checkSectors(file: Uint8Array, location: BatchLocation, end: number): ReadBatch | null {
  const tag = tagAt(location);
  let complete = end <= file.length;
  let hasZeros = false;
  for (let at = location.offset; at < Math.min(end, file.length); at += SECTOR_BYTES) {
    const state = sectorState(file, at, tag);
    if (state === "written") continue;
    complete = false;
    if (state === "blank") hasZeros = true;
    else if (!isFillerAt(file, location, at)) {
      return damaged(at, "this sector belongs to another batch");
    }
  }
  if (complete) return null;
  const rest = file.subarray(end);
  if (hasZeros ? rest.length > 0 : !isFiller(rest, location.segment, end)) {
    return damaged(location.offset, "a part of the batch is missing, yet more follows");
  }
  return { kind: "torn" };
}

function isFillerAt(file: Uint8Array, { segment }: BatchLocation, at: number): boolean {
  return isFiller(file.subarray(at, at + SECTOR_BYTES), segment, at);
}

function damaged(offset: number, what: string): ReadBatch {
  return { kind: "damaged", offset, what };
}

/**
 * The tag on each sector of a batch, derived from its location and the previous batch's checksum.
 */
function tagAt(location: BatchLocation): number {
  const bytes = new Uint8Array(20);
  putU64(bytes, 0, location.segment);
  putU64(bytes, 8, location.offset);
  putU32(bytes, 16, location.chain);
  return checksumToTag(crc32c(bytes));
}

interface Header {
  readonly stateLength: number;
  readonly entriesLength: number;
  readonly contentChecksum: number;
  readonly checksum: number;
}

/** Returns null if the header is damaged or belongs to another location. */
function decodeHeader(bytes: Uint8Array, { segment, offset, chain }: BatchLocation): Header | null {
  const reader = new ByteReader(bytes);
  if (reader.u32() !== MAGIC) return null;
  const checksum = reader.u32();
  if (checksum !== headerChecksum(bytes)) return null;
  if (reader.u64() !== segment || reader.u64() !== offset) return null;
  if (reader.u32() !== chain) return null;
  const [stateLength, entriesLength, contentChecksum] = [reader.u32(), reader.u32(), reader.u32()];
  return { stateLength, entriesLength, contentChecksum, checksum };
}

function headerChecksum(header: Uint8Array): number {
  return crc32c(header.subarray(8));
}

function encodeState({ hardState, position, reset, allowsFiller }: Batch): Uint8Array {
  const writer = new ByteWriter(pool.take(HEADER_BYTES));
  writer.u8(
    (hardState === null ? 0 : WITH_HARD_STATE) |
      (position === null ? 0 : WITH_POSITION) |
      (reset === null ? 0 : WITH_RESET) |
      (allowsFiller ? ALLOWS_FILLER : 0),
  );
  if (hardState !== null) {
    writer.u64(hardState.term);
    writer.sizedString(hardState.vote ?? "");
  }
  for (const each of [position, reset]) {
    if (each === null) continue;
    writer.u64(each.index);
    writer.u64(each.term);
  }
  return writer.finish();
}

function decodeState(bytes: Uint8Array): Omit<Batch, "entries" | "commit"> {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  if (flags > (WITH_HARD_STATE | WITH_POSITION | WITH_RESET | ALLOWS_FILLER)) {
    throw new NewerFormatError(`a batch of the log with flags ${flags}`);
  }
  const hardState = flags & WITH_HARD_STATE ? decodeHardState(reader) : null;
  const position = flags & WITH_POSITION ? decodePosition(reader) : null;
  const reset = flags & WITH_RESET ? decodePosition(reader) : null;
  reader.end();
  return { hardState, position, reset, allowsFiller: (flags & ALLOWS_FILLER) !== 0 };
}

function decodeHardState(reader: ByteReader): HardState {
  const term = asTerm(reader.u64());
  const vote = reader.sizedString();
  if (vote === "") return { term, vote: null };
  if (!isNodeId(vote)) throw new MalformedError("the vote does not name a node");
  return { term, vote };
}

function decodePosition(reader: ByteReader): Position {
  return { index: asIndex(reader.u64()), term: asTerm(reader.u64()) };
}

function decodeEntries(source: Uint8Array, entries: Entry[] = []): Entry[] {
  for (let at = 0; at < source.length; ) {
    const length = entryLength(source, at);
    if (length === null || at + length > source.length) {
      throw new MalformedError("the last entry is cut off");
    }
    entries.push(decodeEntry(source.subarray(at, at + length)));
    at += length;
  }
  return entries;
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
