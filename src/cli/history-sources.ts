/** Where `quorate history` reads the changes: from a watch of the cluster, or from a backup. */
import { Buffer } from "node:buffer";
import { readStore, revisionBefore } from "../backup/read-store.ts";
import { QuorateError } from "../client/error.ts";
import { decodeEvent } from "../client/watch-stream.ts";
import { expandChanges } from "../core/kv/mvcc/deleted-range.ts";
import type { Key } from "../core/kv/mvcc/key.ts";
import { EVENT_KINDS, eventOf } from "../core/watch/selection.ts";
import { serializeEvent } from "../http/routes/sse.ts";
import { must } from "../lib/assert.ts";
import { OperatorError } from "../lib/operator-error.ts";
import { CommandError, EXIT } from "./exit.ts";
import { historyAt, timesOf } from "./history.ts";
import { type Session, warn } from "./session.ts";
import type { PointInTime } from "./times.ts";
import type { Change } from "./watch-command.ts";

export interface HistoryQuery {
  readonly key: string | undefined;
  readonly prefix?: string;
  readonly since?: PointInTime;
  readonly to?: PointInTime;
  readonly prev?: boolean;
}

export interface HistorySource {
  /** In revision order. */
  readonly changes: AsyncIterable<Change> | Iterable<Change>;
  /** The times of up to 400 revisions, in Unix milliseconds; null if unknown. */
  timesOf(revisions: readonly number[]): Promise<readonly (number | null)[]>;
}

/** Rejects with QuorateError. */
export async function clusterHistory(
  { client, caller }: Session,
  { key, prefix, since, to, prev: previous }: HistoryQuery,
): Promise<HistorySource> {
  const { revision: last, oldest_revision: oldest } = await historyAt(caller, to);
  const wanted = since && (await historyAt(caller, since).catch(nullIfCompacted));
  const start = startAfter(wanted === null ? null : wanted?.revision, oldest);
  async function* changesAfter(revision: number): AsyncGenerator<Change, void> {
    for await (const event of client.watch({ key, prefix, since: revision, previous })) {
      if (event.type === "reset") {
        throw new CommandError("the history was compacted meanwhile: try again", EXIT.failed);
      }
      if (event.revision > last || (event.type === "progress" && event.revision === last)) return;
      if ("key" in event) yield event;
    }
  }
  async function* changes(): AsyncGenerator<Change, void> {
    try {
      yield* changesAfter(start);
    } catch (error) {
      // After a restore, a watch cannot start before the oldest revision, which changed no key.
      if (start >= oldest) throw error;
      yield* changesAfter(nullIfCompacted(error) ?? oldest);
    }
  }
  return { changes: changes(), timesOf: (revisions) => timesOf(caller, revisions) };
}

/** Rejects with OperatorError. */
export async function backupHistory(
  from: string,
  identityFile: string | undefined,
  { key, prefix = "", since, to, prev = false }: HistoryQuery,
): Promise<HistorySource> {
  const options = { identityFile, onWarning: warn };
  const { file, store, revision: last } = await readStore(from, to ?? "latest", options);
  if (since !== undefined && "at" in since && store.times.oldest === null)
    throw new OperatorError(`${file} has no times: use a revision`);
  const wanted = since && ("at" in since ? revisionBefore(store, +since.at, file) : since.revision);
  const start = startAfter(wanted, Math.max(store.compactRevision, 1));
  const name = Buffer.from(key ?? prefix).toString("latin1");
  const selection = { key: name as Key, kinds: new Set(EVENT_KINDS), withPrevious: prev };
  function* changes(): Generator<Change, void> {
    for (const version of expandChanges(store.changesFrom(start + 1))) {
      if (version.modRevision > last) return;
      if (key === undefined ? !version.key.startsWith(name) : version.key !== name) continue;
      // Converted as a watch would send it, so that both sources print the same.
      const event = must(eventOf(selection, version, store.compactRevision), "no kind is left out");
      yield decodeEvent({
        event: event.kind,
        data: JSON.stringify(serializeEvent(event)),
      }) as Change;
    }
  }
  const times = (revisions: readonly number[]) => revisions.map((each) => store.times.timeOf(each));
  return { changes: changes(), timesOf: (revisions) => Promise.resolve(times(revisions)) };
}

/** `wanted` is the revision that `--since` selects, or null if that is before the history. */
function startAfter(wanted: number | null | undefined, oldest: number): number {
  const isCut = wanted !== undefined && (wanted ?? 0) < oldest - 1;
  if (isCut)
    warn(`the changes before revision ${oldest} are compacted: try an older backup with --from`);
  return Math.max(wanted ?? 0, oldest - 1);
}

function nullIfCompacted(error: unknown): null {
  if (error instanceof QuorateError && error.code === "REVISION_COMPACTED") return null;
  throw error;
}
