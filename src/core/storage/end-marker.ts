/**
 * The end marker: an empty file whose name says how far the log has reached. Without it, a log that
 * has lost its newest segment would look complete. It moves when a segment begins, and at a clean
 * shutdown. The name includes the incarnation, because a new incarnation may start a new log.
 */
import { getU32 } from "../../lib/bytes.ts";
import type { Disk, OnDurable, ReadableDisk } from "./disk.ts";
import { isFiller } from "./filler.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { type Segment, segmentName, segmentSequence } from "./segment.ts";
import { DamageError } from "./storage-error.ts";

const MARKER = /^end-(\d+)-(\d+)-(.+)\.mark$/;

export type MarkEnd = (end: Segment, done: OnDurable) => void;

export function isEndMarker(name: string): boolean {
  return MARKER.test(name);
}

/** Returns a function that moves the marker. Its calls must not overlap. */
export function endMarkerOn(disk: Disk, incarnation: string): MarkEnd {
  return ({ sequence, bytes }, done) => {
    // A cleanup of empty files may have deleted the marker.
    const previous = disk.list().find(isEndMarker);
    const current = `end-${sequence}-${bytes}-${incarnation}.mark`;
    if (previous === undefined) disk.append(current, [], done);
    else disk.rename(previous, current, done);
  };
}

/** Throws DamageError if there is no log, or if the log ends before the marker. */
export function requireLog(disk: ReadableDisk, incarnation: string): void {
  const names = disk.list();
  const sequences = names.flatMap((name) => segmentSequence(name) ?? []);
  // A segment that is empty or erased does not count, because it would pass for a new log.
  const last = sequences.findLast((sequence) => tagAt(disk, sequence, 0) !== null);
  if (last === undefined) throw new DamageError("the log is missing or erased");
  for (const name of names) {
    const [, sequence, bytes, owner] = MARKER.exec(name) ?? [];
    const marked = Number(sequence);
    // The marker lags after a crash, and after a run of an earlier release.
    if (owner !== incarnation || marked < last) continue;
    if (marked === last && hasWholeBatch(disk, last, Number(bytes))) continue;
    throw new DamageError(
      `the end of the log is missing: it had reached byte ${bytes} of ${segmentName(marked)}`,
    );
  }
}

/**
 * Whether the batch that ends at byte `end` has all its sectors. If it lacked one, recovery would
 * take it for a torn append. The sectors of a batch share a tag.
 */
function hasWholeBatch(disk: ReadableDisk, sequence: number, end: number): boolean {
  const last = tagAt(disk, sequence, end - SECTOR_BYTES);
  if (last === null) return false;
  for (let offset = end - 2 * SECTOR_BYTES; offset >= 0; offset -= SECTOR_BYTES) {
    const tag = tagAt(disk, sequence, offset);
    if (tag !== last) return tag !== null;
  }
  return true;
}

/** Returns null if the sector is missing, erased or filler. */
function tagAt(disk: ReadableDisk, sequence: number, offset: number): number | null {
  const sector = disk.read(segmentName(sequence), { offset, length: SECTOR_BYTES });
  const isWritten = sector.some((byte) => byte !== 0) && !isFiller(sector, sequence, offset);
  return isWritten ? getU32(sector, 0) : null;
}

/** Whether the marker shows that this incarnation has written to the log. */
export function isMarkedBy(disk: ReadableDisk, incarnation: string): boolean {
  return disk.list().some((name) => MARKER.exec(name)?.[3] === incarnation);
}
