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
    const { first } = read;
    // A node applies entries before they are on its own disk.
    this.#wal.write(null, () => {
      const segment = this.#wal.durable.find(({ lastIndex }) => lastIndex >= first)?.sequence;
      if (segment === undefined) return read.done(false);
      const isContinued = this.#cursor.index <= first && this.#cursor.segment >= segment;
      const start = isContinued ? this.#cursor : { segment, offset: 0 };
      this.#readSlice({ ...read, next: first }, start, SLICE_BYTES);
    });
  }

  #readSlice(read: RunningRead, { segment, offset }: Location, wanted: number): void {
    const name = segmentName(segment);
    const size = this.#wal.durable.find(({ sequence }) => sequence === segment)?.bytes;
    // Reading a removed file would be a fatal disk error.
    if (size === undefined || !this.#disk.list().includes(name)) return read.done(false);
    if (offset >= size) return this.#readSlice(read, { segment: segment + 1, offset: 0 }, wanted);
    const length = Math.min(wanted, size - offset);
    this.#disk.readAt(name, { offset, length }, (slice) => {
      if (slice.length < length) read.done(false);
      else this.#decode(read, { segment, offset, size }, slice);
    });
  }

  #decode(read: RunningRead, from: Location & { readonly size: number }, slice: Uint8Array): void {
    const { segment, size } = from;
    let { offset } = from;
    for (let rest = slice; rest.length > 0; rest = slice.subarray(offset - from.offset)) {
      const location = { segment, offset, chain: null };
      const head = rest.length < SECTOR_BYTES ? null : readHead(rest, location);
      if (head === null || head.end > size) return read.done(false);
      const length = head.end - offset;
      if (length > rest.length)
        return this.#readSlice(read, location, Math.max(length, SLICE_BYTES));
      const batch = decodeBatch(rest.subarray(0, length), head);
      const outcome = batch === null ? "broken" : deliver(batch, read);
      if (outcome === "complete") this.#cursor = { index: read.last.index, segment, offset };
      if (outcome !== "more") return read.done(outcome === "complete");
      offset = head.end;
    }
    this.#readSlice(read, { segment, offset }, SLICE_BYTES);
  }
}

function deliver({ reset, entries }: Batch, read: RunningRead): "more" | "complete" | "broken" {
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
