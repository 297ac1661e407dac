/**
 * Keeps enough free disk space for the node to compact its log: room for a new snapshot, and for
 * log growth until then (docs/DESIGN-NOTES.md#full-disks).
 *
 * Other programs may also fill the disk. So a reserve file is kept, and removed when the disk is
 * full, to make room for elections, deletes and compaction.
 */
import { currentValue, type Limit } from "../../lib/limit.ts";
import { type Disk, type DiskSpace, type OnDurable, RESERVE_FILE } from "./disk.ts";
import type { SnapshotStore } from "./snapshots.ts";
import type { Wal } from "./wal.ts";

export interface HeadroomDeps {
  readonly disk: Disk;
  readonly wal: Pick<Wal, "counters" | "release" | "retainedBytes" | "limitRetained">;
  readonly snapshots: Pick<SnapshotStore, "newest" | "releasable" | "keep">;
  /** `heldBytes` is an upper bound on the size of a snapshot of the current state. */
  readonly state: {
    readonly heldBytes: number;
    /** The part of `heldBytes` that the next change will free. */
    readonly lastDeletedBytes: number;
  };
  /** The log never grows by more than this before there is a new snapshot. */
  readonly logBytesMax: Limit;
}

/** How often to call `check`. */
export const HEADROOM_CHECK_INTERVAL_MS = 1_000;

const MIB = 1024 * 1024;
/** The log is limited to this size or the size of the state, even if memory allows more. */
const LOG_BYTES_USUAL = 1024 * MIB;
const RESERVE_BYTES_MAX = 16 * MIB;
/** The part of a small disk that is kept in reserve. */
const RESERVE_SHARE = 1 / 32;
/** Once the disk is low, it needs this multiple of the required space to recover. */
const HYSTERESIS = 1.25;
/** Segments that wait for the log archive may take these shares of the disk and its spare space. */
const RETAINED_SHARE = { total: 1 / 4, spare: 1 / 2 };
const PIECE_BYTES = MIB;
/** The number of 32-bit words in the smallest file system block. */
const BLOCK_WORDS = 128;

/** Tracks the free disk space. All properties reflect the last `check`. */
export class Headroom {
  private readonly deps: HeadroomDeps;
  private isMakingReserve = false;
  /** The size of the reserve file, while that exists. */
  private reservedBytes = 0;
  private low = false;
  private fitsSnapshot = true;
  private wasteful = false;
  private last: DiskSpace = { free: 0, freeOnDisk: 0, total: 0 };
  private largestKnownTotal: number | null = null;
  private neededBytes = 0;
  private filesBytes = 0;

  constructor(deps: HeadroomDeps) {
    this.deps = deps;
  }

  /** Whether the disk is so full that the state must not grow. */
  get isLow(): boolean {
    return this.low;
  }

  /** The disk space at the last check. */
  get space(): DiskSpace {
    return this.last;
  }

  /**
   * The largest size that the disk has reported. Volumes in a shared pool shrink when a neighbor
   * writes, which must not lower the quota of the whole cluster. `isLow` covers that case.
   */
  get largestTotal(): number {
    return this.largestKnownTotal ?? this.last.total;
  }

  /** The free bytes needed to clear `isLow`. */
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

  /** Whether the disk is filling up, and a new snapshot would free a lot of space. */
  get shouldSave(): boolean {
    return this.wasteful && this.fitsSnapshot;
  }

  /** Shrinks a reserve file left by a run with a larger quota, since it counts as used space. */
  shrinkReserve(done: OnDurable): void {
    const { disk } = this.deps;
    const offset = reserveBytes(disk.space());
    const hasReserve = disk.list().includes(RESERVE_FILE);
    const bytes = hasReserve ? disk.size(RESERVE_FILE) : 0;
    this.reservedBytes = Math.min(bytes, offset);
    if (bytes > offset) disk.replaceEnd(RESERVE_FILE, { offset, bytes: new Uint8Array() }, done);
    else done();
  }

  /** Checks the disk space, and removes optional files if it is running low. */
  check(): void {
    const { disk, wal, snapshots, state } = this.deps;
    this.last = disk.space();
    if (!this.last.isUnknown) {
      this.largestKnownTotal = Math.max(this.largestKnownTotal ?? 0, this.last.total);
    }
    // Retained segments count as free space, because they are removed before the disk fills up.
    const retained = wal.retainedBytes(snapshots.releasable);
    const [free, freeOnDisk] = [this.last.free + retained, this.last.freeOnDisk + retained];
    const reserve = reserveBytes(this.last);
    this.filesBytes = (snapshots.newest?.bytes ?? 0) + wal.counters().bytesOnDisk;
    const replaced = this.filesBytes - retained;
    const snapshot = Math.min(state.heldBytes, replaced);
    const usualLogBytes = Math.max(LOG_BYTES_USUAL, snapshot);
    const logBytesMax = Math.min(currentValue(this.deps.logBytesMax), usualLogBytes);
    const hasReserve = disk.list().includes(RESERVE_FILE);
    // Excludes the bytes of the last delete. The next change frees them, so they must not block
    // that change.
    const next = Math.min(state.heldBytes - state.lastDeletedBytes, replaced);
    const needed = next + logBytesMax + (hasReserve ? 0 : reserve);
    const isFilling = free < 2 * needed;
    this.low = free < needed * (this.low ? HYSTERESIS : 1);
    this.neededBytes = needed * HYSTERESIS;
    this.fitsSnapshot = freeOnDisk >= snapshot;
    this.wasteful = isFilling && replaced > 2 * snapshot + logBytesMax / 2;
    // The older snapshot, and the log since then, are needed only if the newer one is damaged.
    snapshots.keep(isFilling ? 1 : 2);
    wal.release(snapshots.releasable);
    const spare = (free - 2 * needed) * RETAINED_SHARE.spare;
    wal.limitRetained(Math.min(spare, this.last.total * RETAINED_SHARE.total));
    // A larger reserve is written before the old one is removed, so it waits for ample space.
    const shouldGrow = this.reservedBytes < reserve && !this.last.isUnknown && !isFilling;
    if ((!hasReserve || shouldGrow) && !this.low && !this.isMakingReserve)
      this.makeReserve(reserve);
  }

  private makeReserve(bytes: number): void {
    const { disk } = this.deps;
    const temporary = `${RESERVE_FILE}.tmp`;
    this.isMakingReserve = true;
    const end = () => {
      this.isMakingReserve = false;
    };
    const noise = incompressible();
    const write = (left: number): void => {
      if (left === 0) {
        this.reservedBytes = bytes;
        return disk.rename(temporary, RESERVE_FILE, end);
      }
      // Makes each block unique, because some file systems deduplicate blocks.
      for (let at = 0; at < noise.length; at += BLOCK_WORDS) noise[at] = left;
      const piece = new Uint8Array(noise.buffer, 0, Math.min(left, PIECE_BYTES));
      disk.tryAppend(temporary, [piece], (isWritten) => {
        if (isWritten) return write(left - piece.length);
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

/**
 * Returns pseudo-random data, because zeros would reserve no space on a compressing file system.
 */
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
