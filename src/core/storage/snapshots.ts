/** Writes snapshots durably, and keeps the newest two, or only one if disk space is low. */
import { asIndex, type Index, type SnapshotMeta } from "../raft/types.ts";
import type { Disk } from "./disk.ts";
import {
  SLICE_BYTES,
  snapshotName,
  snapshotPosition,
  type SnapshotFile,
} from "./snapshot-files.ts";
import { SnapshotEncoder } from "./snapshot-format.ts";

/** The state to write. An empty chunk is a yield point without data. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta;
  readonly chunks: Iterator<Uint8Array>;
  /** A clock in milliseconds. If given, slices grow while chunks are quick to encode. */
  readonly now?: () => number;
  /** Called after each slice. It may delay the next one. */
  readonly pace?: (writtenBytes: number, next: () => void) => void;
}

/** Limits the chunks of a slice, as even a small one takes time to encode. */
const SLICE_CHUNKS_MAX = 8;
/** Until this many bytes are written, slices have half as many chunks, as the JIT is still cold. */
const WARM_UP_BYTES = 2 * 1024 * 1024;
/**
 * After the warm-up, a slice is filled for this long, up to LARGE_SLICE_BYTES. Each slice waits for
 * the disk and the event loop, so with small slices a busy node's log would outgrow the snapshot.
 */
const SLICE_MS = 4;
const LARGE_SLICE_BYTES = 4 * 1024 * 1024;

/**
 * Writes a snapshot file in slices. Each slice is encoded when the one before is on disk, which
 * limits memory and the time that the event loop is blocked.
 */
export class SnapshotWriter {
  private readonly disk: Disk;
  private readonly name: string;
  private readonly now: (() => number) | undefined;
  private readonly pace: NonNullable<SnapshotSource["pace"]>;
  private chunks: Iterator<Uint8Array>;
  private readonly encoder: SnapshotEncoder;
  private bytes = 0;
  private aborted = false;

  /** The file `name` must not exist. */
  constructor(disk: Disk, name: string, { meta, chunks, now, pace }: SnapshotSource) {
    this.disk = disk;
    this.name = name;
    this.chunks = chunks;
    this.now = now;
    this.pace = pace ?? ((_, next) => next());
    this.encoder = new SnapshotEncoder(meta);
  }

  /**
   * Starts writing. `done` receives the size of the file once it is durable. If the disk is full,
   * the file is removed and `done` receives null.
   */
  start(done: (bytes: number | null) => void): void {
    this.writeSlice([this.encoder.header()], done);
  }

  /** Removes the file, and does not call `done`. Has no effect after `done`. */
  abort(): void {
    this.aborted = true;
    // Drop the iterator, which keeps the frozen state in memory.
    this.chunks = [].values();
  }

  private writeSlice(parts: Uint8Array[], done: (bytes: number | null) => void): void {
    const isLast = this.fill(parts);
    for (const part of parts) this.bytes += part.length;
    this.disk.tryAppend(this.name, parts, (isWritten) => {
      if (this.aborted || !isWritten) this.disk.remove(this.name);
      if (this.aborted) return;
      if (!isWritten) done(null);
      else if (isLast) done(this.bytes);
      else
        this.pace(this.bytes, () =>
          this.aborted ? this.disk.remove(this.name) : this.writeSlice([], done),
        );
    });
  }

  /** Adds chunks until the slice is full. Returns whether the snapshot is complete. */
  private fill(parts: Uint8Array[]): boolean {
    const isWarm = this.bytes >= WARM_UP_BYTES;
    const chunksMax = isWarm ? SLICE_CHUNKS_MAX : SLICE_CHUNKS_MAX / 2;
    const now = isWarm ? this.now : undefined;
    const until = (now?.() ?? 0) + SLICE_MS;
    let bytes = 0;
    const hasTime = () => now !== undefined && bytes < LARGE_SLICE_BYTES && now() < until;
    for (let count = 0; (count < chunksMax && bytes < SLICE_BYTES) || hasTime(); count++) {
      const chunk = this.chunks.next();
      if (chunk.done === true) {
        parts.push(this.encoder.end());
        return true;
      }
      if (chunk.value.length === 0) continue;
      parts.push(this.encoder.chunkHead(chunk.value), chunk.value);
      bytes += chunk.value.length;
    }
    return false;
  }
}

/** The snapshots on disk while the node runs: the newest ones, and those that are being sent. */
export class SnapshotStore {
  private readonly disk: Disk;
  /** Newest first. */
  private kept: { readonly name: string; readonly index: Index }[] = [];
  private readonly pins = new Map<string, number>();
  /** Snapshots that are removed as soon as they are not pinned. */
  private readonly pendingRemoval = new Set<string>();
  private newestFile: SnapshotFile | null;
  private attempts = 0;
  /** How many snapshots are kept. The older one plus the log can replace a damaged newest one. */
  private count: 1 | 2 = 2;

  /** `older` has the names of older snapshots, newest first. */
  constructor(disk: Disk, newest: SnapshotFile | null, older: readonly string[]) {
    this.disk = disk;
    this.newestFile = newest;
    for (const name of [...(newest === null ? [] : [newest.name]), ...older]) {
      const position = snapshotPosition(name);
      if (position !== null) this.kept.push({ name, index: position.index });
    }
  }

  get newest(): SnapshotFile | null {
    return this.newestFile;
  }

  /**
   * The index up to which all retained snapshots cover the log, or 0 if there are too few
   * snapshots.
   */
  get releasable(): Index {
    return this.kept[this.count - 1]?.index ?? asIndex(0);
  }

  /**
   * Sets how many snapshots to keep, and removes the others. The directory entries of the kept
   * snapshots must already be durable: see `Disk.append`.
   */
  keep(count: 1 | 2): void {
    this.count = count;
    this.prune();
  }

  /** The names of the snapshots that are kept, newest first. */
  get names(): readonly string[] {
    return this.kept.map(({ name }) => name);
  }

  /** Removes a damaged file. There must be a newer snapshot. */
  discard(name: string): void {
    this.kept = this.kept.filter((other) => other.name !== name);
    this.pendingRemoval.add(name);
    this.prune();
  }

  /** Calls `done` when the snapshot is durable, or with null if the disk is full. */
  save(source: SnapshotSource, done: (file: SnapshotFile | null) => void): SnapshotWriter {
    const { meta } = source;
    // An aborted attempt may still be removing its file, so each one has another name.
    const temporary = `${snapshotName(meta)}.${++this.attempts}.tmp`;
    const writer = new SnapshotWriter(this.disk, temporary, source);
    writer.start((bytes) => {
      if (bytes === null) done(null);
      else this.adopt(temporary, { meta, bytes }, done);
    });
    return writer;
  }

  /**
   * Renames the file `from` to a snapshot, and calls `done` when that is durable. The file must be
   * written by `Disk.append`, and checked by a SnapshotScanner. After this, a write can replace the
   * log by the snapshot.
   */
  adopt(
    from: string,
    { meta, bytes }: Omit<SnapshotFile, "name">,
    done: (file: SnapshotFile) => void,
  ): void {
    const name = snapshotName(meta);
    this.disk.rename(from, name, () => {
      const file = { name, meta, bytes };
      if (this.newestFile === null || meta.index >= this.newestFile.meta.index) {
        this.newestFile = file;
      }
      this.kept = this.kept.filter((other) => other.name !== name);
      this.pendingRemoval.delete(name);
      this.kept.push({ name, index: meta.index });
      this.kept.sort((a, b) => b.index - a.index);
      this.prune();
      done(file);
    });
  }

  /** Keeps the file `name` readable until the returned function is called. */
  pin(name: string): () => void {
    this.pins.set(name, (this.pins.get(name) ?? 0) + 1);
    let isPinned = true;
    return () => {
      if (!isPinned) return;
      isPinned = false;
      const left = (this.pins.get(name) ?? 0) - 1;
      if (left > 0) this.pins.set(name, left);
      else this.pins.delete(name);
      this.prune();
    };
  }

  /** Removes all snapshots that are neither kept nor pinned. */
  prune(): void {
    for (const { name } of this.kept.splice(this.count)) this.pendingRemoval.add(name);
    for (const name of this.pendingRemoval) {
      if (this.pins.has(name)) continue;
      this.disk.remove(name);
      this.pendingRemoval.delete(name);
    }
  }
}
