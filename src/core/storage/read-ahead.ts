/**
 * Reads a large log at startup on several threads, while the main thread loads the snapshot. Most
 * of that time goes into page faults and copies, which need no JavaScript.
 */
import { asIndex } from "../raft/types.ts";
import { coveredSegments } from "./covered-segments.ts";
import type { Disk } from "./disk.ts";
import { segmentName, segmentSequence } from "./segment.ts";
import { snapshotNames, snapshotPosition } from "./snapshot-files.ts";

/** The contents of segments by sequence number. Recovery removes and overwrites them. */
export type ReadSegments = Map<number, Uint8Array>;

/** The minimum log size for reading ahead. A smaller log is read on demand. */
export const READ_AHEAD_BYTES_MIN = 4 * 1024 * 1024;
/** How many segments are read at once. Even with four threads, one is left for the snapshot. */
const PARALLEL_READS = 3;

export interface SegmentToRead {
  readonly sequence: number;
  readonly length: number;
}

/**
 * The segments after the newest snapshot, up to `bytesMax`. The last one is left out, because its
 * end is written again from the bytes that were read. Throws StorageError.
 */
export function segmentsToReadAhead(disk: Disk, bytesMax: number): readonly SegmentToRead[] {
  const sequences = disk.list().flatMap((name) => segmentSequence(name) ?? []);
  const index = snapshotPosition(snapshotNames(disk)[0] ?? "")?.index ?? asIndex(0);
  const lastCovered = coveredSegments(disk, sequences, index).at(-1)?.sequence ?? -1;
  const segments: SegmentToRead[] = [];
  let total = 0;
  for (const sequence of sequences.slice(0, -1).filter((each) => each > lastCovered)) {
    const length = disk.size(segmentName(sequence));
    if (total + length > bytesMax) break;
    total += length;
    segments.push({ sequence, length });
  }
  return total >= READ_AHEAD_BYTES_MIN ? segments : [];
}

/** Calls `done` when all segments are read, and at once if there are none. */
export function readAhead(
  disk: Disk,
  segments: readonly SegmentToRead[],
  done: (read: ReadSegments) => void,
): void {
  const read: ReadSegments = new Map();
  const queue = segments.values();
  const readNext = (): void => {
    const { value: segment } = queue.next();
    if (segment === undefined) return;
    const { sequence, length } = segment;
    disk.readAt(segmentName(sequence), { offset: 0, length }, (bytes) => {
      read.set(sequence, bytes);
      if (read.size === segments.length) done(read);
      else readNext();
    });
  };
  if (segments.length === 0) return done(read);
  for (let count = 0; count < PARALLEL_READS; count++) readNext();
}
