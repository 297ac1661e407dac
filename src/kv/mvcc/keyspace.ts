/** The multi-version map: what every key is and was, under etcd's revision rules. */
import { assert } from "../../lib/assert.ts";
import { type Change, DeletedRange, type DeleteOptions, singly } from "./deleted-range.ts";
import { History } from "./history.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import { KeyIndex } from "./key-index.ts";
import type { KeyRange } from "./query.ts";
import type { IncrementalRead } from "./range.ts";
import type { Sums } from "./tree-node.ts";
import { ValueStore } from "./value-store.ts";
import {
  isLive,
  type LeaseId,
  type LiveVersion,
  type Origin,
  sizeOf,
  type Stored,
  storedKey,
  tombstoneOf,
  type Version,
} from "./version.ts";
import type { Cut } from "./version-tree.ts";

export interface PutOptions {
  readonly revision: number;
  /** Undefined: none. */
  readonly lease: LeaseId | undefined;
  /** Left out: it follows from what the key was. */
  readonly origin?: Origin | undefined;
}

export type RevisionProblem = "REVISION_COMPACTED" | "REVISION_IN_FUTURE";

/** So many take some milliseconds. It bounds how many ranges reads of the past look into, too. */
const DELETED_SINGLY_MAX = 4_096;

/**
 * Keys and their history from `compactRevision` on.
 *
 * The revision is 1 while nothing was ever written, and goes up by one with every transaction that
 * changes something; all changes of one transaction share a revision. What was before
 * `compactRevision` (0: never compacted) cannot be read. It is freed bit by bit by `purge`, and
 * nothing that callers see depends on how far that came.
 */
export class Keyspace {
  revision: number;
  compactRevision = 0;
  /** What `compactRevision` was before. Snapshots lack it, so it can differ between nodes. */
  compactedBefore = 0;
  /** The revision of the last bump; 0: none. Earlier revisions may belong to lost changes. */
  bumpRevision = 0;

  readonly index = new KeyIndex();
  /** Makes what `put` and `load` take as a stored value. */
  readonly values = new ValueStore();
  private readonly history = new History();
  /** What of the history's bytes is compacted. */
  private compactedBytes = 0;
  private readonly views: View[] = [];
  private readonly pins = new Set<{ readonly revision: number }>();

  /** A transaction deletes more keys as one range. Clients see no difference. */
  readonly deletedSinglyMax: number;

  constructor(revision = 1, deletedSinglyMax = DELETED_SINGLY_MAX) {
    this.revision = revision;
    this.deletedSinglyMax = deletedSinglyMax;
  }

  get liveKeys(): number {
    return this.index.liveSums.count;
  }

  /** As `sizeOf` counts. */
  get liveBytes(): number {
    return this.index.liveSums.bytes;
  }

  /** What is in memory only for reads of the past and for watches. */
  get historyBytes(): number {
    return this.history.bytesTotal - this.compactedBytes;
  }

  /** The part of `historyBytes` that a compaction frees: changes at `compactRevision` stay. */
  get compactableBytes(): number {
    return this.history.bytesTotal - this.history.bytesBefore(this.compactRevision + 1);
  }

  /** The number of versions and tombstones in `compactableBytes`. */
  get compactableVersions(): number {
    return this.history.versionsFrom(this.compactRevision + 1);
  }

  /** The part of `historyBytes` that stays until there is another revision: see `purge`. */
  get lastDeletedBytes(): number {
    return this.history.bytesTotal - this.history.bytesBefore(this.revision);
  }

  /** What has been replaced and deleted so far, compacted or not. Only grows. */
  get replacedBytes(): number {
    return this.history.bytesTotal;
  }

  get(key: Key): LiveVersion | null {
    return this.index.liveOf(key);
  }

  /** The keys from `start` on as they are now, in order; valid until the next change. */
  liveFrom(start: Key): Iterable<LiveVersion> {
    return this.index.liveFrom(start);
  }

  /** Why the state at this revision cannot be read; null: it can. */
  problemAt(revision: number): RevisionProblem | null {
    if (revision > this.revision) return "REVISION_IN_FUTURE";
    return revision < this.compactRevision ? "REVISION_COMPACTED" : null;
  }

  /**
   * Does the work of `slices` with all kept that reading at `revision` needs, from the first slice
   * to the last or until the work is given up by `return` or `throw`.
   */
  *pinned<Result>(revision: number, slices: IncrementalRead<Result>): IncrementalRead<Result> {
    assert(this.problemAt(revision) === null, "reading a revision that is not there");
    const pin = { revision };
    this.pins.add(pin);
    try {
      return yield* slices;
    } finally {
      this.pins.delete(pin);
    }
  }

  /** The keys of a range as they are now, in order. */
  liveIn({ key, end }: KeyRange): LiveVersion[] {
    if (end !== undefined) return [...this.index.liveFrom(key, end)];
    const live = this.get(key);
    return live === null ? [] : [live];
  }

  /** Writes at `revision`: the present one, to add to its transaction, or the next. */
  put(key: Key, stored: Stored, { revision, lease, origin }: PutOptions): Version {
    const newest = this.index.newestOf(key);
    const live = newest !== null && isLive(newest) ? newest : null;
    const plain: Version = {
      key: newest?.key ?? storedKey(key), // All versions share one string.
      stored,
      version: origin?.version ?? (live?.version ?? 0) + 1,
      createRevision: origin?.createRevision ?? live?.createRevision ?? revision,
      modRevision: revision,
      prev: newest,
    };
    // A field that most versions do without costs each of them memory, even where it is empty.
    const version: Version = lease === undefined ? plain : { ...plain, lease };
    this.change(version);
    return version;
  }

  /** Deletes a key that exists, at `revision`: the present one or the next. */
  delete(live: LiveVersion, options: DeleteOptions): void {
    this.change(tombstoneOf(live, options));
  }

  /** The number of present keys in a range, and about their memory. Does not look at each. */
  sumsOf({ key, end }: KeyRange): Readonly<Pick<Sums, "count" | "bytes">> {
    if (end !== undefined) return this.index.liveSumsOf(key, end);
    const live = this.get(key);
    return live === null ? { count: 0, bytes: 0 } : { count: 1, bytes: sizeOf(live) };
  }

  /**
   * Deletes keys, of which there must be some, as one change of the history. Takes no longer the
   * more there are, unless only those of one lease go; for few, `delete` needs less memory.
   */
  deleteRange(keys: Cut, options: DeleteOptions): DeletedRange {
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
    assert(revision > this.compactRevision && revision <= this.revision, "cannot compact here");
    this.compactedBefore = this.compactRevision;
    this.compactRevision = revision;
    this.compactedBytes = this.history.bytesBefore(revision);
  }

  /** Raises the revision to at least this one, without a change: the history has a gap then. */
  skipTo(revision: number): void {
    this.revision = Math.max(this.revision, revision);
  }

  /** Continues at a later revision, and compacts there. */
  bump(revision: number): void {
    assert(revision > this.revision, "a bump goes forward");
    this.revision = revision;
    this.bumpRevision = revision;
    this.compact(revision);
  }

  /**
   * The oldest revision to compact at so that at most `bytesMax` bytes of history remain, or the
   * present one: what that has deleted can go only when there is another.
   */
  revisionLeaving(bytesMax: number): number | null {
    const revision = this.history.revisionLeaving(bytesMax);
    return revision === null ? null : Math.min(revision, this.revision);
  }

  /**
   * Frees up to `count` compacted changes, and returns how many it did. The changes at the
   * compaction revision itself stay until the next one, for watches that start there. What an
   * open view needs stays too, and so does what is being read. Steps that make the memory of values
   * compact count as changes.
   */
  purge(count: number): number {
    let before = this.compactRevision;
    for (const view of this.views) before = Math.min(before, view.compactRevision);
    for (const { revision } of this.pins) before = Math.min(before, revision);
    let purged = 0;
    while (purged < count && this.history.length > 0) {
      const change = this.history.first();
      if (change.modRevision >= before) break;
      if (change instanceof DeletedRange) this.values.releaseLater(change.from(FIRST_KEY));
      else this.values.releaseBefore(change);
      this.index.purge(change);
      this.history.dropFirst();
      purged++;
    }
    return Math.min(count, purged + this.values.tidy(count));
  }

  /** The keyspace as it is now, for as long as the view is not released. */
  freeze(): View {
    const view = new View(this, this.history.from(this.compactRevision));
    this.views.push(view);
    return view;
  }

  release(view: View): void {
    const at = this.views.indexOf(view);
    assert(at >= 0, "the view is not open");
    this.views.splice(at, 1);
    view.open = false;
  }

  /** Adds a key that was written before the history begins. Keys must come in order. */
  load(version: LiveVersion): void {
    assert(this.history.length === 0, "loading comes before all changes");
    this.index.load(version);
  }

  private change(version: Version): void {
    this.advance(version.modRevision);
    this.index.set(version);
    this.history.append(version);
  }

  private advance(revision: number): void {
    assert(
      revision === this.revision + 1 || revision === this.revision,
      () => `a change at ${revision} after ${this.revision}`,
    );
    this.revision = revision;
  }
}

/**
 * One step on the way through a view, so that the reader can bound its work: a version; `passed`, a
 * change passed over, of which there are equally many on every node; or `pause`, some more work
 * done, of which there is the more the less a node has purged.
 */
export type Step<Found extends Version> = Found | "passed" | "pause";

/** Deleted and compacted keys, not yet purged, that are passed over at once. */
const PAUSE_KEYS = 2048;

/** A frozen keyspace: what it was before its compaction revision, and every change since. */
export class View {
  readonly revision: number;
  readonly compactRevision: number;
  readonly bumpRevision: number;
  open = true;
  private readonly index: KeyIndex;
  private readonly history: Iterable<Change>;

  constructor(keyspace: Keyspace, history: Iterable<Change>) {
    this.revision = keyspace.revision;
    this.compactRevision = keyspace.compactRevision;
    this.bumpRevision = keyspace.bumpRevision;
    this.index = keyspace.index.clone();
    this.history = history;
  }

  /** The keys that existed just before the compaction revision, in order, as they were then. */
  *baseVersions(): Generator<Step<LiveVersion>> {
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
    for (const change of singly(this.history)) {
      assert(this.open, "the view was released");
      yield change;
    }
  }
}
