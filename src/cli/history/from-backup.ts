/** Reads the changes for `quorate history --from`, and says which periods it has searched. */
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { type SearchStep, searchArchive } from "../../backup/reading/archive-search.ts";
import { Identities } from "../../backup/reading/decryption.ts";
import { type PastState, readStore, revisionBefore } from "../../backup/reading/read-store.ts";
import { describeState } from "../../backup/reading/replay.ts";
import { decodeEvent } from "../../client/watch/watch-stream.ts";
import { expandChanges } from "../../core/kv/mvcc/deleted-range.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import { revisionBefore as revisionBeforeHistory } from "../../core/kv/snapshot/writer.ts";
import { EVENT_KINDS, eventOf, type WatchEvent } from "../../core/watch/selection.ts";
import { serializeEvent } from "../../http/routes/sse.ts";
import { hidesRenewals } from "../../client/locks/lock-renewals.ts";
import { must } from "../../lib/assert.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import type { HistoryQuery, HistorySource } from "./sources.ts";
import { warn } from "../session.ts";
import { type PointInTime, withLocalTimes } from "../arguments/times.ts";
import type { Change } from "../output/change-output.ts";

interface Moment {
  readonly revision: number;
  readonly time: number | null;
}

/** Rejects with OperatorError. */
export async function backupHistory(
  from: string,
  identityFile: string | undefined,
  query: HistoryQuery,
): Promise<HistorySource> {
  const options = { identities: new Identities(identityFile), onWarning: warn };
  const past = await readStore(from, query.to ?? "latest", options);
  const { timeline, store, revision: last } = past;
  const since = resolveSince(past, query.since);
  const isBefore = (revision: number, time: number | null): boolean =>
    "at" in since ? time !== null && time < +since.at : revision <= since.revision;
  // The changes of the compaction's own revision have no previous values.
  const lacksPrevious = query.prev === true && !isBefore(store.compactRevision, null);
  const hasAll = isBefore(revisionBeforeHistory(store), null) && !lacksPrevious;
  const isEnough = timeline === undefined || (hasAll && timeline.parent === null);
  const steps = isEnough
    ? [{ store, last }]
    : searchArchive(timeline, { ...options, last, isBefore });
  const { clocks } = store.times;
  if (!isEnough) store.clear();
  // A later clock may show that an earlier one was wrong.
  const timeOf = (step: SearchStep, revision: number): number | null => {
    const isCovered =
      step.timeline === timeline && (clocks.logged[0]?.since ?? 0) <= step.store.clusterTime;
    return step.store.times.timeOf(revision, isCovered ? clocks : undefined);
  };
  const startOf = (step: SearchStep): number => {
    if (!("at" in since)) return since.revision;
    const { revision, times: own } = step.store;
    if (isBefore(revision, timeOf(step, revision))) return revision;
    return own.before(+since.at, revision)?.first ?? 0;
  };
  // The store forgets the time of a revision before its change is printed.
  const times = new WeakMap<Change, number | null>();
  async function* changes(): AsyncGenerator<readonly Change[], void> {
    for await (const { step, after } of unseen(steps, startOf, timeOf)) {
      for (const event of eventsIn(step, after, query)) {
        const change = changeOf(event, query);
        times.set(change, timeOf(step, change.revision));
        yield [change];
      }
    }
  }
  return {
    changes: changes(),
    timesOf: async (all) => all.map((each) => times.get(each) ?? null),
  };
}

/** A time becomes a revision, unless it is before the history of `store`. */
function resolveSince(
  { store, file, timeline }: PastState,
  since: PointInTime = { revision: 1 },
): PointInTime {
  if (!("at" in since)) return since;
  if (store.times.oldest === null && !timeline?.parent)
    throw new OperatorError(`${file} has no times: use a revision`);
  const revision = revisionBefore(store, +since.at, file);
  return revision === null ? since : { revision };
}

/** Adds the revision after which each step has new changes. Reports each unbroken period. */
async function* unseen(
  steps: AsyncIterable<SearchStep> | Iterable<SearchStep>,
  startOf: (step: SearchStep) => number,
  timeOf: (step: SearchStep, revision: number) => number | null,
): AsyncGenerator<{ readonly step: SearchStep; readonly after: number }, void> {
  const periods: { readonly from: Moment; to: Moment }[] = [];
  let isComplete = false;
  try {
    for await (const step of steps) {
      const period = periods.at(-1);
      const after = Math.max(
        period?.to.revision ?? startOf(step),
        revisionBeforeHistory(step.store),
      );
      const end = Math.min(step.store.revision, step.last);
      if (end <= after) continue;
      const to = { revision: end, time: timeOf(step, end) };
      if (period?.to.revision === after) period.to = to;
      else periods.push({ from: { revision: after + 1, time: timeOf(step, after + 1) }, to });
      yield { step, after };
    }
    isComplete = true;
  } finally {
    const textOf = ({ revision, time }: Moment): string => describeState(revision, time);
    const texts = periods.map(({ from, to }, at) => {
      const isOpen = !isComplete && at === periods.length - 1;
      return `from ${textOf(from)}${isOpen ? "" : ` to ${textOf(to)}`}`;
    });
    warn(
      withLocalTimes(
        `searched ${texts.join(", and ") || "nothing: the backups have no revision in that range"}`,
      ),
    );
  }
}

function* eventsIn(
  { store, last }: SearchStep,
  after: number,
  { key, prefix = "" }: HistoryQuery,
): Generator<WatchEvent, void> {
  const name = textToByteString(key ?? prefix);
  const selection = { key: name as Key, kinds: new Set(EVENT_KINDS), withPrevious: true };
  for (const version of expandChanges(store.changesFrom(after + 1))) {
    if (version.modRevision > last) return;
    if (key === undefined ? !version.key.startsWith(name) : version.key !== name) continue;
    yield must(eventOf(selection, version, store.compactRevision), "no kind is left out");
  }
}

/** Converts an event as a watch would send it, so that both sources print the same. */
function changeOf(event: WatchEvent, { prev, prefix }: HistoryQuery): Change {
  const needsPrevious = prev === true || hidesRenewals({ prefix });
  const json = serializeEvent(needsPrevious ? event : { ...event, previous: null });
  return decodeEvent({ event: event.kind, data: JSON.stringify(json) }) as Change;
}
