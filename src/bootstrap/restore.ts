/** Makes the data directory of one member of a new cluster from a backup. */
import { relative } from "node:path";
import { encodeCommand } from "../kv/commands/command.ts";
import { loweredChunks } from "../kv/snapshot/oldest-format.ts";
import { type Entry, type EntryFields, makeEntry } from "../raft/entry.ts";
import { asIndex, asTerm, type NodeId, type SnapshotMeta } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import { StorageError } from "../storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import { founder, withToken } from "./first-start.ts";
import type { BackupContent, ReadOptions } from "../backup/backup-content.ts";
import { readBackup } from "../backup/backup-file.ts";
import { writeFirstState } from "./first-state.ts";
import { isDirectory, memberPathsOf } from "./member-directory.ts";
import { withDisk } from "./offline-disk.ts";

/** The state of a restored member. */
export interface Restored {
  /** The backup, which a folder or a target in S3 may have chosen. */
  readonly file: string;
  readonly cluster: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  /** The log entry that the snapshot ends with. */
  readonly index: number;
}

export interface RestoreOptions extends ReadOptions {
  /** Continue from the revision of the backup, with its history, instead of bumping it. */
  readonly keepRevisions?: boolean;
}

/** Lua prints 14 digits of a number, so its clients cannot use revisions from this one on. */
const LONG_REVISION = 1e14;
/** No cluster sustains this rate, and revisions stay below LONG_REVISION until 2056. */
const REVISIONS_PER_MS = 100;
const REVISION_EPOCH_MS = Date.UTC(2025, 0, 1);

/**
 * Makes the data directory of the member `name`. Its first snapshot is the state of the backup, at
 * the same position in the log. So all members that are restored from one file start with the same
 * log, and it never matches the log of a node that started without data. Cluster time continues
 * from the backup, so leases have as much time left as they had then.
 *
 * Throws StartError if the backup is damaged, and StorageError if the directory cannot be used.
 */
export async function restore(
  from: string,
  config: Pick<Config, "name" | "dataDir" | "peerUrl" | "initialCluster" | "initialClusterToken">,
  options: RestoreOptions = {},
): Promise<Restored> {
  const backup = await readBackup(from, options);
  try {
    return await restoreFrom(backup, config, options);
  } finally {
    backup.close?.();
  }
}

async function restoreFrom(
  { file, meta: backedUp, store }: BackupContent,
  config: Parameters<typeof restore>[1],
  { keepRevisions = false, onProgress }: RestoreOptions,
): Promise<Restored> {
  const { name, peerUrl, initialCluster } = config;
  const founders = initialCluster ?? new Map([[name, peerUrl]]);
  const frozen = store.freeze();
  // A snapshot of etcd is read as it is written, and always has format 3.
  const lowered = "view" in frozen ? loweredChunks(frozen.view, frozen.fields) : null;
  // Nodes of the old cluster may have the same addresses, so the new cluster needs another id.
  const state = `${backedUp.index} ${store.revision} ${store.digest}`;
  // Members that disagree on the bump must not form a cluster, where an election would decide it.
  const beginning = keepRevisions ? `${state} kept` : state;
  // The node has a log already, so it need not ask the others whether it may start.
  const identity = { ...founder(name, founders, withToken(config, beginning)), joined: true };
  const meta = { ...backedUp, configuration: identity.bootstrap };
  await withDisk(config.dataDir, async (disk) => {
    checkIsEmpty(disk, config.dataDir);
    const log = keepRevisions
      ? { hardState: { term: meta.term, vote: null }, entries: [] }
      : firstLog(meta, { name, members: [...founders.keys()] }, store.revision);
    await writeFirstState(disk, config.dataDir, {
      identity,
      position: meta,
      chunks: lowered ?? frozen.chunks(),
      log,
      onProgress: (bytes) => onProgress?.("written", bytes),
    });
  });
  const { revision, compactRevision, liveKeys: keys } = store;
  return { file, cluster: identity.cluster, revision, compactRevision, keys, index: meta.index };
}

/**
 * Each member has its own bump, in its own term, as if it had led that term and crashed before it
 * replicated the entry. The bump of the first elected leader is committed before anything else. So
 * the members need not agree on a time.
 */
function firstLog(
  { index, term, time }: SnapshotMeta,
  { name, members }: { readonly name: NodeId; readonly members: readonly NodeId[] },
  revision: number,
) {
  const own = asTerm(term + 1 + members.toSorted().indexOf(name));
  const hardState = { term: asTerm(term + members.length), vote: null };
  const bump = bumpEntry({ index: asIndex(index + 1), term: own, time }, revision);
  return { hardState, entries: [bump] };
}

/**
 * Raises the revision far above all that clients of the old cluster have seen, as they may know
 * later revisions than the restored state has: docs/DESIGN-NOTES.md#revisions-after-a-restore.
 * `from` is the revision of that state.
 */
export function bumpEntry(
  position: Pick<EntryFields, "index" | "term" | "time">,
  from: number,
): Entry {
  const now = Date.now();
  // Long revisions come from a bump to the microseconds since 1970, and only that clock is ahead.
  const byClock =
    from >= LONG_REVISION ? now * 1_000 : (now - REVISION_EPOCH_MS) * REVISIONS_PER_MS;
  const revision = Math.max(0, byClock);
  const data = encodeCommand({ type: "bump", revision });
  return makeEntry({ ...position, kind: "command", data });
}

function checkIsEmpty(disk: Disk, dataDir: string): void {
  const { quorate } = memberPathsOf(dataDir);
  const [first] = isDirectory(quorate) ? [relative(dataDir, quorate)] : disk.list();
  if (first === undefined) return;
  throw new StorageError(
    `${dataDir} is not empty (it contains ${first}): use a new --data-dir, or move it away`,
  );
}
