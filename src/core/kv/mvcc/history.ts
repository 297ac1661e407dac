/**
 * Every change since the compaction revision, in order: for watches, compaction and snapshots.
 *
 * The history is trimmed by weight, which is the size of the values that its changes have replaced.
 * It may weigh the unused part of the quota plus a quarter of the quota. A delete frees as much of
 * the quota as it adds to the history, so it never trims its own values. In detail:
 * - The record of each deleted key has a weight too, for a limited number of keys of a revision.
 * - Trimming removes a fixed share of the quota beyond the limit. A step in proportion to the
 *   history would take a large delete with it.
 * - Cached responses beyond their quarter of the quota reduce the limit. The leader's limit by disk
 *   size has the same allowance for deleted data, except while no majority has enough disk space.
 *
 * Old revisions expire even while no client writes. After a restart of the nodes, an old revision
 * can stay in the history for up to one retention period longer than usual.
 *
 * The values that the latest revision has replaced or deleted become unreadable when their
 * retention ends. But those values stay in memory until the history is compacted at a later
 * revision.
 */
import { must } from "../../../lib/assert.ts";
import { type Change, DeletedRange } from "./deleted-range.ts";
import { FIXED_RULES } from "../rules.ts";
import { LargeDeletes } from "./large-deletes.ts";
import { NO_ROW, type Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";
import { VERSION_BYTES } from "./version.ts";

/** Changes per block. Blocks keep appending and dropping cheap at any length. */
const BLOCK = 1024;

/** A measure of the history, of which each change has a running total. */
export type Measure = "bytes" | "versions" | "weight";

/** A change as the history stores it. */
export type StoredChange = Row | DeletedRange;

/** For each measure, the running total up to and including each change. */
interface Block extends Readonly<Record<Measure, Float64Array>> {
  /** Dropped changes are set to NO_ROW. */
  readonly changes: StoredChange[];
}

interface Place {
  readonly block: Block;
  readonly at: number;
}

/** A queue of changes in revision order. Changes with the same revision are adjacent. */
export class History {
  private readonly rows: Rows;
  /** All blocks except the last are full. */
  private readonly blocks: Block[] = [];
  /** How many changes of the first block have been dropped. */
  private dropped = 0;
  private count = 0;
  /** The totals of all changes so far. They never decrease; see `totalBefore`. */
  readonly totals: Record<Measure, number> = { bytes: 0, versions: 0, weight: 0 };
  /** The part of `totals` that belongs to dropped changes. */
  private readonly droppedTotals: Record<Measure, number> = { bytes: 0, versions: 0, weight: 0 };
  readonly largeDeletes = new LargeDeletes();
  /** The last revision that deleted keys, and how many of its tombstones have a weight. */
  private deletedAt = 0;
  private tombstones = 0;

  constructor(rows: Rows) {
    this.rows = rows;
  }

  /** The revision of the oldest change, or infinity if there is none. */
  get firstRevision(): number {
    return this.count === 0 ? Number.POSITIVE_INFINITY : this.revisionAt(this.locate(0));
  }

  append(change: StoredChange): void {
    let block = this.blocks.at(-1);
    if (block === undefined || block.changes.length === BLOCK) {
      const column = (): Float64Array => new Float64Array(BLOCK);
      block = { changes: [], bytes: column(), versions: column(), weight: column() };
      this.blocks.push(block);
    }
    const { totals } = this;
    const { bytes, versions } = this.replacedBy(change);
    const at = block.changes.push(change) - 1;
    block.bytes[at] = totals.bytes += bytes;
    block.versions[at] = totals.versions += versions;
    block.weight[at] = totals.weight += this.weightOf(change, bytes);
    if (change instanceof DeletedRange || !this.rows.isLive(change)) {
      this.largeDeletes.add(this.revisionOf(change), bytes);
    }
    this.count++;
  }

  /** Removes and returns the oldest change. The history must not be empty. */
  dropFirst(): StoredChange {
    const block = must(this.blocks[0], "the history is empty");
    const change = must(block.changes[this.dropped], "the history is empty");
    this.droppedTotals.bytes = block.bytes[this.dropped] ?? 0;
    this.droppedTotals.versions = block.versions[this.dropped] ?? 0;
    this.droppedTotals.weight = block.weight[this.dropped] ?? 0;
    block.changes[this.dropped++] = NO_ROW;
    this.count--;
    if (this.dropped === BLOCK) {
      this.blocks.shift();
      this.dropped = 0;
    }
    return change;
  }

  /** The part of a total from changes before `revision`, which a compaction there frees. */
  totalBefore(revision: number, measure: Measure): number {
    const position = this.search((place) => this.revisionAt(place) >= revision);
    if (position === 0) return this.droppedTotals[measure];
    const { block, at } = this.locate(position - 1);
    return must(block[measure][at], "no change at this position");
  }

  /** The part of a total that a compaction at `revision` does not free. */
  totalFrom(revision: number, measure: Measure): number {
    return this.totals[measure] - this.totalBefore(revision, measure);
  }

  /** The oldest compaction revision that leaves at most `max`, or null if there is none. */
  compactionRevisionFor(max: number, measure: Measure): number | null {
    const enough = this.totals[measure] - max;
    const position = this.search(({ block, at }) => (block[measure][at] ?? 0) >= enough);
    return position === this.count ? null : this.revisionAt(this.locate(position)) + 1;
  }

  /**
   * The current changes from `revision` on, as a reusable iterable. Changes that are dropped during
   * iteration may be skipped.
   */
  from(revision: number): Iterable<Change> {
    const start = this.search((place) => this.revisionAt(place) >= revision) + this.dropped;
    const blocks = this.blocks.slice(Math.floor(start / BLOCK)).map(({ changes }) => changes);
    const count = this.count + this.dropped - start;
    return { [Symbol.iterator]: () => this.walk(blocks, start % BLOCK, count) };
  }

  private *walk(blocks: StoredChange[][], start: number, count: number): Generator<Change> {
    for (let at = start; at < start + count; at++) {
      const change = blocks[Math.floor(at / BLOCK)]?.[at % BLOCK] ?? NO_ROW;
      if (change !== NO_ROW) yield change instanceof DeletedRange ? change : this.rows.read(change);
    }
  }

  /** The size and number of the versions that a change replaces, and of its tombstones. */
  private replacedBy(change: StoredChange): { bytes: number; versions: number } {
    if (change instanceof DeletedRange) return { bytes: change.bytes, versions: 2 * change.count };
    const { rows } = this;
    const previous = rows.previousOf(change);
    if (!rows.isLive(previous)) return { bytes: 0, versions: 0 };
    const tombstones = rows.isLive(change) ? 0 : 1;
    return { bytes: rows.sizeOf(previous) + tombstones * VERSION_BYTES, versions: 1 + tombstones };
  }

  /**
   * The size of a change for trimming the history. Deleted bytes count once, because they only keep
   * the memory that they had. Overwritten bytes count twice, which leaves half of the free space
   * unused under steady updates. A large delete stores no tombstones, so only the first ones of a
   * revision count. That does not depend on how this node has recorded the delete.
   */
  private weightOf(change: StoredChange, bytes: number): number {
    const { rows } = this;
    const isRange = change instanceof DeletedRange;
    if (!isRange && rows.isLive(change)) return bytes + Math.min(bytes, rows.sizeOf(change));
    const revision = this.revisionOf(change);
    if (revision !== this.deletedAt) this.tombstones = 0;
    const count = isRange ? change.count : 1;
    const counted = Math.min(count, FIXED_RULES.weighedTombstonesMax - this.tombstones);
    this.deletedAt = revision;
    this.tombstones += counted;
    return bytes - (count - counted) * VERSION_BYTES;
  }

  /** Binary search for the first position that satisfies `holds`. Returns `count` if none does. */
  private search(holds: (place: Place) => boolean): number {
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (holds(this.locate(middle))) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  private locate(position: number): Place {
    const at = position + this.dropped;
    const block = must(this.blocks[Math.floor(at / BLOCK)], "no change at this position");
    return { block, at: at % BLOCK };
  }

  private revisionAt({ block, at }: Place): number {
    return this.revisionOf(must(block.changes[at], "no change at this position"));
  }

  private revisionOf(change: StoredChange): number {
    return change instanceof DeletedRange ? change.modRevision : this.rows.modRevisionOf(change);
  }
}
