/**
 * Owns the lifetime of rows: it frees them once nothing can reach them, and returns their memory.
 *
 * Four things refer to rows: the index, the history, frozen views and bulk deletions.
 *
 * - A replaced row is freed when the change that replaced it is purged. Views and incremental reads
 *   delay that purge: see `Keyspace.purge`.
 * - A row that leaves the index without a change is freed when the views that were open at the time
 *   are released. That is a purged tombstone, or a row that was moved.
 * - The rows of a purged bulk deletion are freed when no watch is still sending its events.
 *
 * Rows are freed only here. A freed row is zeroed, and every access asserts that its row is in use,
 * also in production. Values of 1 KiB or more may stay in their log entry.
 */
import { DeletedRange } from "./deleted-range.ts";
import type { History } from "./history.ts";
import type { KeyIndex } from "./key-index.ts";
import { NO_ROW, PAGE_ROWS, type Row } from "./row-pages.ts";
import type { Rows } from "./rows.ts";

/** Whether the events of the bulk deletion at this revision are still being sent. */
export type IsSending = (revision: number) => boolean;

/** The work in a step of about a microsecond: rows checked, or bytes copied. */
const STEP_ROWS = 32;
const STEP_BYTES = 1024;

export class Reclaimer {
  private readonly rows: Rows;
  private readonly index: KeyIndex;
  private readonly history: History;
  /** For each open view, oldest first: the rows that wait for it and for the older views. */
  private readonly holds: { readonly view: object; readonly retired: Row[][] }[] = [];
  /** Lists of rows that nothing can reach. */
  private readonly unreachable: Iterator<Row>[] = [];
  /** Purged bulk deletions, oldest first. */
  private readonly ranges: DeletedRange[] = [];
  /** The next row of the defragmentation that is in progress, or NO_ROW. */
  private sweepAt = NO_ROW;
  /** The highest number of rows since rows were last moved. */
  private peakRows = 0;
  /** The defragmentation moves the rows from this number on. */
  private movedFrom = Number.POSITIVE_INFINITY;

  constructor(rows: Rows, index: KeyIndex, history: History) {
    this.rows = rows;
    this.index = index;
    this.history = history;
  }

  /** Keeps the rows that are in the index now, until `release`. */
  hold(view: object): void {
    this.holds.push({ view, retired: [] });
  }

  release(view: object): void {
    const at = this.holds.findIndex((hold) => hold.view === view);
    const older = this.holds[at - 1];
    for (const list of this.holds.splice(at, 1).flatMap(({ retired }) => retired)) {
      if (older === undefined) this.unreachable.push(list.values());
      else older.retired.push(list);
    }
  }

  /** Drops the oldest change from the history, and frees what it replaced or deleted. */
  purgeFirst(): void {
    const { rows, index } = this;
    const change = this.history.dropFirst();
    const isUnlisted = index.purge(change);
    if (change instanceof DeletedRange) return void this.ranges.push(change);
    const previous = rows.previousOf(change);
    rows.link(change, NO_ROW);
    if (previous !== NO_ROW) rows.free(previous);
    if (isUnlisted) this.retire(change);
  }

  /**
   * Frees and moves rows for about `steps` microseconds. Returns the number of steps done, which is
   * less than `steps` if no work remains.
   */
  tidy(steps: number, isSending: IsSending): number {
    for (let [range] = this.ranges; range !== undefined; [range] = this.ranges) {
      if (isSending(range.modRevision)) break;
      this.unreachable.push(range.rows());
      this.ranges.shift();
    }
    let done = 0;
    while (done < steps) {
      const step = this.freeNext() || this.sweepNext();
      if (step === 0) break;
      done += step;
    }
    return done;
  }

  private retire(row: Row): void {
    const newest = this.holds.at(-1);
    if (newest === undefined) this.rows.free(row);
    else (newest.retired[0] ??= []).push(row);
  }

  private freeNext(): number {
    const next = this.unreachable.at(-1)?.next();
    if (next === undefined) return 0;
    if (next.done === true) this.unreachable.pop();
    else this.rows.free(next.value);
    return 1;
  }

  /** A defragmentation visits all rows, because a list of rows for each slab would cost memory. */
  private sweepNext(): number {
    const { pages } = this.rows;
    if (this.sweepAt === NO_ROW && !this.startSweep()) return 0;
    let steps = 1;
    for (let count = 0; count < STEP_ROWS && steps === 1; count++) {
      const row = this.sweepAt++;
      if (!pages.isInUse(row)) continue;
      steps += Math.ceil(this.rows.evacuate(row) / STEP_BYTES);
      if (row >= this.movedFrom && this.move(row)) steps += 2;
    }
    if (this.sweepAt >= pages.end) this.sweepAt = NO_ROW;
    return steps;
  }

  /** Rows move to low pages when their number has halved, so the work is constant for each row. */
  private startSweep(): boolean {
    const { count } = this.rows.pages;
    const hasShrunk = count < this.peakRows / 2 - PAGE_ROWS;
    this.peakRows = hasShrunk ? count : Math.max(this.peakRows, count);
    this.movedFrom = hasShrunk ? count + PAGE_ROWS : Number.POSITIVE_INFINITY;
    if (!this.rows.slabs.markSparseSlabs() && !hasShrunk) return false;
    this.sweepAt = NO_ROW + 1;
    return true;
  }

  /** Moves a row if only the index refers to it. The history refers to recent rows. */
  private move(row: Row): boolean {
    const { rows, index } = this;
    if (rows.modRevisionOf(row) >= this.history.firstRevision) return false;
    const version = rows.read(row);
    if (index.newestRowOf(version.key) !== row) return false;
    index.set(rows.add(version), version.key);
    this.retire(row);
    return true;
  }
}
