/**
 * A list of entries that stay on disk, because the log that a node retains for its archive can be
 * much larger than its memory. The list has one record for each term of each segment.
 */
import { must } from "../../lib/assert.ts";
import type { Entry } from "../raft/entry.ts";
import { asIndex, type Position, type Term } from "../raft/types.ts";
import type { ReadableDisk } from "./disk.ts";
import { type BatchAddress, readableBatches } from "./readable-batches.ts";

/** Entries that may be read from the disk during each iteration. */
export type LazyEntries = Iterable<Entry> & { readonly length: number };

/** Consecutive entries of one term, in one file. */
interface EntryRange {
  /** The batch with the first entry, or an earlier one. */
  readonly address: BatchAddress;
  readonly term: Term;
  readonly first: number;
  last: number;
}

export class EntryRanges {
  length: number;
  readonly #ranges: EntryRange[];

  constructor(ranges: readonly EntryRange[] = []) {
    this.#ranges = ranges.filter((range) => lengthOf(range) > 0);
    this.length = this.#ranges.reduce((sum, range) => sum + lengthOf(range), 0);
  }

  get last(): Position | undefined {
    const range = this.#ranges.at(-1);
    return range && { index: asIndex(range.last), term: range.term };
  }

  termAt(index: number): Term | undefined {
    return this.#ranges.findLast(({ first, last }) => first <= index && index <= last)?.term;
  }

  push({ index, term }: Position, address: BatchAddress): void {
    const range = this.#ranges.at(-1);
    const isNext = range?.last === index - 1 && range.term === term;
    if (isNext && range.address.file === address.file) range.last = index;
    else this.#ranges.push({ address, term, first: index, last: index });
    this.length += 1;
  }

  pop(): void {
    const range = must(this.#ranges.at(-1), "the list is empty");
    range.last -= 1;
    if (lengthOf(range) === 0) this.#ranges.pop();
    this.length -= 1;
  }

  /** Keeps only the first `count` entries. */
  dropFrom(count: number): void {
    while (this.length > count) this.pop();
  }

  /** The entries with log indexes from `from` to `to`. */
  between(from: number, to: number): EntryRanges {
    const ranges = this.#ranges.map((range) => {
      return { ...range, first: Math.max(range.first, from), last: Math.min(range.last, to) };
    });
    return new EntryRanges(ranges);
  }

  /** The entries with a higher term, or with the same term and a higher index. */
  laterThan(position: Position): EntryRanges {
    const ranges = this.#ranges.filter(({ term }) => term >= position.term);
    return new EntryRanges(ranges.map((range) => withoutEntriesTo(position, range)));
  }

  /** The entries of both lists without duplicates, ordered by term and then by index. */
  union(other: EntryRanges): EntryRanges {
    const all = [...this.#ranges, ...other.#ranges];
    const unique: EntryRange[] = [];
    for (const range of all.sort((a, b) => a.term - b.term || a.first - b.first)) {
      const { last = 0, term = range.term } = unique.at(-1) ?? {};
      const rest = withoutEntriesTo({ index: asIndex(last), term }, range);
      if (lengthOf(rest) > 0) unique.push(rest);
    }
    return new EntryRanges(unique);
  }

  /** Reads one file at a time. Skips the files that a running node has removed in the meantime. */
  readFrom(disk: ReadableDisk): LazyEntries {
    return { length: this.length, [Symbol.iterator]: () => readRanges(disk, this.#ranges) };
  }
}

export function concatEntries(...lists: readonly LazyEntries[]): LazyEntries {
  return {
    length: lists.reduce((sum, { length }) => sum + length, 0),
    *[Symbol.iterator](): Generator<Entry> {
      for (const list of lists) yield* list;
    },
  };
}

function lengthOf({ first, last }: EntryRange): number {
  return last - first + 1;
}

/** Copies the range, without the entries of `term` up to `index`. */
function withoutEntriesTo({ index, term }: Position, range: EntryRange): EntryRange {
  return { ...range, first: range.term === term ? Math.max(range.first, index + 1) : range.first };
}

function* readRanges(disk: ReadableDisk, ranges: readonly EntryRange[]): Generator<Entry> {
  let content: Uint8Array | null = null;
  for (const [at, range] of ranges.entries()) {
    const { file } = range.address;
    if (file !== ranges[at - 1]?.address.file) content = readUnlessRemoved(disk, file);
    if (content !== null) yield* entriesIn(content, range);
  }
}

function readUnlessRemoved(disk: ReadableDisk, file: string): Uint8Array | null {
  try {
    return disk.read(file);
  } catch (error) {
    if (disk.list().includes(file)) throw error;
    return null;
  }
}

/** The file may also have replaced entries. An index and a term identify an entry (Raft §5.3). */
function* entriesIn(content: Uint8Array, range: EntryRange): Generator<Entry> {
  let next = range.first;
  for (const { entries } of readableBatches(content, range.address)) {
    for (const entry of entries) {
      if (entry.index !== next || entry.term !== range.term) continue;
      yield entry;
      if (next === range.last) return;
      next += 1;
    }
  }
}
