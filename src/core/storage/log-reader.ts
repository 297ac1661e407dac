/** Reads committed entries back from the segments of a running node. */
import type { Entry } from "../raft/entry.ts";
import type { Position } from "../raft/types.ts";
import { type Batch, decodeBatch, readHead } from "./batch.ts";
import type { Disk } from "./disk.ts";
import { SECTOR_BYTES } from "./sector.ts";
import { segmentName } from "./segment.ts";
import type { Wal } from "./wal.ts";

/** One read has this size, or that of a larger batch. Decoding it takes a few milliseconds. */
const SLICE_BYTES = 256 * 1024;

interface Location {
  readonly segment: number;
  readonly offset: number;
}

export interface LogRead {
  readonly first: number;
  /** A committed entry. The log that contains it has only committed entries before it. */
  readonly last: Position;
  /** As in the log, each entry replaces any entry with the same index, and all later ones. */
  readonly onEntry: (entry: Entry) => void;
  /** Gets false if an entry was removed or is damaged. The entries are then void. */
  readonly done: (isComplete: boolean) => void;
}

interface RunningRead extends LogRead {
  /** The index after the last entry that was read. */
  next: number;
}

type Outcome = "more" | "complete" | "broken";

/** A pass over consecutive batches, until `onBatch` ends it or a batch cannot be read. */
interface Walk {
  readonly onBatch: (batch: Batch, location: Location) => Outcome;
  readonly done: (isComplete: boolean) => void;
}

export class LogReader {
  readonly #disk: Disk;
  readonly #wal: Pick<Wal, "durable" | "write">;
  /** The batch at which the last read ended, so that the next need not repeat its segment. */
  #cursor = { index: 0, segment: 0, offset: 0 };

  constructor(disk: Disk, wal: Pick<Wal, "durable" | "write">) {
    this.#disk = disk;
    this.#wal = wal;
  }

  read(read: LogRead): void {
    const { first, last, done } = read;
    const running = { ...read, next: first };
    const onBatch = (batch: Batch, location: Location): Outcome => {
      const outcome = deliver(batch, running);
      if (outcome === "complete") this.#cursor = { ...location, index: last.index };
      return outcome;
    };
    this.#walkFrom(first, { onBatch, done });
  }

  /** Finds the first stored entry. Gives null if there is none, or it is damaged or was removed. */
  readOldest(done: (entry: Entry | null) => void): void {
    let oldest: Entry | null = null;
    const onBatch = ({ entries }: Batch): Outcome => {
      oldest = entries[0] ?? null;
      return oldest === null ? "more" : "complete";
    };
    this.#walkFrom(1, { onBatch, done: () => done(oldest) });
  }

  /** Begins at or before the first stored entry with an index of at least `first`. */
  #walkFrom(first: number, walk: Walk): void {
    // A node applies entries before they are on its own disk.
    this.#wal.write(null, () => {
      const segment = this.#wal.durable.find(({ lastIndex }) => lastIndex >= first)?.sequence;
      if (segment === undefined) return walk.done(false);
      const isContinued = this.#cursor.index <= first && this.#cursor.segment >= segment;
      const start = isContinued ? this.#cursor : { segment, offset: 0 };
      this.#readSlice(walk, start, SLICE_BYTES);
    });
  }

  #readSlice(walk: Walk, { segment, offset }: Location, wanted: number): void {
    const name = segmentName(segment);
    const size = this.#wal.durable.find(({ sequence }) => sequence === segment)?.bytes;
    // Reading a removed file would be a fatal disk error.
    if (size === undefined || !this.#disk.list().includes(name)) return walk.done(false);
    if (offset >= size) return this.#readSlice(walk, { segment: segment + 1, offset: 0 }, wanted);
    const length = Math.min(wanted, size - offset);
    this.#disk.readAt(name, { offset, length }, (slice) => {
      if (slice.length < length) walk.done(false);
      else this.#decode(walk, { segment, offset, size }, slice);
    });
  }

  #decode(walk: Walk, from: Location & { readonly size: number }, slice: Uint8Array): void {
    const { segment, size } = from;
    let { offset } = from;
    for (let rest = slice; rest.length > 0; rest = slice.subarray(offset - from.offset)) {
      const location = { segment, offset, chain: null };
      const head = rest.length < SECTOR_BYTES ? null : readHead(rest, location);
      if (head === null || head.end > size) return walk.done(false);
      const length = head.end - offset;
      if (length > rest.length)
        return this.#readSlice(walk, location, Math.max(length, SLICE_BYTES));
      const batch = decodeBatch(rest.subarray(0, length), head);
      const outcome = batch === null ? "broken" : walk.onBatch(batch, { segment, offset });
      if (outcome !== "more") return walk.done(outcome === "complete");
      offset = head.end;
    }
    this.#readSlice(walk, { segment, offset }, SLICE_BYTES);
  }
}

function deliver({ reset, entries }: Batch, read: RunningRead): Outcome {
  const { first, last } = read;
  // The entries before a received snapshot may never have been committed.
  if (reset !== null && reset.index >= first) return "broken";
  for (const entry of entries) {
    if (entry.index < first || entry.index > last.index) continue;
    if (entry.index > read.next) return "broken";
    read.next = entry.index + 1;
    read.onEntry(entry);
    if (entry.index === last.index && entry.term === last.term) return "complete";
  }
  return "more";
}
