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

/** Places are counted as in an array. Each read returns new objects that share the same bytes. */
export class EntryList implements Entries {
  length = 0;
  #runs: Run[] = [];
  #droppedCount = 0;
  /** The size of all entries, including the dropped ones. */
  #endBytes = 0;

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

  at(place: number): Entry | undefined {
    if (place >= this.length || place < -this.length) return undefined;
    const { run, inRun } = this.#find(place < 0 ? place + this.length : place);
    const [start = 0, end = 0] = [run.offsets[inRun], run.offsets[inRun + 1]];
    return viewEntry(new Uint8Array(run.buffer, start, end - start));
  }

  /** The entries from `from` until before `to`. Both must be within the list. */
  range(from: number, to = this.length): Entry[] {
    const entries: Entry[] = [];
    for (let place = from; place < to; place++)
      entries.push(must(this.at(place), "the place is outside the list"));
    return entries;
  }

  *[Symbol.iterator](): Iterator<Entry> {
    for (let place = 0; place < this.length; place++) yield must(this.at(place), "no entry");
  }

  /** The encoded size of the entries from `place` on. */
  bytesFrom(place: number): number {
    if (place >= this.length) return 0;
    const { run, inRun } = this.#find(place);
    return this.#endBytes - run.bytesBefore - (run.offsets[inRun] ?? 0) + (run.offsets[0] ?? 0);
  }

  /** Removes the entries from `place` on. */
  dropFrom(place: number): void {
    if (place >= this.length) return;
    const { run, runPlace, inRun } = this.#find(place);
    this.#endBytes -= this.bytesFrom(place);
    this.#runs.length = inRun === 0 ? runPlace : runPlace + 1;
    run.offsets.length = inRun + 1;
    this.length = place;
  }

  /** Removes the first `count` entries. */
  dropFirst(count: number): void {
    this.#runs = count < this.length ? this.#runs.slice(this.#find(count).runPlace) : [];
    this.#droppedCount += count;
    this.length -= count;
  }

  /** Finds the last run that begins at or before `place`, by binary search. */
  #find(place: number): { run: Run; runPlace: number; inRun: number } {
    const count = this.#droppedCount + place;
    let low = 0;
    for (let high = this.#runs.length - 1; low < high; ) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#runs[middle]?.countBefore ?? 0) <= count) low = middle;
      else high = middle - 1;
    }
    const run = must(this.#runs[low], "the list is empty");
    return { run, runPlace: low, inRun: count - run.countBefore };
  }
}
