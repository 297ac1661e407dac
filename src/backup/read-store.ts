/** Loads a past state from any kind of backup into memory, for commands that read it offline. */
import { KvStore } from "../core/kv/store.ts";
import { formatTime } from "../lib/node-time.ts";
import { OperatorError } from "../lib/operator-error.ts";
import type { BackupContent, ReadBackupOptions, RestorePoint } from "./backup-content.ts";
import { findLocation, readBackup } from "./backup-file.ts";
import { replay } from "./replay.ts";

export interface PastState {
  /** The file that was read, or the full backup from which the log was replayed. */
  readonly file: string;
  readonly store: KvStore;
  /**
   * The revision that `to` selects. It equals `store.revision` after a replay, and may be older for
   * a single backup file.
   */
  readonly revision: number;
}

/**
 * `from` is a backup, an etcd snapshot or a `--backup-to` location. In a location, the archive is
 * replayed up to `to`; without `to`, the newest full backup is read. In a single file, `to` must be
 * within its history. Rejects with OperatorError.
 */
export async function readStore(
  from: string,
  to: RestorePoint | undefined,
  options: ReadBackupOptions = {},
): Promise<PastState> {
  const location = to === undefined ? null : await findLocation(from, options.cluster);
  if (to !== undefined && location !== null) {
    const { file, store } = await replay(location, to, options);
    return { file, store, revision: store.revision };
  }
  const content = await readBackup(from, options);
  try {
    const store = storeOf(content);
    return { file: content.file, store, revision: revisionIn(store, to ?? "latest", content.file) };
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
  const revision =
    "at" in to ? store.times.revisionAt(to.at.getTime(), store.revision) : to.revision;
  if (revision !== null && store.problemAt(revision) === null) return revision;
  const { oldest } = store.times;
  const times = oldest === null ? "no times" : `times from ${formatTime(oldest)}`;
  const first = Math.max(store.compactRevision, 1);
  throw new OperatorError(`${file} has only revisions ${first} to ${store.revision}, and ${times}`);
}
