/**
 * Holds applied entries until they are archived, because Raft may drop them from its log sooner.
 */
import type { Clock } from "../lib/clock.ts";
import type { Entry } from "../core/raft/entry.ts";
import type { RaftLog } from "../core/raft/log.ts";
import { asIndex, type SnapshotMeta } from "../core/raft/types.ts";
import type { EntryId } from "./archive-format.ts";

/** The heap that a queued entry takes besides its bytes: one object and two views. */
const ENTRY_OVERHEAD_BYTES = 300;

/** What the queue reads of Raft's core. */
export interface LogSource {
  readonly log: Pick<RaftLog, "base" | "applied" | "entryAt">;
  readonly snapshot: SnapshotMeta | null;
}

export class ArchiveQueue {
  readonly #bytesMax: number;
  readonly #clock: Clock;
  #entries: Entry[] = [];
  /** The revision after each entry, or a lower one inside a batch of applied entries. */
  #revisions: number[] = [];
  #lastRevision = 0;
  /** The queue begins after this index. */
  #base = 0;
  #baseId: EntryId | null = null;
  /** When the first entry that is not archived was committed, even if it has been dropped since. */
  #waitingSince: number | null = null;
  /** When the last entry was committed. */
  #lastAt = 0;
  /** The memory that the entries take. */
  bytes = 0;
  /** The entries that were released as archived reach at least this revision. */
  releasedRevision = 0;

  /** When the queue grows beyond `bytesMax`, it drops its oldest entries. */
  constructor(bytesMax: number, clock: Clock) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get lastIndex(): number {
    return this.#base + this.#entries.length;
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** For how long the oldest entry has waited. */
  get ageMs(): number {
    return this.#waitingSince === null ? 0 : this.#clock.now() - this.#waitingSince;
  }

  /** Takes the entries that were applied since the last call, which have led to `revision`. */
  collect({ log, snapshot }: LogSource, revision: number): void {
    if (log.applied === this.lastIndex) return;
    if (log.base.index > this.lastIndex) {
      // The node has started from a snapshot, or has installed one.
      this.#drop(this.#entries.length);
      this.#base = log.base.index;
      this.#baseId = snapshot?.index === log.base.index ? snapshot : null;
    }
    for (let index = this.lastIndex + 1; index <= log.applied; index++) {
      const entry = log.entryAt(asIndex(index));
      this.#entries.push(entry);
      this.#revisions.push(index === log.applied ? revision : this.#lastRevision);
      this.bytes += entry.bytes.length + ENTRY_OVERHEAD_BYTES;
    }
    [this.#lastAt, this.#lastRevision] = [this.#clock.now(), revision];
    this.#waitingSince ??= this.#firstAt();
    while (this.bytes > this.#bytesMax) this.#drop(Math.ceil(this.#entries.length / 4));
  }

  /** Returns the id of the entry at `index`, or null if it was dropped or is not applied yet. */
  idAt(index: number): EntryId | null {
    return index === this.#base ? this.#baseId : (this.#entries[index - this.#base - 1] ?? null);
  }

  /** The encoded size of the entries up to `index`. */
  sizeUpTo(index: number): number {
    const entries = this.#entries.slice(0, Math.max(0, index - this.#base));
    return entries.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Drops the entries up to `index`, which are archived. */
  release(index: number): void {
    if (index < this.#base) return;
    this.releasedRevision = this.#revisions[index - this.#base - 1] ?? this.releasedRevision;
    this.#drop(index - this.#base);
    this.#waitingSince = this.#entries.length === 0 ? null : this.#firstAt();
  }

  #firstAt(): number {
    return this.#lastAt - ((this.#entries.at(-1)?.time ?? 0) - (this.#entries[0]?.time ?? 0));
  }

  #drop(count: number): void {
    this.#revisions.splice(0, count);
    for (const entry of this.#entries.splice(0, count)) {
      this.bytes -= entry.bytes.length + ENTRY_OVERHEAD_BYTES;
      this.#base = entry.index;
      this.#baseId = entry;
    }
  }
}
