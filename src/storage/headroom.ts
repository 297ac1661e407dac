/**
 * Checks that the disk has the space that a node needs to free space by itself: for a new snapshot,
 * and for the log until then (docs/DESIGN-NOTES.md#full-disks).
 *
 * Other programs may fill the disk, too. So a file is kept in reserve, and removed when the disk is
 * full: then there is space for elections, deletes and compaction.
 */
import { type Disk, type DiskSpace, type Done, RESERVE } from "./disk.ts";
import type { SnapshotStore } from "./snapshots.ts";
import type { Wal } from "./wal.ts";

export interface HeadroomDeps {
  readonly disk: Disk;
  readonly wal: Pick<Wal, "counters" | "release">;
  readonly snapshots: Pick<SnapshotStore, "newest" | "releasable" | "keep">;
  /** A snapshot of the present state takes no more than this. */
  readonly state: {
    readonly heldBytes: number;
    /** How much less it takes after the next change. */
    readonly lastDeletedBytes: number;
  };
  /** The log never grows by more than this before there is a new snapshot. */
  readonly logBytesMax: number;
}

/** How often to call `look`. */
export const HEADROOM_STEP_MS = 1_000;

const MIB = 1024 * 1024;
/** The log stays below this or the size of the state, even if memory allows for more. */
const LOG_BYTES_USUAL = 1024 * MIB;
const RESERVE_BYTES_MAX = 16 * MIB;
/** The part of a small disk that is kept in reserve. */
const RESERVE_SHARE = 1 / 32;
/** After the disk was low, it needs so many times the space. */
const HYSTERESIS = 1.25;
const PIECE_BYTES = MIB;
/** The words of 32 bits in the smallest block of a file system. */
const BLOCK_WORDS = 128;

/** All properties are as of the last `look`. */
export class Headroom {
  private readonly deps: HeadroomDeps;
  private isMakingReserve = false;
  private low = false;
  private fitsSnapshot = true;
  private wasteful = false;
  private last: DiskSpace = { free: 0, freeOnDisk: 0, total: 0 };
  private neededBytes = 0;
  private filesBytes = 0;

  constructor(deps: HeadroomDeps) {
    this.deps = deps;
  }

  /** The disk is nearly full: the state must not grow. */
  get isLow(): boolean {
    return this.low;
  }

  /** The disk space at the last look. */
  get space(): DiskSpace {
    return this.last;
  }

  /** The disk is low until so many bytes are free. */
  get needed(): number {
    return this.neededBytes;
  }

  /** The size of the log and the newest snapshot. */
  get usedBytes(): number {
    return this.filesBytes;
  }

  /** Whether a snapshot of the present state fits. */
  get canSave(): boolean {
    return this.fitsSnapshot;
  }

  /** The disk fills, and a new snapshot would free much space. */
  get shouldSave(): boolean {
    return this.wasteful && this.fitsSnapshot;
  }

  /** Truncates the reserve of an earlier start if that had a larger quota: it counts as used. */
  fitReserve(done: Done): void {
    const { disk } = this.deps;
    const offset = reserveBytes(disk.space());
    const hasReserve = disk.list().includes(RESERVE);
    const isTooLarge = hasReserve && disk.read(RESERVE, { offset, length: 1 }).length > 0;
    if (isTooLarge) disk.replaceEnd(RESERVE, { offset, bytes: new Uint8Array() }, done);
    else done();
  }

  /** Checks the disk space, and removes what the node can do without if it becomes scarce. */
  look(): void {
    const { disk, wal, snapshots, state } = this.deps;
    this.last = disk.space();
    const { free, freeOnDisk } = this.last;
    const reserve = reserveBytes(this.last);
    const replaced = (snapshots.newest?.bytes ?? 0) + wal.counters().bytesOnDisk;
    this.filesBytes = replaced;
    const snapshot = Math.min(state.heldBytes, replaced);
    const logBytesMax = Math.min(this.deps.logBytesMax, Math.max(LOG_BYTES_USUAL, snapshot));
    const hasReserve = disk.list().includes(RESERVE);
    // What the last change has deleted is freed by the next one, which must not be refused for it.
    const next = Math.min(state.heldBytes - state.lastDeletedBytes, replaced);
    const needed = next + logBytesMax + (hasReserve ? 0 : reserve);
    const fills = free < 2 * needed;
    this.low = free < needed * (this.low ? HYSTERESIS : 1);
    this.neededBytes = needed * HYSTERESIS;
    this.fitsSnapshot = freeOnDisk >= snapshot;
    this.wasteful = fills && replaced > 2 * snapshot + logBytesMax / 2;
    // The older snapshot, and the log since then, are needed only if the newer one is damaged.
    snapshots.keep(fills ? 1 : 2);
    wal.release(snapshots.releasable);
    if (!hasReserve && !this.low && !this.isMakingReserve) this.makeReserve(reserve);
  }

  private makeReserve(bytes: number): void {
    const { disk } = this.deps;
    const temporary = `${RESERVE}.tmp`;
    this.isMakingReserve = true;
    const end = () => {
      this.isMakingReserve = false;
    };
    const noise = incompressible();
    const write = (left: number): void => {
      if (left === 0) return disk.rename(temporary, RESERVE, end);
      // Some file systems store equal blocks only once.
      for (let at = 0; at < noise.length; at += BLOCK_WORDS) noise[at] = left;
      const piece = new Uint8Array(noise.buffer, 0, Math.min(left, PIECE_BYTES));
      disk.tryAppend(temporary, [piece], (isThere) => {
        if (isThere) return write(left - piece.length);
        disk.remove(temporary);
        end();
      });
    };
    write(bytes);
  }
}

function reserveBytes({ total }: DiskSpace): number {
  return Math.floor(Math.min(RESERVE_BYTES_MAX, total * RESERVE_SHARE));
}

/** Some file systems compress, and zeros would reserve nothing. */
function incompressible(): Uint32Array {
  const words = new Uint32Array(PIECE_BYTES / 4);
  let word = 1;
  for (let at = 0; at < words.length; at++) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[at] = word;
  }
  return words;
}
