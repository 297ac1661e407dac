/** The log in memory: entries since about the last snapshot. */
import { assert, must } from "../../lib/assert.ts";
import type { Entry } from "./entry.ts";
import { hasProfiles } from "./membership.ts";
import type { SavedState } from "./options.ts";
import {
  asIndex,
  type ClusterTime,
  type Index,
  type Position,
  type SnapshotMeta,
  type Term,
} from "./types.ts";

/** The heap that an entry takes besides its bytes: one object and two views. */
export const ENTRY_OVERHEAD_BYTES = 300;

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
  /** The encoded size of all entries. */
  bytes: number;
  /** The encoded size of the entries after `applied`. */
  unappliedBytes: number;
  private entries: Entry[];
  /** Cluster time of the newest snapshot, for a log without entries. */
  private snapshotTime: ClusterTime;

  constructor(saved: SavedState) {
    this.base = saved.base;
    this.entries = [...saved.entries];
    this.bytes = sizeOf(saved.entries);
    this.committed = saved.snapshot?.index ?? asIndex(0);
    this.applied = this.committed;
    this.unappliedBytes = sizeOf(saved.entries.filter((entry) => entry.index > this.applied));
    this.durable = this.lastIndex;
    this.unwritten = asIndex(this.lastIndex + 1);
    this.snapshotTime = saved.snapshot?.time ?? (0 as ClusterTime);
    assert(this.committed <= this.lastIndex, "the log ends before the snapshot");
    assert(this.base.index <= this.committed, "the log begins after the snapshot");
  }

  /** The estimated memory of all entries. For small ones, it is several times `bytes`. */
  get memoryBytes(): number {
    return this.bytes + this.entries.length * ENTRY_OVERHEAD_BYTES;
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
    if (index === this.base.index) return this.base.term;
    return this.entries[index - this.base.index - 1]?.term ?? null;
  }

  /**
   * Whether the log has an entry with this index and term. Two logs that share such an entry are
   * identical up to `index` (§5.3).
   */
  has(index: Index, term: Term): boolean {
    return this.termAt(index) === term;
  }

  entryAt(index: Index): Entry {
    return must(this.entries[index - this.base.index - 1], `no entry ${index}`);
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, () => `entry ${entry.index} leaves a gap`);
    assert(entry.term >= this.lastTerm, () => `the term decreases at ${entry.index}`);
    this.entries.push(entry);
    this.bytes += entry.bytes.length;
    this.unappliedBytes += entry.bytes.length;
  }

  /** Removes every entry from `index` on, because they conflict with a newer leader's log. */
  truncateFrom(index: Index): void {
    assert(index > this.committed, () => `truncating committed entry ${index}`);
    const dropped = this.entries.splice(index - this.base.index - 1);
    this.bytes -= sizeOf(dropped);
    this.unappliedBytes -= sizeOf(dropped);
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
    const taken = this.entries.slice(this.unwritten - this.base.index - 1);
    this.unwritten = asIndex(this.lastIndex + 1);
    return taken;
  }

  /** Whether there are committed entries to apply. */
  get hasCommitted(): boolean {
    return Math.min(this.committed, this.unwritten - 1) > this.applied;
  }

  /** The next committed entries to apply, at most `max`. */
  takeCommitted(max: number): readonly Entry[] {
    if (!this.hasCommitted) return [];
    const to = asIndex(Math.min(this.committed, this.unwritten - 1, this.applied + max));
    const from = this.applied - this.base.index;
    this.applied = to;
    const taken = this.entries.slice(from, to - this.base.index);
    this.unappliedBytes -= sizeOf(taken);
    return taken;
  }

  /** Undoes `takeCommitted` from `index` on, for entries that the driver did not apply. */
  rewindAppliedFrom(index: Index): void {
    assert(index > this.base.index && index <= this.applied, "cannot rewind unapplied entries");
    const from = index - this.base.index - 1;
    this.unappliedBytes += sizeOf(this.entries.slice(from, this.applied - this.base.index));
    this.applied = asIndex(index - 1);
  }

  /** Returns as many entries, starting at `from`, as fit the limits. The first one always fits. */
  batchFrom(from: Index, limits: BatchLimits): readonly Entry[] {
    const first = from - this.base.index - 1;
    let bytes = 0;
    let end = first;
    while (end < this.entries.length) {
      const entry = must(this.entries[end], "the index is outside the log");
      bytes += entry.bytes.length;
      const full = bytes > limits.bytes || end - first >= limits.entries;
      // End the batch before an entry with profiles, because older versions would reject the whole
      // batch. They need the preceding entries, one of which makes them exit with an upgrade
      // message.
      const isNewer = entry.kind === "config" && hasProfiles(entry.data);
      if ((full || isNewer) && end > first) break;
      end += 1;
    }
    return this.entries.slice(first, end);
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
    const dropped = this.entries.splice(0, index - this.base.index);
    this.bytes -= sizeOf(dropped);
    this.base = { index, term };
  }

  /** Replaces the log by another node's snapshot. */
  resetTo(meta: SnapshotMeta): void {
    assert(meta.index > this.committed, () => `snapshot ${meta.index} is older than the log`);
    this.base = { index: meta.index, term: meta.term };
    this.entries = [];
    this.bytes = 0;
    this.unappliedBytes = 0;
    this.committed = meta.index;
    this.applied = meta.index;
    this.durable = asIndex(0);
    this.unwritten = asIndex(meta.index + 1);
    this.snapshotTime = meta.time;
  }
}

function sizeOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}
