/**
 * From every key to its newest version: live keys in one tree, deleted ones in another, and those
 * that were deleted in large numbers as they were cut out.
 */
import { type Change, DeletedRange, type DeleteOptions } from "./deleted-range.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import type { Span } from "./query.ts";
import { BTree, compareKeys } from "./tree.ts";
import type { Sums } from "./tree-node.ts";
import { isLive, type LiveVersion, type Version } from "./version.ts";
import { type Cut, VersionTree } from "./version-tree.ts";

type Versions = Generator<Version, void>;
type IsBefore = (a: Key, b: Key) => boolean;
const ascending: IsBefore = (a, b) => a < b;
const descending: IsBefore = (a, b) => a > b;

/** Which keys to visit, and in which direction. */
export interface Scan extends Span {
  readonly isReverse: boolean;
  /** Only keys that were changed after this revision; 0: all. */
  readonly since: number;
}

type Place = Pick<Version, "key" | "modRevision">;

/** A read of the past follows `prev` about this often at most. */
const WAYPOINT_INTERVAL = 32;

function isWaypoint({ version, prev }: Version): boolean {
  return prev !== null && version % WAYPOINT_INTERVAL === 1;
}

function comparePlaces(a: Place, b: Place): number {
  return compareKeys(a.key, b.key) || a.modRevision - b.modRevision;
}

/**
 * A read at a revision visits the live keys of its range, and those that were deleted after that
 * revision. Its cost depends neither on earlier deletions, nor on changes of other keys, nor on how
 * much a node has purged.
 *
 * What a key was before its range was deleted is found in that range alone: no version that was
 * written later leads to it.
 */
export class KeyIndex {
  private live = new VersionTree<LiveVersion>();
  private deleted = new VersionTree<Version>();
  /** The newest first. A key may be in several, and be there again. */
  private ranges: DeletedRange[] = [];
  /** Entry points into the history of keys that are often written, or created again. */
  private waypoints = new BTree<Place, Version>(undefined, comparePlaces);
  /** The last lookup of a live key, as a write looks its key up several times. */
  private lastKey: Key | null = null;
  private lastLive: LiveVersion | null = null;

  /** What all live keys are together. */
  get liveSums(): Readonly<Sums> {
    return this.live.sums;
  }

  /** What the live keys from `start` on and before `end` are together; null: to the last. */
  liveSumsOf(start: Key, end: Key | null): Readonly<Sums> {
    return this.live.sumsOf(start, end);
  }

  /** The key as it is now; null: it is not there. */
  liveOf(key: Key): LiveVersion | null {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastLive = this.live.get(key);
    }
    return this.lastLive;
  }

  /** The live keys from `start` on and before `end`, in order; valid until the next change. */
  liveFrom(start: Key, end: Key | null = null): IterableIterator<LiveVersion> {
    return this.live.from(start, end);
  }

  /** The version that the next one of this key follows. */
  newestOf(key: Key): Version | null {
    return this.liveOf(key) ?? this.deleted.get(key);
  }

  /** What the key was at `revision`; null: it was not there. */
  at(key: Key, revision: number): LiveVersion | null {
    let found = this.newestOf(key);
    for (const range of this.ranges) {
      if (range.modRevision <= revision) break;
      found = range.of(key) ?? found;
    }
    return found && this.asOf(found, revision);
  }

  /**
   * For each key that may have existed at `revision`, the version to pass to `asOf`. Valid until
   * the next change.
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

  /** What the key of a version from `scan` was at `revision`; null: it was not there. */
  asOf(newest: Version, revision: number): LiveVersion | null {
    const version = newest.modRevision > revision ? this.firstAfter(newest, revision).prev : newest;
    return version !== null && isLive(version) ? version : null;
  }

  /** The first change after `revision`, of the key of a version from `changedIn`. */
  firstAfter(newest: Version, revision: number): Version {
    const { key, prev, modRevision } = newest;
    if (prev === null || prev.modRevision <= revision) return newest;
    const near = this.waypoints.nextHigherPair({ key, modRevision: revision })?.[1];
    let version = near?.key === key && near.modRevision < modRevision ? near : newest;
    while (version.prev !== null && version.prev.modRevision > revision) version = version.prev;
    return version;
  }

  /** The newest version of every key, then its deletions in ranges after `revision`. */
  allAt(revision: number): Iterable<Version> {
    const parts = [this.live, this.deleted, ...this.rangesAfter(revision)];
    return merged(
      parts.map((part) => part.from(FIRST_KEY)),
      ascending,
    );
  }

  /** In how many places a read at `revision` looks for a key. */
  placesAt(revision: number): number {
    return 2 + this.rangesAfter(revision).length;
  }

  /** Adds a key after all others, to an index that nothing else has changed. */
  load(version: LiveVersion): void {
    this.lastKey = null;
    this.live.append(version);
  }

  /** Makes this version the newest of its key. */
  set(version: Version): void {
    this.lastKey = null;
    if (isWaypoint(version)) this.waypoints.set(version, version);
    if (isLive(version)) {
      if (this.live.set(version) === null) this.deleted.delete(version.key);
    } else {
      this.live.delete(version.key);
      this.deleted.set(version);
    }
  }

  deleteRange(keys: Cut, options: DeleteOptions): DeletedRange {
    this.lastKey = null;
    const range = new DeletedRange(options, this.live.cut(keys));
    this.ranges.unshift(range);
    return range;
  }

  /** Frees what a compacted change has replaced. Changes must be purged from the oldest on. */
  purge(change: Change): void {
    if (change instanceof DeletedRange) return void this.ranges.pop();
    if (isWaypoint(change)) this.waypoints.delete(change);
    change.prev = null;
    if (!isLive(change) && this.deleted.get(change.key) === change) this.deleted.delete(change.key);
  }

  /** A copy that later changes do not touch. Takes no time. */
  clone(): KeyIndex {
    const copy = new KeyIndex();
    copy.live = this.live.clone();
    copy.deleted = this.deleted.clone();
    copy.ranges = [...this.ranges];
    copy.waypoints = this.waypoints.clone();
    return copy;
  }

  /** The newest first. */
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

/** All in one order. Those of one key stay in the order of their parts. */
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
