/** The delete events of a range that was deleted by one command. */
import { must } from "../../lib/assert.ts";
import type { DeletedRange } from "../kv/mvcc/deleted-range.ts";
import { FIRST_KEY } from "../kv/mvcc/key.ts";
import { spanOf } from "../kv/mvcc/query.ts";
import { eventOf, type Selection, type WatchEvent } from "./selection.ts";

/** Creates its events lazily: a million at once would take a second and a lot of memory. */
export class DeleteRun {
  readonly revision: number;
  readonly count: number;
  readonly #range: DeletedRange;
  readonly #selection: Selection;
  readonly #compactRevision: number;
  /** How many deleted keys come before the first selected one. */
  readonly #skipped: number;

  constructor(range: DeletedRange, selection: Selection, compactRevision: number) {
    const { start, end } = spanOf(selection);
    this.revision = range.modRevision;
    this.#range = range;
    this.#selection = selection;
    this.#compactRevision = compactRevision;
    const isWanted = selection.kinds.has(range.isExpiry ? "expire" : "delete");
    this.count = isWanted ? range.countIn(start, end) : 0;
    this.#skipped = this.count === 0 ? 0 : range.countIn(FIRST_KEY, start);
  }

  /** Yields the events starting at `index`. */
  *from(index: number): Generator<WatchEvent, void> {
    let left = this.count - index;
    for (const version of this.#range.fromIndex(this.#skipped + index)) {
      if (left-- <= 0) return;
      yield must(
        eventOf(this.#selection, version, this.#compactRevision),
        "deletes are filtered out",
      );
    }
  }
}

/** One event, or many delete events of one revision. */
export type EventRun = WatchEvent | DeleteRun;

export function eventRunRevision(run: EventRun): number {
  return run instanceof DeleteRun ? run.revision : run.version.modRevision;
}

export function eventRunLength(run: EventRun): number {
  return run instanceof DeleteRun ? run.count : 1;
}
