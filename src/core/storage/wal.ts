/**
 * The write-ahead log on disk.
 *
 * Only one append is in flight at a time. Writes that arrive meanwhile join the next append (group
 * commit), so under load many writes share one fsync, and a crash leaves at most one torn append.
 * A write of filler counts as an append. Recovery relies on that, so a disk with slow syncs gets
 * larger batches (batch-limit.ts), and never several batches for one sync.
 */
import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { currentValue, type Limit } from "../../lib/limit.ts";
import type { Entry } from "../raft/entry.ts";
import type { Write } from "../raft/message.ts";
import { asIndex, type HardState, type Index, type Position } from "../raft/types.ts";
import { type Batch, type EncodedBatch, encodeBatchInSlices } from "./batch.ts";
import { BatchLimit } from "./batch-limit.ts";
import { type CommitRecord, commitRecordAfter } from "./commit-record.ts";
import type { Disk, OnDurable } from "./disk.ts";
import type { MarkEnd } from "./end-marker.ts";
import { encodeFiller, FILLER_BYTES } from "./filler.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { type Segment, segmentName } from "./segment.ts";

/** The log on disk when it is opened. */
export interface WalStart {
  readonly hardState: HardState;
  /** The last entry on disk. */
  readonly end: Position;
  /** The position of a snapshot that replaces the log in the first append, or null if none does. */
  readonly reset: Position | null;
  /** The existing segments, oldest first. New batches never go into them. */
  readonly segments: readonly Segment[];
  /** The segment to write, and the checksum of the last batch before it. */
  readonly next: { readonly sequence: number; readonly chain: number };
  /** Repairs the files before the first append. Writes are queued until it calls `done`. */
  readonly prepare: (done: OnDurable) => void;
}

export interface WalOptions {
  /** The log begins a new segment when the current one has this size. */
  readonly segmentBytesMax: Limit;
  /** How large batches may grow while syncs are slow. If omitted, they keep their usual size. */
  readonly batchBytesMax?: Limit;
  /** Lets other work run between the slices of a batch. If omitted, they run without a pause. */
  readonly runtime?: Pick<Clock, "defer">;
  /**
   * Whether the log may use format 2, which preallocates space with filler. Earlier releases cannot
   * read that format, so this must return false while a downgrade is possible. Defaults to false.
   */
  readonly allowsFiller?: () => boolean;
  /** Runs after the first batch of a segment and after the final one, before they are confirmed. */
  readonly markEnd?: MarkEnd;
  /** Whether all segments are retained until the first call of `retainFrom`. */
  readonly isArchived?: boolean;
}

export interface WalCounters {
  readonly batches: number;
  readonly bytesWritten: number;
  readonly segments: number;
  readonly bytesOnDisk: number;
}

/**
 * A new segment costs two more syncs, for its name and for the end marker. So a large batch begins
 * one only if the current segment has this multiple of the batch's size.
 */
const LARGE_BATCHES_PER_SEGMENT = 3;
/** The maximum encoded size of a write, excluding its entries. */
const WRITE_OVERHEAD_BYTES = 128;
/**
 * Filler is written only after several consecutive batches of at most this size. It doubles the
 * bytes written, which would slow down large batches.
 */
const SMALL_BATCH_BYTES = 4096;
const SMALL_BATCHES_BEFORE_FILLER = 4;
/**
 * After a filler write finds the disk full, this many batches are written before the next attempt.
 */
const FULL_DISK_BATCHES = 1000;
/** Limits the retained segments, because a node often lists its directory. */
const RETAINED_SEGMENTS_MAX = 1024;

/** A Raft `Write` as the log needs it: `reset` is only the snapshot's position. */
export interface LogWrite extends Omit<Write, "reset"> {
  readonly reset: Position | null;
  /**
   * The commit index to record, which must be in the log after this write. Defaults to the previous
   * commit record.
   */
  readonly commit?: CommitRecord | null;
}

/** A write without entries. It still appends a batch. */
export const EMPTY_WRITE: Write = { number: 0, hardState: null, reset: null, entries: [] };

interface QueuedWrite {
  readonly write: LogWrite | null;
  readonly done: OnDurable;
}

type Content = Pick<Batch, "hardState" | "reset" | "entries" | "commit">;

/**
 * The write-ahead log. Each write is atomic: a crash may lose the latest writes whose `done` has
 * not been called, but never part of a write.
 */
export class Wal {
  private readonly disk: Disk;
  private readonly options: WalOptions;
  private readonly batchLimit: BatchLimit;
  private queue: QueuedWrite[] = [];
  private busy = true;
  private hardState: HardState;
  private end: Position;
  private pendingReset: Position | null;
  /** Durable segments, oldest first. */
  private segments: Segment[];
  /** The segment being written, or null if the next batch starts a new one. */
  private current: Segment | null = null;
  /** The offset at which the filler of the current segment ends. */
  private fillerEnd = 0;
  private batchesUntilFiller = SMALL_BATCHES_BEFORE_FILLER;
  private nextSequence: number;
  private chain: number;
  private commit: CommitRecord | null = null;
  private released = asIndex(0);
  private retainedFrom: number;
  private retainedBytesMax = Number.POSITIVE_INFINITY;
  private removed = 0;
  private batches = 0;
  private bytesWritten = 0;

  constructor(disk: Disk, options: WalOptions, start: WalStart) {
    this.disk = disk;
    this.options = options;
    this.batchLimit = new BatchLimit(options.batchBytesMax);
    this.hardState = start.hardState;
    this.end = start.end;
    this.pendingReset = start.reset;
    this.segments = [...start.segments];
    this.nextSequence = start.next.sequence;
    this.chain = start.next.chain;
    this.retainedFrom = options.isArchived ? 0 : Number.POSITIVE_INFINITY;
    start.prepare(() => this.flush());
  }

  /**
   * Queues a write, and calls `done` once it and all earlier writes are durable. Callbacks run in
   * the order of the writes. If `write` is null, this only waits for earlier writes, and calls
   * `done` at once if there are none.
   */
  write(write: LogWrite | null, done: OnDurable): void {
    this.queue.push({ write, done });
    if (!this.busy) this.flush();
  }

  /** Removes segments that only have entries up to `index`, which a snapshot covers. */
  release(index: Index): void {
    if (index > this.released) this.released = index;
    this.removeReleased();
  }

  /** Retains the released segments with entries from `index` on, for the log archive. */
  retainFrom(index: number): void {
    this.retainedFrom = index;
    this.removeReleased();
  }

  /** Sets the space for retained segments. Beyond it, the oldest are removed. */
  limitRetained(bytesMax: number): void {
    this.retainedBytesMax = bytesMax;
    this.removeReleased();
  }

  /** The size of the segments that only the archive can need, once `index` is released. */
  retainedBytes(index: Index): number {
    return totalBytes(this.segmentsUpTo(Math.max(index, this.released)));
  }

  /** The last entry that this process has removed from the disk, or 0. */
  get removedIndex(): number {
    return this.removed;
  }

  /** The commit record that a restart would find, once the append in flight is durable. */
  get commitRecord(): CommitRecord | null {
    return this.commit;
  }

  /** The segments with their durable sizes, oldest first. The last segment can still grow. */
  get durable(): readonly Segment[] {
    return this.segments;
  }

  counters(): WalCounters {
    const { batches, bytesWritten } = this;
    const bytesOnDisk = totalBytes(this.segments);
    return { batches, bytesWritten, segments: this.segments.length, bytesOnDisk };
  }

  private flush(): void {
    this.busy = true;
    while (this.queue.length > 0) {
      const group = this.takeGroup();
      const finish = () => {
        for (const { done } of group) done();
      };
      const content = this.merge(group);
      if (content !== null) {
        return this.append(content, finish);
      }
      finish();
    }
    this.busy = false;
  }

  /** Dequeues as many of the oldest writes as fit into one batch, but at least one. */
  private takeGroup(): readonly QueuedWrite[] {
    let count = 0;
    let bytes = 0;
    let entries = 0;
    for (const { write } of this.queue) {
      bytes += sizeOf(write);
      entries += write?.entries.length ?? 0;
      if (count > 0 && !this.batchLimit.allows(bytes, entries)) break;
      count++;
    }
    return this.queue.splice(0, count);
  }

  /**
   * Merges a group of writes into one batch, and drops the entries before a snapshot reset. Returns
   * null if all writes in the group are null.
   */
  private merge(group: readonly QueuedWrite[]): Content | null {
    let isEmpty = true;
    let hardState: HardState | null = null;
    let reset = this.pendingReset;
    let entries: Entry[] = [];
    let { commit } = this;
    for (const { write } of group) {
      if (write === null) continue;
      isEmpty = false;
      hardState = write.hardState ?? hardState;
      commit = write.commit ?? commit;
      if (write.reset !== null) {
        reset = write.reset;
        entries = [];
      }
      for (const entry of write.entries) entries.push(entry);
    }
    return isEmpty ? null : { hardState, reset, entries, commit };
  }

  /** Calls `done` when the batch is durable, and then continues with the queue. */
  private append(content: Content, done: OnDurable): void {
    const allowsFiller = this.options.allowsFiller?.() ?? false;
    const position = this.end;
    this.hardState = content.hardState ?? this.hardState;
    this.pendingReset = null;
    this.moveEnd(content);

    // A reset begins a new segment, so that all older ones can be removed.
    const contentBytes = sizeOf(content);
    const begins = content.reset !== null || !this.hasRoomFor(contentBytes);
    const before = begins ? null : this.current;
    if (begins) this.fillerEnd = 0;
    if (begins && this.current !== null) this.disk.closeFile?.(segmentName(this.current.sequence));
    const sequence = before?.sequence ?? this.nextSequence++;
    const location = { segment: sequence, offset: before?.bytes ?? 0, chain: this.chain };
    const batch = begins
      ? { ...content, hardState: this.hardState, position, allowsFiller }
      : { ...content, position: null, allowsFiller };
    const lastIndex = maxIndex(before?.lastIndex ?? asIndex(0), content.entries);
    this.encode(encodeBatchInSlices(batch, location), ({ bytes, checksum, commit }) => {
      this.chain = checksum;
      this.commit = commitRecordAfter(this.commit, { hardState: batch.hardState, commit });
      const written = { sequence, bytes: location.offset + bytes.length, lastIndex };
      this.current = written;
      const finish = (): void => {
        done();
        const batchesMin = bytes.length > SMALL_BATCH_BYTES ? SMALL_BATCHES_BEFORE_FILLER : 0;
        this.batchesUntilFiller = Math.max(this.batchesUntilFiller - 1, batchesMin);
        if (allowsFiller && this.batchesUntilFiller === 0) this.fill(written, () => this.flush());
        else this.flush();
      };
      this.disk.writeAt(segmentName(sequence), { offset: location.offset, bytes }, (ms) => {
        this.batchLimit.onDurable(contentBytes, ms);
        this.batches++;
        this.bytesWritten += bytes.length;
        this.removed = content.reset?.index ?? this.removed;
        this.keep(written, content.reset !== null);
        const { markEnd } = this.options;
        if (markEnd && (begins || commit?.isFinal)) markEnd(written, finish);
        else finish();
      });
    });
  }

  /** Whether a batch of this size goes into the current segment. */
  private hasRoomFor(bytes: number): boolean {
    if (this.current === null) return false;
    if (this.current.bytes < currentValue(this.options.segmentBytesMax)) return true;
    return this.batchLimit.isLarge(bytes) && this.current.bytes < LARGE_BATCHES_PER_SEGMENT * bytes;
  }

  /** Encodes the first slice at once, and each further one in its own turn of the event loop. */
  private encode(slices: Generator<void, EncodedBatch>, done: (batch: EncodedBatch) => void): void {
    const step = slices.next();
    if (step.done === true) return done(step.value);
    const { runtime } = this.options;
    if (runtime === undefined) this.encode(slices, done);
    else runtime.defer(() => this.encode(slices, done));
  }

  /** Writes filler after the last batch, unless unused filler remains or the segment is full. */
  private fill({ sequence, bytes: offset }: Segment, done: OnDurable): void {
    const bytesMax = currentValue(this.options.segmentBytesMax);
    const segmentEnd = Math.ceil(bytesMax / SECTOR_BYTES) * SECTOR_BYTES;
    const end = Math.min(offset + FILLER_BYTES, segmentEnd);
    if (offset < this.fillerEnd || offset >= end) return done();
    const name = segmentName(sequence);
    const bytes = encodeFiller(sequence, offset, end);
    this.disk.tryWriteAt(name, { offset, bytes }, (isWritten) => {
      if (isWritten) {
        this.fillerEnd = end;
        return done();
      }
      // The disk is full. Truncate the partial filler, which could make a later torn append look
      // like damage.
      this.batchesUntilFiller = FULL_DISK_BATCHES;
      this.disk.replaceEnd(name, { offset, bytes: new Uint8Array() }, done);
    });
  }

  private moveEnd({ reset, entries }: Content): void {
    if (reset !== null) this.end = reset;
    for (const entry of entries) {
      assert(entry.index <= this.end.index + 1, () => `a gap before entry ${entry.index}`);
      this.end = entry;
    }
  }

  /** Records the segment's new durable size, and removes segments that are no longer needed. */
  private keep(written: Segment, isReset: boolean): void {
    if (this.segments.at(-1)?.sequence === written.sequence) this.segments.pop();
    else if (isReset) for (const { sequence } of this.segments.splice(0)) this.remove(sequence);
    this.segments.push(written);
    this.removeReleased();
  }

  /** Removes the segments that a snapshot covers, unless they are retained. */
  private removeReleased(): void {
    const released = this.segmentsUpTo(this.released);
    let bytes = totalBytes(released);
    for (const [at, oldest] of released.entries()) {
      const fits = bytes <= this.retainedBytesMax && released.length - at <= RETAINED_SEGMENTS_MAX;
      if (fits && oldest.lastIndex >= this.retainedFrom) return;
      bytes -= oldest.bytes;
      this.removed = Math.max(this.removed, oldest.lastIndex);
      this.segments.shift();
      this.remove(oldest.sequence);
    }
  }

  /** Never includes the newest segment, which holds the hard state and the position of the log. */
  private segmentsUpTo(index: number): readonly Segment[] {
    const needed = this.segments.findIndex(({ lastIndex }) => lastIndex > index);
    return this.segments.slice(0, needed < 0 ? this.segments.length - 1 : needed);
  }

  private remove(sequence: number): void {
    this.disk.remove(segmentName(sequence));
  }
}

function totalBytes(segments: readonly Segment[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0);
}

function sizeOf(write: Pick<LogWrite, "entries"> | null): number {
  if (write === null) return 0;
  let bytes = WRITE_OVERHEAD_BYTES;
  for (const entry of write.entries) bytes += entry.bytes.length;
  return bytes;
}

function maxIndex(index: Index, entries: readonly Entry[]): Index {
  let max = index;
  for (const entry of entries) if (entry.index > max) max = entry.index;
  return max;
}
