/** Many keys that were deleted together: one change of the history, however many they are. */
import { must } from "../../lib/assert.ts";
import { FIRST_KEY, type Key } from "./key.ts";
import { type LiveVersion, tombstoneOf, type Version, VERSION_BYTES } from "./version.ts";
import type { VersionTree } from "./version-tree.ts";

/** When and why keys are deleted. */
export interface DeleteOptions {
  readonly revision: number;
  /** Their lease has expired. */
  readonly expired: boolean;
}

/**
 * Holds the keys as they were, in the part of the tree that was cut out. Single deletions are made
 * when they are read. Immutable.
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
    this.first = must(tree.at(0), "a deleted range has keys").key;
    this.last = must(tree.at(tree.sums.count - 1), "a deleted range has keys").key;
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

  /** What it accounts for in the history: as much as the single deletions would. */
  get bytes(): number {
    const { count, bytes } = this.tree.sums;
    return bytes + count * VERSION_BYTES;
  }

  /** The deletion of this key; null: it was not among them. */
  of(key: Key): Version | null {
    const live = key < this.first || key > this.last ? null : this.tree.get(key);
    return live === null ? null : this.deletionOf(live);
  }

  /** The deletions from `start` on and before `end`, in the order of keys. */
  *from(start: Key, end: Key | null = null): Generator<Version, void> {
    for (const live of this.tree.from(start, end)) yield this.deletionOf(live);
  }

  /** The deletions from this place on, counted from 0. */
  *fromIndex(index: number): Generator<Version, void> {
    const first = this.tree.at(index);
    if (first !== null) yield* this.from(first.key);
  }

  /** As `from`, in reverse order. */
  *before(end: Key | null, start = FIRST_KEY): Generator<Version, void> {
    for (const live of this.tree.before(end, start)) yield this.deletionOf(live);
  }

  /** What those keys were that had a lease, in order. */
  leased(): Iterator<LiveVersion> {
    return this.tree.leased();
  }

  /** How many keys there were from `start` on and before `end`; null: to the last. */
  countIn(start: Key, end: Key | null): number {
    return this.tree.sumsOf(start, end).count;
  }

  private deletionOf(live: LiveVersion): Version {
    return tombstoneOf(live, this.options);
  }
}

export type Change = Version | DeletedRange;

/** The changes of single keys, in order. */
export function* singly(changes: Iterable<Change>): Generator<Version, void> {
  for (const change of changes) {
    if (change instanceof DeletedRange) yield* change.from(FIRST_KEY);
    else yield change;
  }
}
