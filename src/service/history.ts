/** Converts between revisions and wall-clock times, which are Unix milliseconds. */
import type { KvStore } from "../core/kv/store.ts";
import { formatTime } from "../lib/node-time.ts";
import type { ReadCall } from "../net/request/call.ts";
import { ServiceError } from "../net/request/errors.ts";
import { checkRevisionReadable, revisionErrorDetails } from "../net/request/revisions.ts";
import type { ReadResult, Reads } from "./reads.ts";

export interface HistoryDeps {
  readonly store: KvStore;
  readonly reads: Pick<Reads, "waitAndAuthorize">;
  /** Returns the wall-clock time. If omitted, no requested time counts as being in the future. */
  readonly wallClock?: () => number;
}

export interface TimedRevision {
  readonly revision: number;
  /** Null if the revision is compacted, in the future, or from before times were recorded. */
  readonly time: number | null;
}

export interface HistoryInfo {
  readonly selected: TimedRevision;
  readonly others: readonly TimedRevision[];
  readonly oldestRevision: number;
  /** The earliest time that can be read; null if no times are recorded. */
  readonly since: number | null;
}

/** Any user may convert times, as responses reveal revisions anyway. Rejects with ServiceError. */
export class History {
  readonly #deps: HistoryDeps;

  constructor(deps: HistoryDeps) {
    this.#deps = deps;
  }

  /** The last revision in or before the second of `time`. */
  async revisionAt(time: number, call: ReadCall): Promise<number> {
    const { store, reads, wallClock } = this.#deps;
    await reads.waitAndAuthorize(call);
    const { times, revision: current } = store;
    // The leader's clock may be ahead of this node's.
    const now = Math.max(wallClock?.() ?? time, times.timeOf(current) ?? 0);
    if (time > now) {
      const text = `${formatTime(time)} is in the future: it is ${formatTime(now)} on this node`;
      throw new ServiceError("REVISION_IN_FUTURE", text, { details: revisionErrorDetails(store) });
    }
    if (times.oldest === null) {
      const text = "revisions get times once all members are upgraded: use a revision";
      throw new ServiceError("NOT_READY", text);
    }
    const revision = times.revisionAt(time, current);
    if (revision !== null) return revision;
    const since = formatTime(times.oldest);
    const text = `${formatTime(time)} is before the history, which reaches back to ${since}`;
    const details = { ...revisionErrorDetails(store), history_since: since };
    throw new ServiceError("REVISION_COMPACTED", text, { details });
  }

  /**
   * Describes the history, and the times of the given revisions. `revision` must be readable, or
   * null for the current one.
   */
  async describe(
    wanted: { readonly revision: number | null; readonly others: readonly number[] },
    call: ReadCall,
  ): Promise<ReadResult<HistoryInfo>> {
    const { store, reads } = this.#deps;
    const reading = await reads.waitAndAuthorize(call);
    const selected = wanted.revision ?? store.revision;
    checkRevisionReadable(store, selected);
    const timed = (revision: number) => ({
      revision,
      time: revision > store.revision ? null : store.times.timeOf(revision),
    });
    const found = {
      selected: timed(selected),
      others: wanted.others.map(timed),
      oldestRevision: Math.max(store.compactRevision, 1),
      since: store.times.oldest,
    };
    return { ...reading, storeRevision: store.revision, found };
  }
}
