/** The multi-version key-value map, which follows etcd's revision rules. */
import { assert } from "../../../lib/assert.ts";
import { BulkLoad } from "./bulk-load.ts";
import {
  type Change,
  type DeletedRange,
  type DeleteOptions,
  expandChanges,
} from "./deleted-range.ts";
import { History, type Measure } from "./history.ts";
import type { Key } from "./key.ts";
import { KeyIndex } from "./key-index.ts";
import type { Deletion } from "./large-deletes.ts";
import { PrefixBounds } from "./prefix-bounds.ts";
import type { KeyRange } from "./query.ts";
import type { IncrementalRead } from "./range.ts";
import { type IsSending, Reclaimer } from "./reclaimer.ts";
import type { Row } from "./row-pages.ts";
import { type NewVersion, Rows } from "./rows.ts";
import type { Aggregates } from "./tree-node.ts";
import {
  DERIVED,
  isLive,
  type LeaseId,
  type LiveVersion,
  type CreationMetadata,
  versionBytes,
  type StoredValue,
  type Version,
} from "./version.ts";
import type { RangeRemoval } from "./version-tree.ts";

export interface PutOptions {
  readonly revision: number;
  /** Undefined for a key without a lease. */
  readonly lease: LeaseId | undefined;
  /**
   * Overrides the version and create revision, which otherwise follow from the previous version.
   */
  readonly origin?: CreationMetadata | undefined;
}

export type RevisionProblem = "REVISION_COMPACTED" | "REVISION_IN_FUTURE";

/**
 * Deleting this many keys individually takes a few milliseconds. The threshold also limits the
 * number of bulk deletions that a historical read must search.
 */
const BULK_DELETE_THRESHOLD = 4_096;

/**
 * Keys and their history from `compactRevision` on.
 *
 * The revision starts at 1, and each transaction that changes something increments it once.
 * Revisions before `compactRevision` (0 if never compacted) cannot be read. `purge` frees them
 * incrementally, and its progress is invisible to callers.
 */
export class Keyspace {
  revision: number;
  compactRevision = 0;
  /** The previous `compactRevision`. Snapshots omit it, so it can differ between nodes. */
  compactedBefore = 0;
  /**
   * The revision set by the last `bump` command (after a restore), or 0. Clients may have seen
   * changes at earlier revisions that the restore lost.
   */
  bumpRevision = 0;

  private readonly rows = new Rows();
  readonly index = new KeyIndex(this.rows);
  readonly bounds = new PrefixBounds();
  private readonly history = new History(this.rows);
  private readonly reclaimer = new Reclaimer(this.rows, this.index, this.history);
  /** The part of the history's total bytes that is compacted. */
  private compactedBytes = 0;
  private compactedWeight = 0;
  private readonly views: KeyspaceView[] = [];
  private readonly pins = new Set<{ readonly revision: number }>();

  /** Above this many keys, a delete is recorded as one range. Clients see no difference. */
  readonly bulkDeleteThreshold: number;

  constructor(revision = 1, bulkDeleteThreshold = BULK_DELETE_THRESHOLD) {
    this.revision = revision;
    this.bulkDeleteThreshold = bulkDeleteThreshold;
  }

  get liveKeys(): number {
    return this.index.liveSums.count;
  }

  /** The sum of `versionBytes` over all live keys. */
  get liveBytes(): number {
    return this.index.liveSums.bytes;
  }

  /** The memory used only for historical reads and watches. */
  get historyBytes(): number {
    return this.history.totals.bytes - this.compactedBytes;
  }

  /** The size of the history for trimming it: see `weightOf` in history.ts. */
  get historyWeight(): number {
    return this.history.totals.weight - this.compactedWeight;
  }

  /** The part of `historyBytes` that a compaction frees: changes at `compactRevision` stay. */
  get compactableBytes(): number {
    return this.history.totalFrom(this.compactRevision + 1, "bytes");
  }

  /** The number of versions and tombstones in `compactableBytes`. */
  get compactableVersions(): number {
    return this.history.totalFrom(this.compactRevision + 1, "versions");
  }

  /** The part of `historyBytes` that cannot be compacted until the next revision: see `purge`. */
  get lastDeletedBytes(): number {
    return this.history.totalFrom(this.revision, "bytes");
  }

  /** The revisions in the history that have deleted much data, oldest first. */
  get largeDeletes(): readonly Readonly<Deletion>[] {
    return this.history.largeDeletes.all;
  }

  /** The total size of all versions ever replaced or deleted. It never decreases. */
  get replacedBytes(): number {
    return this.history.totals.bytes;
  }

  get(key: Key): LiveVersion | null {
    return this.index.liveOf(key);
  }

  /** Iterates over the live keys from `start`, in order. Valid until the next change or purge. */
  liveFrom(start: Key): Iterable<LiveVersion> {
    return this.index.liveFrom(start);
  }

  /** Returns an error code if this revision cannot be read, otherwise null. */
  problemAt(revision: number): RevisionProblem | null {
    if (revision > this.revision) return "REVISION_IN_FUTURE";
    return revision < this.compactRevision ? "REVISION_COMPACTED" : null;
  }

  /**
   * Runs an incremental read, and prevents `revision` from being purged from its first slice until
   * it finishes or is aborted by `return` or `throw`.
   */
  *pinned<Result>(revision: number, slices: IncrementalRead<Result>): IncrementalRead<Result> {
    assert(this.problemAt(revision) === null, "the revision is not available");
    const pin = { revision };
    this.pins.add(pin);
    try {
      return yield* slices;
    } finally {
      this.pins.delete(pin);
    }
  }

  /** Runs an incremental read on a view that is frozen at its first slice. */
  *frozen<Result>(read: (view: KeyspaceView) => IncrementalRead<Result>): IncrementalRead<Result> {
    const view = this.freeze();
    try {
      return yield* read(view);
    } finally {
      this.release(view);
    }
  }

  /** The live keys of a range, in order. */
  liveIn({ key, end }: KeyRange): LiveVersion[] {
    if (end !== undefined) return [...this.index.liveFrom(key, end)];
    const live = this.get(key);
    return live === null ? [] : [live];
  }

  /**
   * Writes a key at `revision`: the current one to extend its transaction, or the next one. The
   * value may be stored without a copy, so it must never be modified afterwards.
   */
  put(key: Key, stored: StoredValue, { revision, lease, origin }: PutOptions): Version {
    const { version, createRevision } = origin ?? DERIVED;
    const row = this.change({ key, stored, version, createRevision, modRevision: revision, lease });
    return this.rows.read(row, key);
  }

  /** Deletes an existing key, at the current or the next revision. */
  delete({ key }: LiveVersion, { revision, expired }: DeleteOptions): void {
    const mark = expired ? true : undefined;
    this.change({ key, stored: null, ...DERIVED, modRevision: revision, expired: mark });
  }

  /** The count and estimated memory of the live keys in a range, without visiting each key. */
  sumsOf({ key, end }: KeyRange): Readonly<Pick<Aggregates, "count" | "bytes">> {
    if (end !== undefined) return this.index.liveSumsOf(key, end);
    const live = this.get(key);
    return live === null ? { count: 0, bytes: 0 } : { count: 1, bytes: versionBytes(live) };
  }

  /**
   * Deletes a non-empty set of keys as one history change. The time does not depend on their
   * number, unless they are filtered by lease. For a few keys, `delete` uses less memory.
   */
  deleteRange(keys: RangeRemoval, options: DeleteOptions): DeletedRange {
    this.advance(options.revision);
    const range = this.index.deleteRange(keys, options);
    this.history.append(range);
    return range;
  }

  /** The changes from `revision` on, in order. */
  changesFrom(revision: number): Iterable<Change> {
    return this.history.from(revision);
  }

  /** Earlier revisions become unreadable at once; `purge` frees their memory. */
  compact(revision: number): void {
    assert(
      revision > this.compactRevision && revision <= this.revision,
      "invalid compaction revision",
    );
    this.compactedBefore = this.compactRevision;
    this.compactRevision = revision;
    this.compactedBytes = this.history.totalBefore(revision, "bytes");
    this.compactedWeight = this.history.totalBefore(revision, "weight");
    this.history.largeDeletes.compact(revision);
  }

  /** Raises the revision to at least `revision` without a change, leaving a gap in the history. */
  skipTo(revision: number): void {
    this.revision = Math.max(this.revision, revision);
  }

  /** Advances to a later revision, and compacts all history before it. */
  bump(revision: number): void {
    assert(revision > this.revision, "a revision bump must increase the revision");
    this.revision = revision;
    this.bumpRevision = revision;
    this.compact(revision);
  }

  /**
   * The oldest compaction revision that leaves at most `max` of history. It is capped at the
   * current revision, whose deleted versions cannot be freed until the next one.
   */
  compactionRevisionFor(max: number, measure: Measure = "bytes"): number | null {
    const revision = this.history.compactionRevisionFor(max, measure);
    return revision === null ? null : Math.min(revision, this.revision);
  }

  /**
   * Frees up to `count` compacted changes, and returns how many it freed. It keeps the changes at
   * the compaction revision, for watches that start there, and whatever open views and reads need.
   * Steps of defragmentation count as changes.
   */
  purge(count: number, isSending: IsSending = () => false): number {
    let before = this.compactRevision;
    for (const view of this.views) before = Math.min(before, view.compactRevision);
    for (const { revision } of this.pins) before = Math.min(before, revision);
    let purged = 0;
    for (; purged < count && this.history.firstRevision < before; purged++) {
      this.reclaimer.purgeFirst();
    }
    return Math.min(count, purged + this.reclaimer.tidy(count, isSending));
  }

  onLogCompacted(): void {
    this.rows.slabs.onLogCompacted();
  }

  /** Called when this keyspace is replaced. A slow client must not keep it in memory. */
  onReplaced(): void {
    // Only the readers of views follow `prev` of a copy from an earlier slice.
    if (this.views.length === 0) this.rows.detachCopies();
  }

  /** Returns a point-in-time view, which stays valid until `release`. */
  freeze(): KeyspaceView {
    const view = new KeyspaceView(this, this.history.from(this.compactRevision));
    this.views.push(view);
    this.reclaimer.hold(view);
    return view;
  }

  release(view: KeyspaceView): void {
    const at = this.views.indexOf(view);
    assert(at >= 0, "the view is not open");
    this.views.splice(at, 1);
    this.reclaimer.release(view);
    view.open = false;
  }

  /** Starts to fill an empty keyspace. It must not be used until the load has finished. */
  startLoad(): BulkLoad {
    const { rows, index, history, bulkDeleteThreshold } = this;
    return new BulkLoad({ rows, index, history, bulkDeleteThreshold });
  }

  private change(version: NewVersion): Row {
    this.advance(version.modRevision);
    const row = this.rows.add(version);
    this.rows.link(row, this.index.newestRowOf(version.key));
    this.index.set(row, version.key);
    this.history.append(row);
    return row;
  }

  private advance(revision: number): void {
    assert(
      revision === this.revision + 1 || revision === this.revision,
      () => `a change at revision ${revision} cannot follow revision ${this.revision}`,
    );
    this.revision = revision;
  }
}

/**
 * One step of iterating a view, which lets the reader bound its work. `passed` is a skipped change,
 * and occurs equally often on every node. `pause` marks work on unpurged tombstones, and its
 * frequency differs between nodes.
 */
export type ViewStep<Found extends Version> = Found | "passed" | "pause";

/** The number of unpurged tombstones to skip between pauses. */
const PAUSE_KEYS = 2048;

/** A frozen keyspace: its state before the compaction revision, and every change since. */
export class KeyspaceView {
  readonly revision: number;
  readonly compactRevision: number;
  readonly bumpRevision: number;
  open = true;
  readonly index: KeyIndex;
  private readonly history: Iterable<Change>;

  constructor(keyspace: Keyspace, history: Iterable<Change>) {
    this.revision = keyspace.revision;
    this.compactRevision = keyspace.compactRevision;
    this.bumpRevision = keyspace.bumpRevision;
    this.index = keyspace.index.clone();
    this.history = history;
  }

  /** The keys that existed just before the compaction revision, in order, as they were then. */
  *baseVersions(): Generator<ViewStep<LiveVersion>> {
    let gone = 0;
    for (const newest of this.index.allAt(this.compactRevision - 1)) {
      let version: Version | null = newest;
      while (version !== null && version.modRevision >= this.compactRevision) {
        assert(this.open, "the view was released");
        yield "passed";
        version = version.prev;
      }
      assert(this.open, "the view was released");
      if (version !== null && isLive(version)) yield version;
      else if (version !== null && ++gone % PAUSE_KEYS === 0) yield "pause";
    }
  }

  /** The changes from the compaction revision on, in order. */
  *changes(): Generator<Version> {
    for (const change of expandChanges(this.history)) {
      assert(this.open, "the view was released");
      yield change;
    }
  }
}
