/**
 * Loads the versions of a snapshot into a new keyspace. It stores them as they arrive, and then
 * sorts them once to build the index. A search of the index for each would take several times as
 * long.
 */
import { MalformedError } from "../../../lib/bytes.ts";
import { DeletedRange, type DeleteOptions } from "./deleted-range.ts";
import type { History } from "./history.ts";
import type { Key } from "./key.ts";
import type { KeyIndex } from "./key-index.ts";
import type { IncrementalRead } from "./range.ts";
import { NO_ROW, type Row } from "./row-pages.ts";
import { visitRows, sortByKey } from "./row-sort.ts";
import type { NewVersion, Rows } from "./rows.ts";
import type { LeaseId, LiveVersion } from "./version.ts";
import { VersionTree } from "./version-tree.ts";

/** The parts of a keyspace that a load fills. They must be empty. */
interface Target {
  readonly rows: Rows;
  readonly index: KeyIndex;
  readonly history: History;
  readonly bulkDeleteThreshold: number;
}

/** Consecutive tombstones with ascending keys. A long run becomes one bulk deletion. */
interface Run extends DeleteOptions {
  readonly first: Row;
  last: Row;
  lastKey: Key;
}

interface LongRun {
  readonly run: Run;
  /** Receives the deleted versions. */
  readonly tree: VersionTree<LiveVersion>;
}

export class BulkLoad {
  private readonly target: Target;
  /** Rows are numbered in the order of the snapshot. Those up to `lastBase` precede the history. */
  private lastBase = NO_ROW;
  private run: Run | null = null;
  /** The long runs of each revision. */
  private readonly runs = new Map<number, LongRun[]>();

  constructor(target: Target) {
    this.target = target;
  }

  /** Adds a key whose last write precedes the history. All of them must precede the changes. */
  addBase(version: NewVersion): void {
    this.lastBase = this.target.rows.add(version);
  }

  /** Adds the next change. A put may have DERIVED metadata. */
  addChange(change: NewVersion): void {
    const { rows, bulkDeleteThreshold } = this.target;
    const row = rows.add(change);
    if (change.stored !== null) return;
    const { key, modRevision: revision, expired = false } = change;
    let { run } = this;
    const isNext = run?.last === row - 1 && run.revision === revision && run.expired === expired;
    if (run === null || !isNext || key <= run.lastKey) {
      run = this.run = { revision, expired, first: row, last: row, lastKey: key };
    }
    run.last = row;
    run.lastKey = key;
    if (run.last - run.first !== bulkDeleteThreshold) return;
    const long = { run, tree: new VersionTree<LiveVersion>(rows) };
    this.runs.set(revision, [...(this.runs.get(revision) ?? []), long]);
  }

  /**
   * Builds the index and the history, and reports each live key that has a lease. Throws
   * MalformedError if a change deletes a missing key.
   */
  *finish(onLeased: (lease: LeaseId, key: Key) => void): IncrementalRead<void> {
    const { rows, index } = this.target;
    const order = new Int32Array(rows.pages.count);
    yield* visitRows(order, (_, at) => void (order[at] = at + 1));
    const isRepeated = yield* sortByKey(rows, order);
    let newest = NO_ROW;
    yield* visitRows(order, (row, at) => {
      newest = this.follow(newest, row);
      if (newest === NO_ROW || isRepeated(at + 1)) return;
      index.load(newest);
      const lease = rows.leaseOf(newest);
      if (lease !== undefined) onLeased(lease, rows.keyOf(newest));
      newest = NO_ROW;
    });
    yield* visitRows(order.subarray(this.lastBase), (_, at) => this.record(this.lastBase + at + 1));
  }

  /** Links a row to the version before it. Returns the version to which the next one links. */
  private follow(previous: Row, row: Row): Row {
    const { rows, index } = this.target;
    if (!rows.isLive(row) && !rows.isLive(previous)) {
      throw new MalformedError("a delete of a key that is not there");
    }
    const long = this.runWith(row);
    if (long !== undefined) {
      long.tree.append(previous);
      return NO_ROW;
    }
    rows.link(row, previous);
    index.addWaypoint(row);
    return row;
  }

  /** Appends a change to the history. A bulk deletion replaces the tombstones of its run. */
  private record(row: Row): void {
    const { rows, index, history } = this.target;
    const long = this.runWith(row);
    if (long === undefined) return history.append(row);
    rows.free(row);
    if (row !== long.run.first) return;
    const range = new DeletedRange(long.run, long.tree);
    index.addRange(range);
    history.append(range);
  }

  private runWith(row: Row): LongRun | undefined {
    const runs = this.runs.get(this.target.rows.modRevisionOf(row));
    return runs?.find(({ run }) => run.first <= row && row <= run.last);
  }
}
