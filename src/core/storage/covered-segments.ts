/**
 * Finds the log segments that startup can skip, because the snapshot covers all their entries. They
 * stay on disk in case that snapshot is damaged, and the scrub checks them.
 */
import { asIndex, type Index } from "../raft/types.ts";
import { readSegmentStart } from "./batch.ts";
import type { ReadableDisk } from "./disk.ts";
import { isFiller } from "./filler.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { type Segment, segmentName } from "./segment.ts";

/**
 * The minimum total size worth skipping. Smaller logs load quickly, and may help lagging followers.
 */
export const COVERED_BYTES_MIN = 8 * 1024 * 1024;

/**
 * The segments directly before the newest one that begins at or before `index`, oldest first.
 * `sequences` are those of all segments, in order.
 */
export function coveredSegments(
  disk: ReadableDisk,
  sequences: readonly number[],
  index: Index,
): readonly Segment[] {
  for (let at = sequences.length - 1; at > 0; at--) {
    const first = sequences[at] ?? 0;
    if (sequences[at - 1] !== first - 1) break;
    const name = segmentName(first);
    const start = startOf(disk, first);
    if (start === null || start.position.index > index) continue;
    // The last append may be torn, so reading must not start at a segment that has only that
    // append.
    if (at === sequences.length - 1 && start.end >= disk.size(name)) continue;
    const covered = sequences
      .filter((sequence, place) => place < at && first - sequence === at - place)
      .map((sequence) => {
        const bytes = sizeWithoutFiller(disk, sequence);
        const end = (startOf(disk, sequence + 1) ?? start).position.index;
        return { sequence, bytes, lastIndex: asIndex(Math.min(end, start.position.index)) };
      });
    const total = covered.reduce((sum, { bytes }) => sum + bytes, 0);
    return total >= COVERED_BYTES_MIN ? covered : [];
  }
  return [];
}

/** Reads only the first sector of a segment. Returns null if that is damaged. */
export function startOf(disk: ReadableDisk, sequence: number): ReturnType<typeof readSegmentStart> {
  const sector = disk.read(segmentName(sequence), { offset: 0, length: SECTOR_BYTES });
  return readSegmentStart(sector, sequence);
}

/**
 * Returns the size of a segment without trailing filler, because the scrub expects only batches.
 * Filler is left over when a snapshot reset the log and started a new segment.
 */
function sizeWithoutFiller(disk: ReadableDisk, sequence: number): number {
  const name = segmentName(sequence);
  let size = disk.size(name);
  for (let offset = size - SECTOR_BYTES; offset > 0; offset -= SECTOR_BYTES) {
    if (!isFiller(disk.read(name, { offset, length: SECTOR_BYTES }), sequence, offset)) break;
    size = offset;
  }
  return size;
}
