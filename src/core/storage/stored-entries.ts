/** The consecutive entries of a log, which are read from the disk at each access. */
import type { Entry } from "../raft/entry.ts";
import type { Entries } from "../raft/entry-list.ts";
import type { SavedState } from "../raft/options.ts";
import type { ReadableDisk } from "./disk.ts";
import type { EntryRanges } from "./entry-ranges.ts";
import { StorageError } from "./storage-error.ts";

export interface StoredState<List extends Entries = StoredEntries> extends SavedState {
  readonly entries: List;
}

/** An entry could not be read again, as when a running node has removed its segment. */
export class LogChangedError extends StorageError {}

/** The list is only valid until the log's files are changed. */
export class StoredEntries implements Entries {
  readonly ranges: EntryRanges;
  readonly #disk: ReadableDisk;

  constructor(disk: ReadableDisk, ranges: EntryRanges) {
    this.#disk = disk;
    this.ranges = ranges;
  }

  get length(): number {
    return this.ranges.length;
  }

  at(place: number): Entry | undefined {
    if (place >= this.length || place < -this.length) return undefined;
    const end = (this.ranges.last?.index ?? 0) + 1;
    const index = place < 0 ? end + place : end - this.length + place;
    const [entry] = this.between(index, index);
    return entry;
  }

  /** The entries with log indexes from `from` to `to`. */
  between(from: number, to: number): StoredEntries {
    return new StoredEntries(this.#disk, this.ranges.between(from, to));
  }

  /** Throws LogChangedError instead of skipping an entry. */
  *[Symbol.iterator](): Generator<Entry> {
    const last = this.ranges.last?.index ?? 0;
    let next = last - this.length + 1;
    for (const entry of this.ranges.readFrom(this.#disk)) {
      if (entry.index !== next) break;
      yield entry;
      next += 1;
    }
    if (next <= last) throw new LogChangedError(`log entry ${next} has changed while it was read`);
  }
}
