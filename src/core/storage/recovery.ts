/**
 * Reads the log from its segments, without changing anything on disk.
 *
 * Every batch is checked: its checksums, its location, the chain to the batch before, and that its
 * entries continue the log. Only an unfinished append at the end of the last segment may be
 * missing. Any other missing data may have been acknowledged, so the node must not start without
 * it. See docs/STORAGE.md.
 */
import { must } from "../../lib/assert.ts";
import { MalformedError, catchMalformed } from "../../lib/bytes.ts";
import type { Entry } from "../raft/entry.ts";
import { type Entries, EntryList } from "../raft/entry-list.ts";
import {
  asIndex,
  type HardState,
  type Index,
  ZERO_POSITION,
  type Position,
} from "../raft/types.ts";
import { type Batch, readBatch } from "./batch.ts";
import { type CommitRecord, commitRecordAfter } from "./commit-record.ts";
import type { FilePart } from "./disk.ts";
import { EntryRanges } from "./entry-ranges.ts";
import type { BatchAddress } from "./readable-batches.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { type Segment, segmentName } from "./segment.ts";

/** A segment that is read on demand, because all segments together may not fit in memory. */
export interface SegmentFile {
  readonly sequence: number;
  read(): Uint8Array;
  /** Whether recovery may overwrite the bytes that it has read, and keep entries in them. */
  readonly isDisposable?: boolean;
}

/** The log as it is on disk. */
export interface RecoveredLog<List = Entries> {
  readonly kind: "log";
  readonly hardState: HardState;
  /** The position before the first entry. */
  readonly base: Position;
  /** The consecutive entries that start at `base.index + 1`. */
  readonly entries: List;
  /** The last commit record, or null if the log has none. */
  readonly commit: CommitRecord | null;
  /** Oldest first. */
  readonly segments: readonly Segment[];
  /** The segment to be written next, and the checksum of the last batch before it. */
  readonly next: { readonly sequence: number; readonly chain: number };
  /** An unfinished append at the end of the last segment, or null if there is none. */
  readonly tear: TornAppend | null;
  /** The end of the last file, which may not be durable yet. Null if there are no files. */
  readonly end: SegmentEnd | null;
  /** Obsolete segments whose removal was undone by a crash. */
  readonly leftovers: readonly number[];
}

/** An unfinished append: the rest of the file from `offset` on. */
export interface TornAppend {
  readonly sequence: number;
  readonly offset: number;
  readonly length: number;
}

/**
 * The last complete batch of a segment. Empty if a torn append follows, or if there is no batch.
 */
export interface SegmentEnd extends FilePart {
  readonly sequence: number;
}

/** Why the log cannot be used, in one line. */
export interface LogProblem<List = Entries> {
  readonly kind: "problem";
  readonly line: string;
  /** True if the log is not damaged, but was written by a newer version. */
  readonly isNewer: boolean;
  /** The entries before the problem. */
  readonly entries: List;
}

export type LogOrProblem<List = Entries> = RecoveredLog<List> | LogProblem<List>;

/** Collects the entries of the log, or only their locations. */
interface EntryCollector {
  readonly last: Position | undefined;
  push(entry: Entry, address: BatchAddress): void;
  dropFrom(count: number): void;
}

/**
 * Reads the log from its segments, in the order of their sequence numbers. The entries up to
 * `dropTo`, which a snapshot must cover, are checked but not kept.
 */
export function recoverLog(files: readonly SegmentFile[], dropTo = 0): LogOrProblem {
  return recoverWith(files, () => new Replay(new EntryList(), dropTo));
}

/** Makes the same checks as `recoverLog`, but leaves the entries on disk. */
export function checkLog(files: readonly SegmentFile[], dropTo = 0): LogOrProblem<EntryRanges> {
  return recoverWith(files, () => new Replay(new EntryRanges(), dropTo));
}

function recoverWith<List extends EntryCollector>(
  files: readonly SegmentFile[],
  newReplay: () => Replay<List>,
): LogOrProblem<List> {
  const kept = newestRun(files);
  const log = recoverFrom(kept, files, newReplay());
  if (log.kind === "log") return log;
  // A reset replaces all earlier segments. They were removed, but a crash can undo that.
  const first = kept.findLastIndex(beginsWithReset);
  return first > 0 ? recoverFrom(kept.slice(first), files, newReplay()) : log;
}

function recoverFrom<List extends EntryCollector>(
  kept: readonly SegmentFile[],
  files: readonly SegmentFile[],
  replay: Replay<List>,
): LogOrProblem<List> {
  const walk = new SegmentWalker(kept[0]?.sequence ?? 1);
  for (const file of kept) {
    const isLast = file === kept.at(-1);
    const isDisposable = file.isDisposable === true && !isLast;
    const segment = { sequence: file.sequence, bytes: file.read(), isLast, isDisposable };
    const problem = walk.segment(segment, replay);
    if (problem !== null) return problem;
  }
  return {
    kind: "log",
    hardState: replay.hardState,
    base: replay.base ?? ZERO_POSITION,
    entries: replay.entries,
    commit: replay.commit,
    segments: walk.segments,
    next: walk.next,
    tear: walk.tear,
    end: walk.end,
    leftovers: files.filter((file) => !kept.includes(file)).map(({ sequence }) => sequence),
  };
}

function beginsWithReset(file: SegmentFile): boolean {
  const bytes = file.read();
  if (bytes.length === 0 || bytes.length % SECTOR_BYTES !== 0) return false;
  const first = readBatch(bytes, { segment: file.sequence, offset: 0, chain: null });
  return first.kind === "whole" && first.batch.reset !== null;
}

/**
 * The newest run of consecutive segments. Segments before a gap were removed earlier, but removals
 * are not synced, so a crash may undo some of them. If the gap has another cause, the log starts
 * after the snapshot's end, which the caller detects.
 */
export function newestRun(files: readonly SegmentFile[]): readonly SegmentFile[] {
  let first = files.length - 1;
  while (first > 0 && files[first - 1]?.sequence === (files[first]?.sequence ?? 0) - 1) first--;
  return files.slice(Math.max(first, 0));
}

interface SegmentBytes {
  readonly sequence: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
  readonly isDisposable: boolean;
}

/** Reads the batches of one segment after another. */
class SegmentWalker {
  readonly segments: Segment[] = [];
  tear: TornAppend | null = null;
  end: SegmentEnd | null = null;
  /** The checksum of the last batch that was read. Null before the first segment. */
  private chain: number | null;
  private sequence: number;

  constructor(first: number) {
    this.sequence = first;
    this.chain = first === 1 ? 0 : null;
  }

  get next(): { sequence: number; chain: number } {
    return { sequence: this.sequence, chain: must(this.chain, "no batch was read") };
  }

  /** Returns null if the segment is valid. */
  segment<List extends EntryCollector>(
    file: SegmentBytes,
    replay: Replay<List>,
  ): LogProblem<List> | null {
    const { sequence, bytes, isLast, isDisposable } = file;
    const name = segmentName(sequence);
    const problem = (offset: number, what: string, isNewer = false): LogProblem<List> => {
      return {
        kind: "problem",
        line: `${name}, byte ${offset}: ${what}`,
        isNewer,
        entries: replay.entries,
      };
    };
    const uneven = bytes.length % SECTOR_BYTES;
    if (uneven !== 0)
      return problem(bytes.length - uneven, "the last sector of the file is cut off");
    const mayBeEmpty = isLast && this.chain !== null;
    if (bytes.length === 0 && !mayBeEmpty) return problem(0, "the file is empty");

    let offset = 0;
    let lastOffset = 0;
    let lastIndex = asIndex(0);
    while (offset < bytes.length) {
      const read = readBatch(bytes, { segment: sequence, offset, chain: this.chain }, isDisposable);
      if (read.kind === "damaged") return problem(read.offset, read.what);
      if (read.kind === "newer") return problem(read.offset, read.what, true);
      if (read.kind === "filler") break;
      if (read.kind === "torn") {
        if (!isLast) return problem(offset, "a part of the batch is missing, yet more follows");
        // The previous segment is removed only after this batch is durable.
        if (this.chain === null) return problem(offset, "the segment's first batch is incomplete");
        this.tear = { sequence, offset, length: bytes.length - offset };
        // An append starts only after all earlier batches are durable.
        lastOffset = offset;
        break;
      }
      const refusal = replay.take(read.batch, { file: name, segment: sequence, offset });
      if (refusal !== null) return problem(offset, refusal);
      for (const entry of read.batch.entries) lastIndex = maxIndex(lastIndex, entry.index);
      this.chain = read.checksum;
      lastOffset = offset;
      offset = read.end;
    }
    if (isLast) {
      this.end = { sequence, offset: lastOffset, bytes: bytes.slice(lastOffset, offset) };
    }
    // A segment whose first append was torn is restarted under the same number.
    if (offset === 0) return null;
    this.segments.push({ sequence, bytes: offset, lastIndex });
    this.sequence = sequence + 1;
    return null;
  }
}

/** The log after the batches that were read so far. */
class Replay<List extends EntryCollector> {
  hardState: HardState = { term: ZERO_POSITION.term, vote: null };
  base: Position | null = null;
  readonly entries: List;
  commit: CommitRecord | null = null;
  /** The index of the last reset to a snapshot. No entry up to there can be replaced. */
  private resetIndex = -1;
  private readonly dropTo: number;

  constructor(entries: List, dropTo: number) {
    this.entries = entries;
    this.dropTo = dropTo;
  }

  /** Applies the batch. Returns an error message if it is invalid, otherwise null. */
  take(batch: Batch, address: BatchAddress): string | null {
    const isFirstOfSegment = address.offset === 0;
    const problem = catchMalformed(() => {
      this.takeHardState(batch, isFirstOfSegment);
      this.takePosition(batch, isFirstOfSegment);
      if (batch.reset !== null) {
        this.base = batch.reset;
        this.resetIndex = batch.reset.index;
        this.entries.dropFrom(0);
      }
      for (const entry of batch.entries) this.takeEntry(entry, address);
      this.takeCommit(batch);
    });
    return problem?.message ?? null;
  }

  private takeHardState({ hardState, reset }: Batch, isFirstOfSegment: boolean): void {
    if (hardState === null) {
      if (isFirstOfSegment)
        throw new MalformedError("the segment does not begin with a hard state");
      return;
    }
    const { term, vote } = this.hardState;
    // `quorate recover` starts again at a lower term, in another cluster.
    if (hardState.term < term && reset === null) throw new MalformedError("the term goes back");
    if (hardState.term === term && vote !== null && hardState.vote !== vote) {
      throw new MalformedError("a second vote in one term");
    }
    this.hardState = hardState;
  }

  private takePosition({ position }: Batch, isFirstOfSegment: boolean): void {
    if ((position !== null) !== isFirstOfSegment) {
      throw new MalformedError("a segment must begin with its position, and nothing else may");
    }
    if (position === null) return;
    if (this.base === null) {
      this.base = position;
      return;
    }
    const end = this.end(this.base);
    if (position.index !== end.index || position.term !== end.term) {
      throw new MalformedError(`the segment goes on from ${show(position)}, not from ${show(end)}`);
    }
  }

  private takeEntry(entry: Entry, address: BatchAddress): void {
    const base = must(this.base, "the segment has no starting position");
    const end = this.end(base);
    if (entry.index > end.index + 1) {
      throw new MalformedError(`${show(entry)} does not follow ${show(end)}`);
    }
    if (entry.index <= base.index) {
      // This entry overwrites entries that were dropped or never read. The entries that precede it
      // now exist only in a snapshot.
      if (entry.index <= this.resetIndex)
        throw new MalformedError(`${show(entry)} is already in a snapshot`);
      this.base = { index: entry.index, term: entry.term };
      this.entries.dropFrom(0);
      return;
    }
    this.entries.dropFrom(entry.index - base.index - 1);
    const before = this.end(base);
    if (entry.term < before.term) {
      throw new MalformedError(`${show(entry)} has an older term than ${show(before)}`);
    }
    if (entry.index > this.dropTo) this.entries.push(entry, address);
    else this.base = { index: entry.index, term: entry.term };
  }

  private takeCommit(batch: Batch): void {
    this.commit = commitRecordAfter(this.commit, batch);
    const end = this.end(must(this.base, "the segment has no starting position"));
    if (this.commit !== null && this.commit.index > end.index) {
      throw new MalformedError(`the commit index ${this.commit.index} is beyond ${show(end)}`);
    }
  }

  private end(base: Position): Position {
    return this.entries.last ?? base;
  }
}

function maxIndex(a: Index, b: Index): Index {
  return a > b ? a : b;
}

function show({ index, term }: Position): string {
  return `entry ${index} of term ${term}`;
}
