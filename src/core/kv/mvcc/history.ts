/** Every change since the compaction revision, in order: for watches, compaction and snapshots. */
import { must } from "../../../lib/assert.ts";
import { type Change, DeletedRange } from "./deleted-range.ts";
import { FIXED_RULES } from "../rules.ts";
import { isLive, VERSION_BYTES, versionBytes } from "./version.ts";

/** Changes per block. Blocks keep appending and dropping cheap at any length. */
const BLOCK = 1024;

/** A measure of the history, of which each change has a running total. */
export type Measure = "bytes" | "versions" | "weight";

interface Block {
  /** Dropped changes are set to null, so that their values can be collected. */
  readonly changes: (Change | null)[];
  /** The running total of history bytes, up to and including each change. */
  readonly bytes: number[];
  /** The running total of versions, up to and including each change. */
  readonly versions: number[];
  /** The running total of `weightOf`, up to and including each change. */
  readonly weight: number[];
}

/** A queue of changes in revision order. Changes with the same revision are adjacent. */
export class History {
  /** All blocks except the last are full. */
  private readonly blocks: Block[] = [];
  /** How many changes of the first block have been dropped. */
  private dropped = 0;
  private count = 0;
  /** The totals of all changes so far. They never decrease; see `totalBefore`. */
  readonly totals: Record<Measure, number> = { bytes: 0, versions: 0, weight: 0 };
  /** The part of `totals` that belongs to dropped changes. */
  private readonly droppedTotals: Record<Measure, number> = { bytes: 0, versions: 0, weight: 0 };
  /** The last revision that deleted keys, and how many of its tombstones have a weight. */
  private deletedAt = 0;
  private tombstones = 0;

  get length(): number {
    return this.count;
  }

  append(change: Change): void {
    let block = this.blocks.at(-1);
    if (block === undefined || block.changes.length === BLOCK) {
      block = { changes: [], bytes: [], versions: [], weight: [] };
      this.blocks.push(block);
    }
    const { totals } = this;
    block.changes.push(change);
    block.bytes.push((totals.bytes += bytesOfChange(change)));
    block.versions.push((totals.versions += versionsOf(change)));
    block.weight.push((totals.weight += this.weightOf(change)));
    this.count++;
  }

  /** The oldest change. The history must not be empty. */
  first(): Change {
    return must(this.blocks[0]?.changes[this.dropped], "the history is empty");
  }

  dropFirst(): void {
    const block = must(this.blocks[0], "the history is empty");
    this.droppedTotals.bytes = block.bytes[this.dropped] ?? 0;
    this.droppedTotals.versions = block.versions[this.dropped] ?? 0;
    this.droppedTotals.weight = block.weight[this.dropped] ?? 0;
    block.changes[this.dropped++] = null;
    this.count--;
    if (this.dropped < BLOCK) return;
    this.blocks.shift();
    this.dropped = 0;
  }

  /** The part of a total from changes before `revision`, which a compaction there frees. */
  totalBefore(revision: number, measure: Measure): number {
    const position = this.search((block, at) => revisionAt(block, at) >= revision);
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
    const position = this.search((block, at) => (block[measure][at] ?? 0) >= enough);
    if (position === this.count) return null;
    const { block, at } = this.locate(position);
    return revisionAt(block, at) + 1;
  }

  /**
   * The current changes from `revision` on, as a reusable iterable. Changes that are dropped during
   * iteration may be skipped.
   */
  from(revision: number): Iterable<Change> {
    const start = this.search((block, at) => revisionAt(block, at) >= revision) + this.dropped;
    const blocks = this.blocks.slice(Math.floor(start / BLOCK)).map(({ changes }) => changes);
    const count = this.count + this.dropped - start;
    return { [Symbol.iterator]: () => walk(blocks, start % BLOCK, count) };
  }

  /**
   * The size of a change for trimming the history. Deleted bytes count once, because they only keep
   * the memory that they had. Overwritten bytes count twice, which leaves half of the free space
   * unused under steady updates. A large delete stores no tombstones, so only the first ones of a
   * revision count. That does not depend on how this node has recorded the delete.
   */
  private weightOf(change: Change): number {
    const isRange = change instanceof DeletedRange;
    const bytes = bytesOfChange(change);
    if (!isRange && isLive(change)) return bytes + Math.min(bytes, versionBytes(change));
    if (change.modRevision !== this.deletedAt) this.tombstones = 0;
    const count = isRange ? change.count : 1;
    const counted = Math.min(count, FIXED_RULES.weighedTombstonesMax - this.tombstones);
    this.deletedAt = change.modRevision;
    this.tombstones += counted;
    return bytes - (count - counted) * VERSION_BYTES;
  }

  /** Binary search for the first position that satisfies `holds`. Returns `length` if none does. */
  private search(holds: (block: Block, at: number) => boolean): number {
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const { block, at } = this.locate(middle);
      if (holds(block, at)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  private locate(position: number): { block: Block; at: number } {
    const at = position + this.dropped;
    const block = must(this.blocks[Math.floor(at / BLOCK)], "no change at this position");
    return { block, at: at % BLOCK };
  }
}

/** The size of the version that a change replaces, plus that of its tombstone. */
export function bytesOfChange(change: Change): number {
  if (change instanceof DeletedRange) return change.bytes;
  const { prev } = change;
  const bytes = prev !== null && isLive(prev) ? versionBytes(prev) : 0;
  return isLive(change) ? bytes : bytes + versionBytes(change);
}

/** The number of versions that `bytesOfChange` counts. */
function versionsOf(change: Change): number {
  if (change instanceof DeletedRange) return 2 * change.count;
  const { prev } = change;
  return (prev !== null && isLive(prev) ? 1 : 0) + (isLive(change) ? 0 : 1);
}

function revisionAt(block: Block, at: number): number {
  return must(block.changes[at], "no change at this position").modRevision;
}

function* walk(
  blocks: readonly (readonly (Change | null)[])[],
  start: number,
  count: number,
): Generator<Change> {
  for (let at = start; at < start + count; at++) {
    const change = blocks[Math.floor(at / BLOCK)]?.[at % BLOCK];
    if (change) yield change;
  }
}
