/**
 * Slowly rereads all files in a loop, to find damage while the node runs. A running node can repair
 * its disk from memory, which is no longer possible after a restart.
 *
 * The scrub reads one slice at a time, so that an append to the same file never waits long.
 */
import { assert } from "../../lib/assert.ts";
import { catchMalformed, MalformedError } from "../../lib/bytes.ts";
import type { Disk, FilePart } from "./disk.ts";
import { FILLER_BYTES, isFiller } from "./filler.ts";
import { type Segment, segmentName } from "./segment.ts";
import { SegmentScanner } from "./segment-scanner.ts";
import { SnapshotScanner } from "./snapshot-format.ts";
import type { SnapshotStore } from "./snapshots.ts";
import type { Wal } from "./wal.ts";

/** A file that has changed since it was written. */
export interface Damage {
  readonly of: "log" | "snapshot";
  readonly name: string;
  /** The problem, in a few words. */
  readonly what: string;
}

export interface ScrubDeps {
  readonly disk: Disk;
  readonly wal: Pick<Wal, "durable">;
  readonly snapshots: Pick<SnapshotStore, "names" | "pin">;
  /** Repairs the damage, and calls `done` when that is durable. Nothing is read until then. */
  readonly heal: (damage: Damage, done: () => void) => void;
}

export interface ScrubCounters {
  /** The number of complete passes over all files. */
  readonly rounds: number;
  readonly damages: number;
}

/** How often to call `step`. At one slice per step, the scrub reads 2 MiB per second. */
export const SCRUB_STEP_MS = 250;
/** How much is read per step. A read takes a few milliseconds, or less if the file is cached. */
const SLICE_BYTES = 512 * 1024;
/** The pause between two rounds: a minute. */
const PAUSE_STEPS = 240;

interface Task {
  readonly name: string;
  /** The segment to check, or null if the file is a snapshot. */
  readonly segment: Segment | null;
}

interface FileScan {
  readonly task: Task;
  /** How many bytes to read, or null for the whole file. */
  readonly bytes: number | null;
  offset: number;
  /** `push` checks the next bytes, and `finish` the end of the file. Both throw MalformedError. */
  readonly push: (bytes: Uint8Array) => void;
  readonly finish: () => void;
  /** Allows the file to be removed. */
  readonly release: () => void;
}

/** The background check of all files. It has no timer: the caller drives it with `step`. */
export class Scrub {
  private readonly deps: ScrubDeps;
  /** The files left to check in this round, or null between rounds. */
  private tasks: Task[] | null = null;
  private reading: FileScan | null = null;
  /** A slice is being read, or damage is being repaired. */
  private isBusy = false;
  private pause = 0;
  /** The last segment read in this round, and the checksum that the next segment chains to. */
  private last: { readonly sequence: number; readonly chain: number } | null = null;
  private rounds = 0;
  private damages = 0;

  constructor(deps: ScrubDeps) {
    this.deps = deps;
  }

  counters(): ScrubCounters {
    const { rounds, damages } = this;
    return { rounds, damages };
  }

  /** Reads the next slice, unless a read is in progress or the scrub is pausing between rounds. */
  step(): void {
    if (this.isBusy) return;
    if (this.pause > 0) {
      this.pause -= 1;
      return;
    }
    this.tasks ??= this.allTasks();
    this.reading ??= this.begin(this.tasks);
    if (this.reading !== null) this.readSlice(this.reading);
    else this.endRound();
  }

  /** Moves this snapshot to the front of the scrub queue, because it may be damaged. */
  suspect(name: string): void {
    this.tasks = [{ name, segment: null }, ...(this.tasks ?? this.allTasks())];
    this.pause = 0;
  }

  private allTasks(): Task[] {
    const { wal, snapshots } = this.deps;
    const segments = wal.durable.map((segment) => {
      return { name: segmentName(segment.sequence), segment };
    });
    return [...segments, ...snapshots.names.map((name) => ({ name, segment: null }))];
  }

  private endRound(): void {
    this.rounds += 1;
    this.pause = PAUSE_STEPS;
    this.tasks = null;
    this.last = null;
  }

  /** Starts scanning the next file that is still needed. Returns null if no file is left. */
  private begin(tasks: Task[]): FileScan | null {
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) {
      if (!this.isStillNeeded(task)) continue;
      return task.segment === null ? this.snapshot(task) : this.segment(task, task.segment);
    }
    return null;
  }

  private isStillNeeded({ name, segment }: Task): boolean {
    const { wal, snapshots } = this.deps;
    if (segment === null) return snapshots.names.includes(name);
    return wal.durable.some(({ sequence }) => sequence === segment.sequence);
  }

  private snapshot(task: Task): FileScan {
    const scanner = new SnapshotScanner();
    return {
      task,
      bytes: null,
      offset: 0,
      push: (bytes) => scanner.push(bytes),
      finish: () => scanner.finish(),
      release: this.deps.snapshots.pin(task.name),
    };
  }

  private segment(task: Task, { sequence, bytes }: Segment): FileScan {
    const { last } = this;
    const follows = last !== null && last.sequence === sequence - 1;
    const first = sequence === 1 ? 0 : null;
    const scanner = new SegmentScanner({ sequence, chain: follows ? last.chain : first });
    return {
      task,
      bytes,
      offset: 0,
      push: (slice) => scanner.push(slice),
      finish: () => {
        this.last = { sequence, chain: scanner.finish() };
      },
      release: () => {},
    };
  }

  private readSlice(reading: FileScan): void {
    const { task, bytes, offset } = reading;
    // Reading a removed file would be a fatal disk error.
    if (!this.isStillNeeded(task)) return this.close(reading);
    if (!this.deps.disk.list().includes(task.name))
      return this.reportDamage(reading, "the file is missing");
    const length = Math.min(SLICE_BYTES, bytes === null ? SLICE_BYTES : bytes - offset);
    this.isBusy = true;
    const filler = offset + length === bytes ? FILLER_BYTES : 0;
    this.deps.disk.readAt(task.name, { offset, length: length + filler }, (read) => {
      this.isBusy = false;
      const slice = read.subarray(0, length);
      reading.offset += slice.length;
      const isLast = slice.length < length || reading.offset === bytes;
      const problem = catchMalformed(() => {
        reading.push(slice);
        if (isLast) reading.finish();
        if (filler > 0) this.checkFiller(task, { offset, bytes: read });
      });
      if (problem !== null) this.reportDamage(reading, problem.message);
      else if (isLast) this.close(reading);
    });
  }

  /**
   * Checks the bytes after the segment's last batch, since a restart cannot tell damaged filler
   * from a damaged batch. Calls for a file complete in order, so `durable` matches what was read.
   */
  private checkFiller({ segment }: Task, { offset, bytes }: FilePart): void {
    const now = this.deps.wal.durable.find(({ sequence }) => sequence === segment?.sequence);
    if (now === undefined || isFiller(bytes.subarray(now.bytes - offset), now.sequence, now.bytes))
      return;
    throw new MalformedError(`byte ${now.bytes}: the space after the last batch is damaged`);
  }

  private reportDamage(reading: FileScan, what: string): void {
    const { name, segment } = reading.task;
    this.close(reading);
    this.damages += 1;
    this.isBusy = true;
    this.deps.heal({ of: segment === null ? "snapshot" : "log", name, what }, () => {
      this.isBusy = false;
      // The next round begins with the new files.
      this.tasks = null;
      this.last = null;
    });
  }

  private close(reading: FileScan): void {
    assert(this.reading === reading, "another file is being read");
    this.reading = null;
    reading.release();
  }
}
