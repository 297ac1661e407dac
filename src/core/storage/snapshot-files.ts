/** The snapshot files in the data directory: their names, and how they are read. */
import { MalformedError, catchMalformed, NewerFormatError } from "../../lib/bytes.ts";
import { asIndex, asTerm, type Position, type SnapshotMeta } from "../raft/types.ts";
import type { Disk, ReadableDisk } from "./disk.ts";
import { type SnapshotEvents, SnapshotScanner } from "./snapshot-format.ts";
import { StorageError } from "./storage-error.ts";

/** A complete snapshot on disk. */
export interface SnapshotFile {
  readonly name: string;
  readonly meta: SnapshotMeta;
  readonly bytes: number;
}

export interface DamagedSnapshot {
  readonly name: string;
  readonly what: string;
}

/** The snapshots at the start of the node. */
export interface FoundSnapshots {
  /** The newest complete one. */
  readonly newest: SnapshotFile | null;
  /** The names of older ones, newest first. They were not read. */
  readonly older: readonly string[];
  /** Newer ones that are damaged, newest first. */
  readonly damaged: readonly DamagedSnapshot[];
}

/** How much is handled in one turn. This limits the time that the event loop is blocked. */
export const SLICE_BYTES = 1024 * 1024;
/**
 * The size of one read. Loaded values keep referencing these buffers. A chunk that spans two
 * buffers is copied, which wastes its original bytes: less than 1 percent at 4 MiB.
 */
const READ_BYTES = 4 * 1024 * 1024;
/**
 * The reads of a snapshot are requested in this many groups. V8 collects its whole heap whenever
 * buffers have grown by about a tenth, but only once for a group. With fewer groups, more buffers
 * of small values would stay in memory after they are decoded.
 */
const READ_WAVES = 4;

/** The file name of the snapshot of a position. */
export function snapshotName({ index, term }: Position): string {
  return `snapshot-${String(index).padStart(16, "0")}-${term}.snap`;
}

/** Returns the log position in a snapshot's file name, or null for any other name. */
export function snapshotPosition(name: string): Position | null {
  const [, index, term] = /^snapshot-(\d{16})-(\d{1,15})\.snap$/.exec(name) ?? [];
  if (index === undefined || term === undefined) return null;
  return { index: asIndex(Number(index)), term: asTerm(Number(term)) };
}

/** The names of all snapshots, newest first. */
export function snapshotNames(disk: ReadableDisk): readonly string[] {
  const names = disk.list().filter((name) => snapshotPosition(name) !== null);
  return names.sort(byAge).reverse();
}

/**
 * Finds the newest complete snapshot, and reads it unless it is `checked`. Throws StorageError if
 * it is of a newer version.
 */
export function newestSnapshot(
  disk: ReadableDisk,
  checked: SnapshotFile | null = null,
): FoundSnapshots {
  const names = snapshotNames(disk);
  const damaged: DamagedSnapshot[] = [];
  for (const [at, name] of names.entries()) {
    try {
      const newest = name === checked?.name ? checked : verifySnapshot(disk, name);
      return { newest, older: names.slice(at + 1), damaged };
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      if (error instanceof NewerFormatError) throw new StorageError(`${name}: ${error.message}`);
      damaged.push({ name, what: error.message });
    }
  }
  return { newest: null, older: [], damaged };
}

export interface SnapshotReadEvents extends SnapshotEvents {
  /** Called once, with the file or with an error, which may come from `onChunk`. */
  readonly onEnd: (...end: [problem: MalformedError, file: null] | [null, SnapshotFile]) => void;
}

/** Reads and checks a snapshot file. The disk reads each part while the one before is decoded. */
export function readSnapshotChunks(disk: Disk, name: string, events: SnapshotReadEvents): void {
  const scanner = new SnapshotScanner(events);
  const bytes = disk.size(name);
  let problem: MalformedError | null = null;
  let requestedBytes = 0;
  const take = (offset: number, part: Uint8Array): void => {
    const end = offset + READ_BYTES;
    if (end === requestedBytes && end < bytes && problem === null) requestWave();
    problem ??= catchMalformed(() => {
      scanner.push(part);
      if (end >= bytes) finish(scanner, name);
    });
    // The caller may rename a damaged file, so no read of it may be left.
    if (end < requestedBytes) return;
    if (problem !== null) events.onEnd(problem, null);
    else events.onEnd(null, { name, meta: scanner.finish(), bytes });
  };
  const requestWave = (): void => {
    const until = Math.min(requestedBytes + bytes / READ_WAVES, bytes);
    do {
      const offset = requestedBytes;
      requestedBytes += READ_BYTES;
      disk.readAt(name, { offset, length: READ_BYTES }, (part) => take(offset, part));
    } while (requestedBytes < until);
  };
  requestWave();
}

/** Reads synchronously. Throws MalformedError unless the file is complete and matches its name. */
export function verifySnapshot(
  disk: ReadableDisk,
  name: string,
  events: SnapshotEvents = {},
): SnapshotFile {
  const scanner = new SnapshotScanner(events);
  let bytes = 0;
  for (;;) {
    const part = disk.read(name, { offset: bytes, length: READ_BYTES });
    scanner.push(part);
    bytes += part.length;
    if (part.length < READ_BYTES) break;
  }
  return { name, meta: finish(scanner, name), bytes };
}

function finish(scanner: SnapshotScanner, name: string): SnapshotMeta {
  const meta = scanner.finish();
  if (snapshotName(meta) !== name) throw new MalformedError("this is another snapshot");
  return meta;
}

/** Sorts numerically, because the term in a file name is not zero-padded. */
function byAge(a: string, b: string): number {
  const [left, right] = [snapshotPosition(a), snapshotPosition(b)];
  if (left === null || right === null) return 0;
  return left.index - right.index || left.term - right.term;
}
