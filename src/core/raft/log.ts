/** The log in memory: entries since about the last snapshot. */
import { assert, must } from "../../lib/assert.ts";
import type { Entry } from "./entry.ts";
import { EntryList } from "./entry-list.ts";
import type { SavedState } from "./options.ts";
import {
  asIndex,
  type ClusterTime,
  type Index,
  type Position,
  type SnapshotMeta,
  type Term,
} from "./types.ts";

/** Limits of one append message. It always holds at least one entry. */
export interface BatchLimits {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * The entries after `base`, and how many of them are committed, applied, and on this node's disk.
 *
 * Invariants: indexes are contiguous from `base.index + 1`; terms and times never decrease;
 * `base.index <= applied <= committed <= lastIndex`; `durable <= lastIndex`; `committed` never
 * decreases, and no entry up to there ever changes.
 *
 * Committed entries are on the disks of a quorum. So they are applied as soon as this node has
 * started to write them, before they are on its own disk.
 */
export class RaftLog {
  /** The position just before the first entry. */
  base: Position;
  committed: Index;
  /** The last entry that `takeCommitted` has returned. */
  applied: Index;
  /** The last entry that is on this node's disk and still in the log. */
  durable: Index;
  /** The first entry that `takeUnwritten` has not returned yet. */
  unwritten: Index;
  private readonly entries = new EntryList();
  /** Cluster time of the newest snapshot, for a log without entries. */
  private snapshotTime: ClusterTime;

  constructor(saved: SavedState) {
    this.base = saved.base;
    for (const entry of saved.entries) this.entries.push(entry);
    this.committed = saved.snapshot?.index ?? asIndex(0);
    this.applied = this.committed;
    this.durable = this.lastIndex;
    this.unwritten = asIndex(this.lastIndex + 1);
    this.snapshotTime = saved.snapshot?.time ?? (0 as ClusterTime);
    assert(this.committed <= this.lastIndex, "the log ends before the snapshot");
    assert(this.base.index <= this.committed, "the log begins after the snapshot");
  }

  /** The encoded size of all entries, which is about their memory. */
  get bytes(): number {
    return this.entries.bytesFrom(0);
  }

  get unappliedBytes(): number {
    return this.bytesAfter(this.applied);
  }

  /** The encoded size of the entries after `index`, which must not be before the base. */
  bytesAfter(index: number): number {
    return this.entries.bytesFrom(index - this.base.index);
  }

  get lastIndex(): Index {
    return (this.base.index + this.entries.length) as Index;
  }

  get lastTerm(): Term {
    return this.entries.at(-1)?.term ?? this.base.term;
  }

  get lastTime(): ClusterTime {
    return this.entries.at(-1)?.time ?? this.snapshotTime;
  }

  /** Returns the term of the entry at `index`, or null if the log has no such entry. */
  termAt(index: number): Term | null {
    if (index <= this.base.index) return index === this.base.index ? this.base.term : null;
    return this.entries.at(index - this.base.index - 1)?.term ?? null;
  }

  /**
   * Whether the log has an entry with this index and term. Two logs that share such an entry are
   * identical up to `index` (§5.3).
   */
  has(index: Index, term: Term): boolean {
    return this.termAt(index) === term;
  }

  entryAt(index: Index): Entry {
    const entry = index > this.base.index ? this.entries.at(index - this.base.index - 1) : null;
    return must(entry, `no entry ${index}`);
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, () => `entry ${entry.index} leaves a gap`);
    assert(entry.term >= this.lastTerm, () => `the term decreases at ${entry.index}`);
    this.entries.push(entry);
  }

  /** Removes every entry from `index` on, because they conflict with a newer leader's log. */
  truncateFrom(index: Index): void {
    assert(index > this.committed, () => `truncating committed entry ${index}`);
    this.entries.dropFrom(index - this.base.index - 1);
    this.durable = Math.min(this.durable, index - 1) as Index;
    this.unwritten = Math.min(this.unwritten, index) as Index;
  }

  commitTo(index: Index): void {
    if (index <= this.committed) return;
    assert(index <= this.lastIndex, () => `committing ${index}, past the end ${this.lastIndex}`);
    this.committed = index;
  }

  /** Entries to write to disk. Each is returned once. */
  takeUnwritten(): readonly Entry[] {
    const taken = this.entries.range(this.unwritten - this.base.index - 1);
    this.unwritten = asIndex(this.lastIndex + 1);
    return taken;
  }

  /** Whether there are committed entries to apply. */
  get hasCommitted(): boolean {
    return Math.min(this.committed, this.unwritten - 1) > this.applied;
  }

  /** Whether a command that is not applied yet matches. */
  hasUnappliedCommand(matches: (command: Uint8Array) => boolean): boolean {
    for (let index = this.applied + 1; index <= this.lastIndex; index++) {
      const { kind, data } = this.entryAt(asIndex(index));
      if (kind === "command" && matches(data)) return true;
    }
    return false;
  }

  /** The next committed entries to apply, at most `max`. */
  takeCommitted(max: number): readonly Entry[] {
    if (!this.hasCommitted) return [];
    const to = asIndex(Math.min(this.committed, this.unwritten - 1, this.applied + max));
    const from = this.applied - this.base.index;
    this.applied = to;
    return this.entries.range(from, to - this.base.index);
  }

  /** Undoes `takeCommitted` from `index` on, for entries that the driver did not apply. */
  rewindAppliedFrom(index: Index): void {
    assert(index > this.base.index && index <= this.applied, "cannot rewind unapplied entries");
    this.applied = asIndex(index - 1);
  }

  /** Returns as many entries, starting at `from`, as fit the limits. The first one always fits. */
  batchFrom(from: Index, limits: BatchLimits): readonly Entry[] {
    const batch: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= this.lastIndex; index++) {
      const entry = this.entryAt(index);
      bytes += entry.bytes.length;
      const full = bytes > limits.bytes || batch.length >= limits.entries;
      if (full && batch.length > 0) break;
      batch.push(entry);
    }
    return batch;
  }

  /**
   * The last position up to `index` with a term of at most `term`. If two logs differ at `index`,
   * this is the latest point at which they can agree. It lets a leader skip whole terms (§5.3, last
   * paragraphs).
   */
  lastWithTermAtMost(index: Index, term: Term): Position {
    let at = Math.min(index, this.lastIndex);
    while (at > this.base.index && must(this.termAt(at), "the index is outside the log") > term)
      at -= 1;
    // Everything up to the base is committed, so all logs agree there.
    return at <= this.base.index
      ? this.base
      : { index: asIndex(at), term: this.termAt(at) as Term };
  }

  /** Removes entries up to `index`, which the snapshot covers. */
  compactTo(index: Index, snapshot: SnapshotMeta): void {
    this.snapshotTime = snapshot.time;
    if (index <= this.base.index) return;
    assert(index <= this.applied, () => `compacting ${index}, which is not applied`);
    const term = must(this.termAt(index), `no entry ${index}`);
    this.entries.dropFirst(index - this.base.index);
    this.base = { index, term };
  }

  /** Replaces the log by another node's snapshot. */
  resetTo(meta: SnapshotMeta): void {
    assert(meta.index > this.committed, () => `snapshot ${meta.index} is older than the log`);
    this.base = { index: meta.index, term: meta.term };
    this.entries.dropFrom(0);
    this.committed = meta.index;
    this.applied = meta.index;
    this.durable = asIndex(0);
    this.unwritten = asIndex(meta.index + 1);
    this.snapshotTime = meta.time;
  }
}
