/**
 * Opens the data directory: reads the newest snapshot and the log, or throws an error that explains
 * why the node must not start.
 *
 * Nothing is modified unless both are usable. Torn appends and obsolete files are then removed
 * before the first write to the log.
 */
import type { Entries } from "../raft/entry-list.ts";
import { isQuorum } from "../raft/quorum.ts";
import {
  type Configuration,
  type HardState,
  type NodeId,
  ZERO_POSITION,
  type Position,
} from "../raft/types.ts";
import type { SavedState } from "../raft/options.ts";
import type { CommitRecord } from "./commit-record.ts";
import { coveredSegments, startOf } from "./covered-segments.ts";
import type { Disk, OnDurable, ReadableDisk } from "./disk.ts";
import { EntryRanges } from "./entry-ranges.ts";
import type { ReadSegments } from "./read-ahead.ts";
import {
  checkLog,
  type LogOrProblem,
  newestRun,
  type RecoveredLog,
  recoverLog,
  type SegmentFile,
} from "./recovery.ts";
import { segmentName, segmentSequence } from "./segment.ts";
import { type FoundSnapshots, newestSnapshot, type SnapshotFile } from "./snapshot-files.ts";
import { SnapshotStore } from "./snapshots.ts";
import { DamageError, StorageError } from "./storage-error.ts";
import { StoredEntries, type StoredState } from "./stored-entries.ts";
import { Wal, type WalOptions } from "./wal.ts";

export interface OpenStorage {
  readonly saved: SavedState;
  /** The commit record. Null if there is none, or if the log may lack entries that were served. */
  readonly commit: CommitRecord | null;
  /** The snapshot file to restore with `readSnapshotChunks`, or null if the state is empty. */
  readonly snapshotName: string | null;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  /** A line for the operator about each problem that was repaired. */
  readonly notes: readonly string[];
}

/** Matches temporary files left behind by an interrupted process. */
const TEMPORARY = /\.tmp$|^incoming-/;
/**
 * How many entries before the snapshot are loaded: as many as a running node keeps by default, for
 * followers that lag. One segment can hold many times more.
 */
export const COVERED_ENTRIES_MAX = 50_000;

export interface ReadOptions {
  /**
   * The new incarnation if the node is recovering, and otherwise null. A recovering node has no
   * votes or acknowledged entries to lose.
   */
  readonly recoveringAs?: string | null;
  /** This node. With it, a snapshot can reveal that the only voter has lost the end of its log. */
  readonly id?: NodeId;
  /** A snapshot that the caller has read and checked, so that it is not read again. */
  readonly checked?: SnapshotFile | null;
  /** Segments that the caller has read. The map is emptied. */
  readonly readSegments?: ReadSegments;
}

export interface ReadStorage<List extends Entries = Entries> {
  readonly saved: StoredState<List>;
  readonly snapshotName: OpenStorage["snapshotName"];
  readonly log: RecoveredLog;
  readonly found: FoundSnapshots;
  /** Whether the snapshot replaces the log. */
  readonly isReplaced: boolean;
}

/** Decides whether the entries are loaded, or stay on disk. */
interface ListOptions<List> extends ReadOptions {
  readonly recover: (files: readonly SegmentFile[], dropTo: number) => LogOrProblem<List>;
  readonly empty: List;
}

/**
 * Throws DamageError if data is missing or damaged that may have been acknowledged, and
 * StorageError if the directory is of a newer version.
 */
export function readStorage(disk: ReadableDisk, options: ReadOptions): ReadStorage {
  return readStorageWith<Entries>(disk, { ...options, recover: recoverLog, empty: [] });
}

/** Like `readStorage`, but leaves the entries on disk. */
export function checkStorage(disk: ReadableDisk, options: ReadOptions): ReadStorage<StoredEntries> {
  const recover = (files: readonly SegmentFile[], dropTo: number): LogOrProblem<StoredEntries> => {
    const log = checkLog(files, dropTo);
    return { ...log, entries: new StoredEntries(disk, log.entries) };
  };
  const empty = new StoredEntries(disk, new EntryRanges());
  return readStorageWith(disk, { ...options, recover, empty });
}

function readStorageWith<List extends Entries>(
  disk: ReadableDisk,
  options: ListOptions<List>,
): ReadStorage<List> {
  const { recoveringAs = null } = options;
  const found = newestSnapshot(disk, options.checked);
  const { newest } = found;
  const log = readLog(disk, found, options);

  const snapshot = newest?.meta ?? null;
  const isReplaced = snapshot !== null && !containsPosition(log, snapshot);
  // The only voter gets no snapshot from a leader, and applies only what its own log has.
  const isOwn = snapshot !== null && isOnlyVoter(snapshot.configuration, options.id);
  if (isReplaced && isOwn && recoveringAs === null) {
    throw new DamageError(`the end of the log is missing: it does not reach ${newest?.name}`);
  }
  const base = isReplaced ? { index: snapshot.index, term: snapshot.term } : log.base;
  const entries = isReplaced ? options.empty : log.entries;
  const hardState = withSnapshotTerm(log.hardState, snapshot);
  const saved = { hardState, snapshot, base, entries, recoveringAs };
  return { saved, snapshotName: newest?.name ?? null, log, found, isReplaced };
}

/** Throws as `readStorage` does. If a crash interrupts it, it can run again. */
export function openStorage(
  disk: Disk,
  options: ReadOptions & WalOptions,
  read: ReadStorage = readStorage(disk, options),
): OpenStorage {
  const names = disk.list();
  const { saved, snapshotName, log, found, isReplaced } = read;
  const { hardState, base, recoveringAs } = saved;
  const snapshots = new SnapshotStore(disk, found.newest, found.older);
  const wal = new Wal(disk, options, {
    hardState,
    end: log.entries.at(-1) ?? log.base,
    reset: isReplaced ? base : null,
    segments: log.segments,
    next: log.next,
    prepare: (done) => {
      for (const name of names) if (TEMPORARY.test(name)) disk.remove(name);
      for (const sequence of log.leftovers) disk.remove(segmentName(sequence));
      snapshots.prune();
      runInSequence(repairs(disk, log, found), done);
    },
  });
  return {
    saved,
    commit: recoveringAs === null ? log.commit : null,
    snapshotName,
    wal,
    snapshots,
    notes: repairNotes(log, found, isReplaced),
  };
}

/** Reads the log, without the segments that the newest snapshot makes unnecessary. */
function readLog<List>(
  disk: ReadableDisk,
  found: FoundSnapshots,
  options: ListOptions<List>,
): RecoveredLog<List> {
  const index = found.newest?.meta.index ?? ZERO_POSITION.index;
  const ahead: ReadSegments = options.readSegments ?? new Map();
  const sequences = disk.list().flatMap((name) => segmentSequence(name) ?? []);
  const covered = coveredSegments(disk, sequences, index);
  const first = (covered.at(-1)?.sequence ?? -1) + 1;
  const files = sequences
    .filter((sequence) => sequence >= first)
    .map((sequence) => {
      const read = () => {
        const bytes = ahead.get(sequence) ?? disk.read(segmentName(sequence));
        ahead.delete(sequence);
        return bytes;
      };
      return { sequence, read, isDisposable: ahead.has(sequence) };
    });
  const isRecovering = (options.recoveringAs ?? null) !== null;
  const [oldest] = newestRun(files);
  const start = oldest && startOf(disk, oldest.sequence);
  // Without its snapshot, a log may be too large for the memory. It is refused before it is loaded.
  if (start && start.position.index > index) usableLog(checkLog(files), found, isRecovering);
  const log = usableLog(options.recover(files, index - COVERED_ENTRIES_MAX), found, isRecovering);
  ahead.clear();
  // If the recovered log starts in a later segment, a reset has replaced all earlier segments.
  const kept = log.segments[0]?.sequence === first ? covered : [];
  const older = sequences.filter((sequence) => sequence < (kept[0]?.sequence ?? first));
  return { ...log, segments: [...kept, ...log.segments], leftovers: [...older, ...log.leftovers] };
}

/** Throws unless the log is intact, and continues the snapshot. */
function usableLog<List>(
  log: LogOrProblem<List>,
  found: FoundSnapshots,
  isRecovering: boolean,
): RecoveredLog<List> {
  if (log.kind === "problem") {
    if (log.isNewer) throw new StorageError(log.line);
    throw new DamageError(`the log is damaged: ${log.line}`);
  }
  checkContinuity(log, found, isRecovering);
  return log;
}

/**
 * Throws if there is no log, or if there is a gap between the snapshot and the log's first entry.
 */
function checkContinuity(
  { base, segments }: RecoveredLog<unknown>,
  { newest, damaged }: FoundSnapshots,
  isRecovering: boolean,
): void {
  const [first] = damaged;
  const name = newest?.name ?? first?.name;
  if (name !== undefined && segments.length === 0 && !isRecovering) {
    throw new DamageError(
      `${name} exists, but the log is missing, and with it the term and the vote`,
    );
  }
  const reached = newest?.meta.index ?? ZERO_POSITION.index;
  if (base.index <= reached) return;
  const cause =
    first === undefined
      ? "a segment or a snapshot is missing"
      : `${first.name} is damaged: ${first.what}`;
  throw new DamageError(
    `the log begins after entry ${base.index}, but the snapshots reach only to entry ${reached}: ` +
      cause,
  );
}

export function isOnlyVoter(configuration: Configuration, id: NodeId | undefined): boolean {
  return isQuorum(configuration, (voter) => voter === id);
}

/** Whether the log has the last entry of the snapshot. If not, the log is older. */
function containsPosition({ base, entries }: RecoveredLog, { index, term }: Position): boolean {
  if (index === base.index) return term === base.term;
  return index > base.index && entries.at(index - base.index - 1)?.term === term;
}

/**
 * Raises the term to the snapshot's term, if that is higher than the log's. This node cannot have
 * voted in that term, because the vote would be in the log.
 */
function withSnapshotTerm(hardState: HardState, snapshot: Position | null): HardState {
  if (snapshot === null || snapshot.term <= hardState.term) return hardState;
  return { term: snapshot.term, vote: null };
}

type Step = (done: OnDurable) => void;

/** The steps that must be durable before the first write, in order. */
function repairs(disk: Disk, log: RecoveredLog, { damaged }: FoundSnapshots): readonly Step[] {
  const steps: Step[] = [];
  for (const { name } of damaged) {
    steps.push((done) => disk.rename(name, `${name}.damaged`, done));
  }
  const { end } = log;
  if (end !== null) {
    // The end of the file is readable, but may exist only in the page cache, if the process was
    // killed before the fsync or the fsync failed. After a failed fsync the kernel never retries
    // those pages, so the same bytes are rewritten in place. That is crash-safe and needs no space.
    steps.push((done) => disk.replaceEnd(segmentName(end.sequence), end, done));
  }
  return steps;
}

function runInSequence(steps: readonly Step[], done: OnDurable): void {
  const [first, ...rest] = steps;
  if (first === undefined) done();
  else first(() => runInSequence(rest, done));
}

function repairNotes(log: RecoveredLog, found: FoundSnapshots, isReplaced: boolean): string[] {
  const notes: string[] = [];
  if (log.tear !== null) {
    const { sequence, length } = log.tear;
    notes.push(
      `${segmentName(sequence)} ended in an incomplete append: its ${length} bytes were ` +
        "truncated. They were never acknowledged, unless the disk has lost synced data",
    );
  }
  if (log.tear === null && log.end?.bytes.length === 0) {
    notes.push(`${segmentName(log.end.sequence)} is empty, as after a crash during its creation`);
  }
  for (const { name, what } of found.damaged) {
    notes.push(`${name} is damaged (${what}) and set aside; an older one and the log replace it`);
  }
  if (isReplaced) notes.push(`the log is older than ${found.newest?.name}, which replaces it`);
  return notes;
}
