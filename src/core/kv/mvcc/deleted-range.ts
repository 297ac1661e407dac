/** A bulk deletion, which the history records as one change regardless of its size. */
import { must } from "../../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import type { Row } from "./row-pages.ts";
import { type LiveVersion, tombstoneOf, type Version, VERSION_BYTES } from "./version.ts";
import type { VersionTree } from "./version-tree.ts";

/** When and why keys are deleted. */
export interface DeleteOptions {
  readonly revision: number;
  /** Whether the keys are deleted because their lease expired. */
  readonly expired: boolean;
}

/**
 * Holds the deleted versions in the subtree that was cut out of the index. Tombstones are created
 * on demand. It is immutable, and readable until it is purged and no watch is sending its events.
 */
export class DeletedRange {
  /** The first and the last deleted key. */
  readonly first: Key;
  readonly last: Key;
  private readonly options: DeleteOptions;
  private readonly tree: VersionTree<LiveVersion>;

  constructor(options: DeleteOptions, tree: VersionTree<LiveVersion>) {
    this.options = options;
    this.tree = tree;
    this.first = must(tree.at(0), "the deleted range is empty").key;
    this.last = must(tree.at(tree.sums.count - 1), "the deleted range is empty").key;
  }

  get modRevision(): number {
    return this.options.revision;
  }

  /** The keys were deleted because their lease expired. */
  get isExpiry(): boolean {
    return this.options.expired;
  }

  /** The number of deleted keys. */
  get count(): number {
    return this.tree.sums.count;
  }

  /**
   * The size of this deletion in the history. It is the same as for deleting each key separately.
   */
  get bytes(): number {
    const { count, bytes } = this.tree.sums;
    return bytes + count * VERSION_BYTES;
  }

  /** The tombstone of a key, or null if the range did not delete it. */
  of(key: Key): Version | null {
    const live = key < this.first || key > this.last ? null : this.tree.get(key);
    return live === null ? null : this.deletionOf(live);
  }

  /** The tombstones in `[start, end)`, in key order. */
  *from(start: Key, end: Key | null = null): Generator<Version, void> {
    for (const live of this.tree.from(start, end)) yield this.deletionOf(live);
  }

  /** The tombstones from this zero-based position on. */
  *fromIndex(index: number): Generator<Version, void> {
    const first = this.tree.at(index);
    if (first !== null) yield* this.from(first.key);
  }

  /** As `from`, in reverse order. */
  *before(end: Key | null, start = FIRST_KEY): Generator<Version, void> {
    for (const live of this.tree.before(end, start)) yield this.deletionOf(live);
  }

  /** The deleted versions that had a lease, in key order. */
  leased(): Iterator<LiveVersion> {
    return this.tree.leased();
  }

  /** The rows of the deleted versions, for the reclaimer. */
  rows(): Iterator<Row> {
    return this.tree.rows();
  }

  /** The number of deleted keys in `[start, end)`. A null `end` is unbounded. */
  countIn(start: Key, end: Key | null): number {
    return this.tree.sumsOf(start, end).count;
  }

  private deletionOf(live: LiveVersion): Version {
    return tombstoneOf(live, this.options);
  }
}

export type Change = Version | DeletedRange;

/** Expands each bulk deletion into the tombstones of its keys. */
export function* expandChanges(changes: Iterable<Change>): Generator<Version, void> {
  for (const change of changes) {
    if (change instanceof DeletedRange) yield* change.from(FIRST_KEY);
    else yield change;
  }
}
