/** Loads a past state from any kind of backup into memory, for commands that read it offline. */
import { KvStore } from "../../core/kv/store.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { ambiguityMessage } from "../../service/history.ts";
import type { BackupContent, ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { readBackup } from "./read-backup.ts";
import { describeState, reachOf } from "./replay.ts";
import type { Timeline } from "../layout/timelines.ts";

export interface PastState {
  /** The file that was read, or the full backup from which the log was replayed. */
  readonly file: string;
  readonly timeline: Timeline | undefined;
  readonly store: KvStore;
  /**
   * The revision that `to` selects. It equals `store.revision` after a replay, and may be older for
   * a single backup file.
   */
  readonly revision: number;
  /** When that revision was written, in Unix milliseconds; null if that is unknown. */
  readonly time: number | null;
}

/**
 * `from` is a backup, an etcd snapshot or a `--backup-to` location. In a location, the archive is
 * replayed up to `to`; without `to`, the newest full backup is read. In a single file, `to` must be
 * within its history. A time after the last recorded entry is refused. Rejects with OperatorError.
 */
export async function readStore(
  from: string,
  to: RestorePoint | undefined,
  options: ReadBackupOptions = {},
): Promise<PastState> {
  const content = await readBackup(from, { ...options, to });
  try {
    const { file, timeline, time, earlyEnd } = content;
    const store = storeOf(content);
    if (earlyEnd) throw pastEndError(earlyEnd, store.revision);
    const revision = timeline ? store.revision : revisionIn(store, to ?? "latest", file);
    return { file, timeline, store, revision, time: time ?? store.times.timeOf(revision) };
  } finally {
    content.close?.();
  }
}

function storeOf({ store: state }: BackupContent): KvStore {
  if (state instanceof KvStore) return state;
  const store = new KvStore();
  const restorer = store.restorer();
  for (const chunk of { [Symbol.iterator]: () => state.freeze().chunks() }) {
    if (chunk.length > 0) restorer.feed(chunk);
  }
  restorer.commit();
  return store;
}

function revisionIn(store: KvStore, to: RestorePoint, file: string): number {
  if (to === "latest") return store.revision;
  const revision = "at" in to ? revisionBefore(store, to.at.getTime(), file) : to.revision;
  if (revision !== null && store.problemAt(revision) === null) return revision;
  const { oldest } = store.times;
  const times = oldest === null ? "no times" : `times from ${formatTime(oldest)}`;
  const first = Math.max(store.compactRevision, 1);
  throw new OperatorError(`${file} has only revisions ${first} to ${store.revision}, and ${times}`);
}

/** Returns null if the time is before the file's history. Throws OperatorError. */
export function revisionBefore(store: KvStore, time: number, file: string): number | null {
  const found = store.times.before(time, store.revision);
  if (found === null) return null;
  if (found.first !== found.last) throw new OperatorError(ambiguityMessage(time, found));
  if (store.times.clocks.rangeOf(time).to <= reachOf(store) + 1) return found.last;
  const last = describeState(store.revision, store.times.timeOf(store.revision));
  throw pastEndError(`${file} ends with ${last}`, store.revision);
}

function pastEndError(end: string, revision: number): OperatorError {
  return new OperatorError(
    `${end}, and may lack later writes before that time: use --to ${revision} for that state, ` +
      "or a newer backup, which may be on another node",
  );
}
