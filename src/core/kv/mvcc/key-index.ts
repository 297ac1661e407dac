/**
 * Maps each key to its newest version. Live keys are in one tree, individually deleted keys in
 * another, and each bulk deletion keeps the subtree that it cut out.
 */
import { DeletedRange, type DeleteOptions } from "./deleted-range.ts";
import type { StoredChange } from "./history.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import type { Span } from "./query.ts";
import { NO_ROW, type Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";
import { BTree, compareKeys } from "./tree.ts";
import type { Aggregates } from "./tree-node.ts";
import { isLive, type LiveVersion, type Version } from "./version.ts";
import { type RangeRemoval, VersionTree } from "./version-tree.ts";

type Versions = Generator<Version, void>;
type IsBefore = (a: Key, b: Key) => boolean;
const ascending: IsBefore = (a, b) => a < b;
const descending: IsBefore = (a, b) => a > b;

/** Which keys to visit, and in which direction. */
export interface Scan extends Span {
  readonly isReverse: boolean;
  /** Visit only keys changed after this revision. 0 visits all keys. */
  readonly since: number;
}

type Place = Pick<Version, "key" | "modRevision">;

/** The distance between waypoints, which bounds the `prev` links that a historical read follows. */
const WAYPOINT_INTERVAL = 32;

function comparePlaces(a: Place, b: Place): number {
  return compareKeys(a.key, b.key) || a.modRevision - b.modRevision;
}

/**
 * A read at a revision visits the live keys of its range, and the keys deleted after that revision.
 * Its cost does not depend on earlier deletions, on changes to other keys, or on purging.
 *
 * A version removed by a bulk deletion is reachable only through that DeletedRange: later versions
 * of the key do not link to it.
 */
export class KeyIndex {
  private readonly rows: Rows;
  private live: VersionTree<LiveVersion>;
  private deleted: VersionTree<Version>;
  /** Bulk deletions, newest first. A key may be in several of them, and also be live. */
  private ranges: DeletedRange[] = [];
  /** Shortcuts into the version chains of keys that are often written or recreated. */
  private waypoints = new BTree<Place, Row>(undefined, comparePlaces);
  /** Caches the last lookup, because a write looks up its key several times. */
  private lastKey: Key | null = null;
  private lastLive: LiveVersion | null = null;

  constructor(rows: Rows) {
    this.rows = rows;
    this.live = new VersionTree(rows);
    this.deleted = new VersionTree(rows);
  }

  /** The totals of all live keys. */
  get liveSums(): Readonly<Aggregates> {
    return this.live.sums;
  }

  /** The totals of the live keys in `[start, end)`. A null `end` is unbounded. */
  liveSumsOf(start: Key, end: Key | null): Readonly<Aggregates> {
    return this.live.sumsOf(start, end);
  }

  /** The key's current version, or null if it does not exist. */
  liveOf(key: Key): LiveVersion | null {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastLive = this.live.get(key);
    }
    return this.lastLive;
  }

  /** The live keys in `[start, end)`, in order. Valid until the next change or purge. */
  liveFrom(start: Key, end: Key | null = null): IterableIterator<LiveVersion> {
    return this.live.from(start, end);
  }

  /** The key's newest version or tombstone, which becomes `prev` of the next version. */
  newestRowOf(key: Key): Row {
    const live = this.live.rowOf(key);
    return live === NO_ROW ? this.deleted.rowOf(key) : live;
  }

  /** The key's version at `revision`, or null if it did not exist then. */
  at(key: Key, revision: number): LiveVersion | null {
    // A cached copy has lost its `prev` if the keyspace was replaced during an incremental read.
    let found = this.live.get(key) ?? this.deleted.get(key);
    for (const range of this.ranges) {
      if (range.modRevision <= revision) break;
      found = range.of(key) ?? found;
    }
    return found && this.asOf(found, revision);
  }

  /**
   * For each key that may have existed at `revision`, the version to pass to `asOf`. Valid until
   * the next change or purge.
   */
  scan({ start, end, isReverse, since }: Scan, revision: number): Versions {
    const walk = (part: Pick<VersionTree<Version>, "before" | "from">, after: number) =>
      isReverse ? part.before(end, start, after) : part.from(start, end, after);
    const ranges = this.rangesAfter(revision).filter(
      ({ first, last }) => last >= start && (end === null || first < end),
    );
    const parts = ranges.toReversed().map((range) => walk(range, revision));
    if (this.deleted.sums.newest > revision) parts.push(walk(this.deleted, revision));
    parts.push(walk(this.live, since));
    const all = merged(parts, isReverse ? descending : ascending);
    return ranges.length === 0 ? all : firstOfEachKey(all);
  }

  /** As `scan`, for the keys that were written or deleted after `revision`. */
  changedIn({ start, end }: Span, revision: number): Versions {
    return this.scan({ start, end, isReverse: false, since: revision }, revision);
  }

  /**
   * Iterates, in key order, over the versions whose `prev` chains hold all updates and deletions
   * from `revision` on. A key appears an extra time for each bulk deletion that removed it.
   */
  historyIn({ start, end }: Span, revision: number): Versions {
    const since = Math.max(0, revision - 1);
    const trees = [
      this.live.updatedIn({ start, end }, since),
      this.deleted.from(start, end, since),
    ];
    const ranges = this.rangesAfter(since).map((range) => range.from(start, end));
    return merged([...trees, ...ranges], ascending);
  }

  /** Given a version from `scan`, returns the key's version at `revision`, or null if absent. */
  asOf(newest: Version, revision: number): LiveVersion | null {
    const version = newest.modRevision > revision ? this.firstAfter(newest, revision).prev : newest;
    return version !== null && isLive(version) ? version : null;
  }

  /** Given a version from `changedIn`, returns the key's first change after `revision`. */
  firstAfter(newest: Version, revision: number): Version {
    const { key, prev, modRevision } = newest;
    if (prev === null || prev.modRevision <= revision) return newest;
    const [place, row = NO_ROW] =
      this.waypoints.nextHigherPair({ key, modRevision: revision }) ?? [];
    const isNear = place?.key === key && place.modRevision < modRevision;
    let version = isNear ? this.rows.read(row, key) : newest;
    for (let next = version.prev; next !== null && next.modRevision > revision; next = next.prev) {
      version = next;
    }
    return version;
  }

  /** For each key in order, its newest version and then its bulk deletions after `revision`. */
  allAt(revision: number): Iterable<Version> {
    const parts = [this.live, this.deleted, ...this.rangesAfter(revision)];
    return merged(
      parts.map((part) => part.from(FIRST_KEY)),
      ascending,
    );
  }

  /** The number of trees that a read at `revision` searches for a key. */
  treeCountAt(revision: number): number {
    return 2 + this.rangesAfter(revision).length;
  }

  /** Appends the newest row of a key during a load. Keys must be in order. */
  load(row: Row): void {
    (this.rows.isLive(row) ? this.live : this.deleted).append(row);
  }

  /** Makes a linked row the newest of its key. */
  set(row: Row, key: Key): void {
    this.lastKey = null;
    this.addWaypoint(row);
    if (this.rows.isLive(row)) {
      if (this.live.set(row, key) === NO_ROW) this.deleted.delete(key);
    } else {
      this.live.delete(key);
      this.deleted.set(row, key);
    }
  }

  /** Records a linked row as a waypoint, if it is one. */
  addWaypoint(row: Row): void {
    const place = this.waypointOf(row);
    if (place !== null) this.waypoints.set(place, row);
  }

  deleteRange(keys: RangeRemoval, options: DeleteOptions): DeletedRange {
    this.lastKey = null;
    const range = new DeletedRange(options, this.live.cut(keys));
    this.addRange(range);
    return range;
  }

  /** Records the newest bulk deletion. */
  addRange(range: DeletedRange): void {
    this.ranges.unshift(range);
  }

  /**
   * Forgets a compacted change. Changes must be purged oldest first. Returns true for a tombstone
   * that was the newest version of its key, and has now left the index.
   */
  purge(change: StoredChange): boolean {
    if (change instanceof DeletedRange) {
      this.ranges.pop();
      return false;
    }
    const place = this.waypointOf(change);
    if (place !== null) this.waypoints.delete(place);
    if (this.rows.isLive(change)) return false;
    const key = this.rows.keyOf(change);
    return this.deleted.rowOf(key) === change && this.deleted.delete(key);
  }

  /** Returns a copy-on-write clone, in constant time. */
  clone(): KeyIndex {
    const copy = new KeyIndex(this.rows);
    copy.live = this.live.clone();
    copy.deleted = this.deleted.clone();
    copy.ranges = [...this.ranges];
    copy.waypoints = this.waypoints.clone();
    return copy;
  }

  private waypointOf(row: Row): Place | null {
    const { rows } = this;
    if (rows.previousOf(row) === NO_ROW || rows.versionOf(row) % WAYPOINT_INTERVAL !== 1)
      return null;
    return { key: rows.keyOf(row), modRevision: rows.modRevisionOf(row) };
  }

  /** The bulk deletions after `revision`, newest first. */
  private rangesAfter(revision: number): readonly DeletedRange[] {
    const older = this.ranges.findIndex(({ modRevision }) => modRevision <= revision);
    return older === -1 ? this.ranges : this.ranges.slice(0, older);
  }
}

function* firstOfEachKey(versions: Versions): Versions {
  let last: Key | null = null;
  for (const version of versions) {
    if (version.key !== last) yield version;
    last = version.key;
  }
}

/** Merges sorted sequences. The merge is stable: equal keys keep the order of `parts`. */
function merged(parts: readonly Versions[], isBefore: IsBefore): Versions {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) return only;
  const half = parts.length >>> 1;
  const [first, second] = [parts.slice(0, half), parts.slice(half)];
  return mergedTwo([merged(first, isBefore), merged(second, isBefore)], isBefore);
}

function* mergedTwo([first, second]: readonly [Versions, Versions], isBefore: IsBefore): Versions {
  let [one, two] = [first.next(), second.next()];
  while (one.done !== true && two.done !== true) {
    if (isBefore(two.value.key, one.value.key)) {
      yield two.value;
      two = second.next();
    } else {
      yield one.value;
      one = first.next();
    }
  }
  const [next, rest] = one.done === true ? [two, second] : [one, first];
  if (next.done === true) return;
  yield next.value;
  yield* rest;
}
