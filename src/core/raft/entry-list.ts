/**
 * A list of entries as buffers and offsets. An entry's encoding has all its fields, so the list
 * keeps no object for it, and a long log is no work for the garbage collector.
 */
import { must } from "../../lib/assert.ts";
import { type Entry, viewEntry } from "./entry.ts";

/** What an EntryList has in common with an array of entries. */
export type Entries = Iterable<Entry> & Pick<readonly Entry[], "length" | "at">;

/** Entries that follow each other in one buffer without a gap. */
interface Run {
  readonly buffer: ArrayBufferLike;
  /** The offset of each entry in the buffer, and then the end of the last one. */
  readonly offsets: number[];
  /** The number and size of all earlier entries, including the dropped ones. */
  readonly countBefore: number;
  readonly bytesBefore: number;
}

/** Indexes start at 0, unlike in the log. Each read returns new objects with shared bytes. */
export class EntryList implements Entries {
  length = 0;
  #runs: Run[] = [];
  #droppedCount = 0;
  /** The size of all entries, including the dropped ones. */
  #endBytes = 0;

  get last(): Entry | undefined {
    return this.at(-1);
  }

  push({ bytes: { buffer, byteOffset, length } }: Entry): void {
    let run = this.#runs.at(-1);
    if (run?.buffer !== buffer || run.offsets.at(-1) !== byteOffset) {
      const countBefore = this.#droppedCount + this.length;
      run = { buffer, offsets: [byteOffset], countBefore, bytesBefore: this.#endBytes };
      this.#runs.push(run);
    }
    run.offsets.push(byteOffset + length);
    this.length += 1;
    this.#endBytes += length;
  }

  at(index: number): Entry | undefined {
    if (index >= this.length || index < -this.length) return undefined;
    const { run, inRun } = this.#find(index < 0 ? index + this.length : index);
    const [start = 0, end = 0] = [run.offsets[inRun], run.offsets[inRun + 1]];
    return viewEntry(new Uint8Array(run.buffer, start, end - start));
  }

  /** The entries from `from` until before `to`. Both must be within the list. */
  range(from: number, to = this.length): Entry[] {
    const entries: Entry[] = [];
    for (let index = from; index < to; index++)
      entries.push(must(this.at(index), "the index is outside the list"));
    return entries;
  }

  *[Symbol.iterator](): Iterator<Entry> {
    for (let index = 0; index < this.length; index++) yield must(this.at(index), "no entry");
  }

  /** The encoded size of the entries from `index` on. */
  bytesFrom(index: number): number {
    if (index >= this.length) return 0;
    const { run, inRun } = this.#find(index);
    return this.#endBytes - run.bytesBefore - (run.offsets[inRun] ?? 0) + (run.offsets[0] ?? 0);
  }

  /** Removes the entries from `index` on. */
  dropFrom(index: number): void {
    if (index >= this.length) return;
    const { run, runIndex, inRun } = this.#find(index);
    this.#endBytes -= this.bytesFrom(index);
    this.#runs.length = inRun === 0 ? runIndex : runIndex + 1;
    run.offsets.length = inRun + 1;
    this.length = index;
  }

  /** Removes the first `count` entries. */
  dropFirst(count: number): void {
    this.#runs = count < this.length ? this.#runs.slice(this.#find(count).runIndex) : [];
    this.#droppedCount += count;
    this.length -= count;
  }

  /** Finds the last run that begins at or before `index`, by binary search. */
  #find(index: number): { run: Run; runIndex: number; inRun: number } {
    const count = this.#droppedCount + index;
    let low = 0;
    for (let high = this.#runs.length - 1; low < high; ) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#runs[middle]?.countBefore ?? 0) <= count) low = middle;
      else high = middle - 1;
    }
    const run = must(this.#runs[low], "the list is empty");
    return { run, runIndex: low, inRun: count - run.countBefore };
  }
}
