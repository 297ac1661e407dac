/** The files of the log: `wal-<sequence, 16 digits>.log`, numbered from 1 without gaps. */
import type { Index } from "../raft/types.ts";
import type { Disk, OnDurable } from "./disk.ts";
import { snapshotPosition } from "./snapshot-files.ts";

export interface Segment {
  readonly sequence: number;
  readonly bytes: number;
  /**
   * The highest index in the file, or 0 if it has no entries. A snapshot that covers this index
   * makes the file obsolete.
   */
  readonly lastIndex: Index;
}

/** The file name of a segment. Names sort in the order of the segments. */
export function segmentName(sequence: number): string {
  return `wal-${String(sequence).padStart(16, "0")}.log`;
}

/** Returns the sequence number in a segment's file name, or null for any other name. */
export function segmentSequence(name: string): number | null {
  const digits = /^wal-(\d{16})\.log$/.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

const SUFFIX = ".damaged";

/**
 * Renames the files of a damaged log, and any unusable snapshots, so that they are no longer read.
 * Overwrites files that were set aside earlier. Calls `done` when the renames are durable. Safe to
 * rerun after an interruption.
 */
export function setAsideDamagedFiles(
  disk: Disk,
  what: "log" | "log and snapshots",
  done: OnDurable,
): void {
  const names = disk.list();
  const shouldMove = (name: string) =>
    segmentSequence(name) !== null ||
    (what === "log and snapshots" && snapshotPosition(name) !== null);
  const moved = names.filter(shouldMove);
  for (const name of names) {
    const isOld = name.endsWith(SUFFIX) && !moved.includes(name.slice(0, -SUFFIX.length));
    if (isOld && moved.length > 0) disk.remove(name);
  }
  const next = (at: number): void => {
    const name = moved[at];
    if (name === undefined) done();
    else disk.rename(name, name + SUFFIX, () => next(at + 1));
  };
  next(0);
}
