/** Converts between revisions and wall-clock times, which are Unix milliseconds. */
import type { Candidates } from "../core/kv/mvcc/revision-times.ts";
import type { KvStore } from "../core/kv/store.ts";
import { formatExactTime, formatTime } from "../lib/time.nodejs.ts";
import type { ReadCall } from "../net/request/call.ts";
import { ServiceError } from "../net/request/errors.ts";
import { checkRevisionReadable, revisionErrorDetails } from "../net/request/revisions.ts";
import type { ReadResult, Reads } from "./reads.ts";

export interface HistoryDeps {
  readonly store: KvStore;
  readonly reads: Pick<Reads, "waitAndAuthorize">;
  /** Returns the wall-clock time. If omitted, no requested time counts as being in the future. */
  readonly wallClock?: (() => number) | undefined;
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
  revisionAt(time: number, call: ReadCall): Promise<number> {
    const second = 1_000 * Math.floor(time / 1_000);
    return this.#resolve({ time: second, before: second + 1_000 }, call);
  }

  /** The last revision that was written before `time`. */
  revisionBefore(time: number, call: ReadCall): Promise<number> {
    return this.#resolve({ time, before: time }, call);
  }

  async #resolve(
    { time, before }: { readonly time: number; readonly before: number },
    call: ReadCall,
  ): Promise<number> {
    const { store, reads, wallClock } = this.#deps;
    await reads.waitAndAuthorize(call);
    const { times, revision: current } = store;
    const [asked, details] = [formatExactTime(time), revisionErrorDetails(store)];
    // The leader's clock may be ahead of this node's.
    const now = Math.max(wallClock?.() ?? time, times.timeOf(current) ?? 0);
    if (time > now) {
      const text = `${asked} is in the future: it is ${formatTime(now)} on this node`;
      throw new ServiceError("REVISION_IN_FUTURE", text, { details });
    }
    if (times.oldest === null) {
      const text = "the revisions of this cluster have no times yet: use a revision";
      // Times will begin after the requested one. Only a stale read can have missed their start.
      const retryable = call.consistency === "stale";
      throw new ServiceError("NOT_READY", text, { retryable });
    }
    const found = times.before(before, current);
    if (found !== null && found.first !== found.last)
      throw new ServiceError("INVALID_PARAM", ambiguityMessage(time, found), { details });
    if (found !== null && store.problemAt(found.last) === null) return found.last;
    const since = formatTime(times.oldest);
    const text = `${asked} is before the history, which reaches back to ${since}`;
    throw new ServiceError("REVISION_COMPACTED", text, {
      details: { ...details, history_since: since },
    });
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

/** The refusal of a time that does not select one revision. */
export function ambiguityMessage(time: number, { first, last }: Candidates): string {
  const choices = first === null ? `up to ${last}` : `from ${first} to ${last}`;
  return (
    `${formatExactTime(time)} is ambiguous, because a leader's clock was wrong: ` +
    `choose a revision ${choices}`
  );
}
