/** Every change since the compaction revision, in order: for watches, compaction and snapshots. */
import { must } from "../../../lib/assert.ts";
import { type Change, DeletedRange } from "./deleted-range.ts";
import { isLive, versionBytes } from "./version.ts";

/** Changes per block. Blocks keep appending and dropping cheap at any length. */
const BLOCK = 1024;

interface Block {
  /** Dropped changes are set to null, so that their values can be collected. */
  readonly changes: (Change | null)[];
  /** The running total of history bytes, up to and including each change. */
  readonly bytes: number[];
  /** The running total of versions, up to and including each change. */
  readonly versions: number[];
}

/** A queue of changes in revision order. Changes with the same revision are adjacent. */
export class History {
  /** All blocks except the last are full. */
  private readonly blocks: Block[] = [];
  /** How many changes of the first block have been dropped. */
  private dropped = 0;
  private count = 0;
  private bytes = 0;
  /** The part of `bytes` that belongs to dropped changes. */
  private droppedBytes = 0;
  private versions = 0;
  private droppedVersions = 0;

  get length(): number {
    return this.count;
  }

  /**
   * The cumulative size of all replaced versions, deleted versions and tombstones. It never
   * decreases; see `bytesBefore`.
   */
  get bytesTotal(): number {
    return this.bytes;
  }

  append(change: Change): void {
    let block = this.blocks.at(-1);
    if (block === undefined || block.changes.length === BLOCK) {
      block = { changes: [], bytes: [], versions: [] };
      this.blocks.push(block);
    }
    this.bytes += bytesOfChange(change);
    this.versions += versionsOf(change);
    block.changes.push(change);
    block.bytes.push(this.bytes);
    block.versions.push(this.versions);
    this.count++;
  }

  /** The oldest change. The history must not be empty. */
  first(): Change {
    return must(this.blocks[0]?.changes[this.dropped], "the history is empty");
  }

  dropFirst(): void {
    const block = must(this.blocks[0], "the history is empty");
    this.droppedBytes = block.bytes[this.dropped] ?? 0;
    this.droppedVersions = block.versions[this.dropped] ?? 0;
    block.changes[this.dropped++] = null;
    this.count--;
    if (this.dropped < BLOCK) return;
    this.blocks.shift();
    this.dropped = 0;
  }

  /** The part of `bytesTotal` from changes before `revision`, which a compaction there frees. */
  bytesBefore(revision: number): number {
    const position = this.search((block, at) => revisionAt(block, at) >= revision);
    if (position === 0) return this.droppedBytes;
    const { block, at } = this.locate(position - 1);
    return must(block.bytes[at], "no change at this position");
  }

  /** The number of versions and tombstones that a compaction at `revision` does not free. */
  versionsFrom(revision: number): number {
    const position = this.search((block, at) => revisionAt(block, at) >= revision);
    if (position === 0) return this.versions - this.droppedVersions;
    const { block, at } = this.locate(position - 1);
    return this.versions - must(block.versions[at], "no change at this position");
  }

  /**
   * The oldest compaction revision that leaves at most `bytesMax` bytes, or null if there is none.
   */
  compactionRevisionFor(bytesMax: number): number | null {
    const enough = this.bytes - bytesMax;
    const position = this.search((block, at) => (block.bytes[at] ?? 0) >= enough);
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
