/** Creates the data directory for one member of a new cluster from a backup. */
import { join, relative } from "node:path";
import { encodeCommand } from "../../core/kv/commands/command.ts";
import { relativesOf, type Timeline } from "../../backup/layout/timelines.ts";
import { flagOf, identitiesOf } from "../../backup/reading/decryption.ts";
import { IDENTITY_FILE, readIdentity } from "../../core/driver/identity.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { encodeSnapshot } from "../../core/kv/snapshot/writer.ts";
import { KvStore } from "../../core/kv/store.ts";
import { type Entry, type EntryFields, makeEntry } from "../../core/raft/entry.ts";
import { asIndex, asTerm, type NodeId, type SnapshotMeta } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import { initialMemberIdentity } from "../bootstrap/load-identity.ts";
import { saltWithClusterToken } from "../bootstrap/cluster-ids.ts";
import type { BackupContent, ReadBackupOptions } from "../../backup/reading/backup-content.ts";
import { originOf, writeOrigin } from "../bootstrap/origin-file.ts";
import { readSelected } from "../../backup/reading/read-backup.ts";
import { findTimeline } from "../../backup/reading/select-timeline.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { writeInitialState } from "../bootstrap/initial-state.ts";
import { durableFiles } from "../bootstrap/directory/durable-files.ts";
import { ORIGIN_FILE } from "../bootstrap/directory/file-names.ts";
import { isDirectory, memberPathsOf } from "../bootstrap/directory/member-directory.ts";
import { withLockedDisk } from "../bootstrap/offline-disk.ts";

/** The state of a restored member. */
export interface RestoreResult {
  /** The file that was restored. For a folder or an S3 prefix, this is the newest backup. */
  readonly file: string;
  readonly cluster: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  /** The log entry that the snapshot ends with. */
  readonly index: number;
  /** Whether the log archive was replayed up to that entry. */
  readonly isReplayed: boolean;
  /** When the restored revision was written, in Unix milliseconds, if that was recorded. */
  readonly time?: number | null;
}

export interface RestoreOptions extends ReadBackupOptions {
  /** Continue from the revision of the backup, with its history, instead of bumping it. */
  readonly keepRevisions?: boolean;
}

/** Lua prints numbers with 14 digits, so Lua clients cannot use revisions this large. */
const LONG_REVISION = 1e14;
/**
 * The rate at which the revision after a restore grows with the clock. No cluster sustains this
 * many writes, and revisions stay below LONG_REVISION until 2056.
 */
const REVISIONS_PER_MS = 100;
const REVISION_EPOCH_MS = Date.UTC(2025, 0, 1);

/**
 * Creates the data directory of the member `name`. Its first snapshot is the backup's state, at the
 * same log position. All members restored from one file therefore share a log prefix, which never
 * matches that of a node that started empty. Cluster time continues from the backup, so leases keep
 * their remaining time.
 *
 * Throws OperatorError if the backup is damaged, and StorageError if the directory cannot be used.
 */
export async function restore(
  from: string,
  config: Pick<Config, "name" | "dataDir" | "peerUrl" | "initialCluster" | "initialClusterToken">,
  options: RestoreOptions = {},
): Promise<RestoreResult> {
  const identities = identitiesOf(options);
  const content = await readRestorable(from, { ...options, identities });
  try {
    await checkIsNotLate(content, config, { identities });
    return await writeRestored(content, config, options);
  } finally {
    content.close?.();
  }
}

/**
 * Members that were restored earlier may be running. Their new backups then lead to a state that
 * no other member was restored to. It lacks this member's profile, as the member has never run.
 */
async function checkIsNotLate(
  { file, timeline, meta }: BackupContent,
  { name, dataDir, initialCluster }: Parameters<typeof restore>[1],
  options: ReadBackupOptions,
): Promise<void> {
  if (!timeline?.listing.origin || timeline.named || !initialCluster) return;
  const hasRunIn = ({ configuration }: typeof meta): readonly NodeId[] =>
    (configuration?.members ?? []).filter(({ profile }) => profile).map(({ id }) => id);
  const same = meta.configuration?.members.filter(
    (each) => initialCluster.get(each.id) === each.peerUrl,
  );
  const isSameList = initialCluster.size > 1 && same?.length === initialCluster.size;
  if (!isSameList || hasRunIn(meta).includes(name)) return;
  // The member may have joined after the requested state.
  const latest = await readSelected(file, timeline, { ...options, to: "latest" }).catch(() => null);
  const hasRun = hasRunIn(latest?.meta ?? meta);
  if (hasRun.length === 0 || hasRun.includes(name)) return;
  const list = [...initialCluster].map(([id, url]) => `${id}=${url}`).join();
  throw new OperatorError(
    `cluster ${timeline.cluster} was already restored and started at ${hasRun.join(" and ")}, so ` +
      `${name} needs no restore. It gets the data from them if you start it empty: quorate serve ` +
      `--name ${name} --data-dir ${dataDir} --initial-cluster ${list} … If that cluster is ` +
      `lost too, restore every member from ${file} with the same --to`,
  );
}

/** Reads and verifies the state that a restore would write. Rejects with OperatorError. */
export async function readRestorable(
  from: string,
  options: RestoreOptions,
  list?: (location: string) => Promise<readonly Timeline[]>,
): Promise<BackupContent> {
  const timeline = await findTimeline(from, { ...options, defaultsToLatest: true }, list);
  if (options.to !== undefined && timeline === null && !isDirectory(from))
    throw new OperatorError(
      `${flagOf("to", options)} needs the location of --backup-to, and ${from} has no backups`,
    );
  // A location is restored with its log archive, and a named backup as it is.
  const hasArchive = timeline !== null && !timeline.named && timeline.listing.parts.length > 0;
  const to = options.to ?? (hasArchive ? "latest" : undefined);
  const content = await readSelected(from, timeline, { ...options, to });
  const { store, earlyEnd } = content;
  if (earlyEnd) options.onWarning?.(`${earlyEnd}: any later write is lost`);
  const time = store instanceof KvStore ? store.times.timeOf(store.revision) : null;
  return time === null ? content : { time, ...content };
}

/** Writes what `readRestorable` has read. */
export async function writeRestored(
  content: BackupContent,
  config: Parameters<typeof restore>[1],
  { keepRevisions = false, onProgress }: RestoreOptions,
): Promise<RestoreResult> {
  const { file, meta: backedUp, store, time } = content;
  const { name, peerUrl, initialCluster } = config;
  const founders = initialCluster ?? new Map([[name, peerUrl]]);
  // Nodes of the old cluster may have the same addresses, so the new cluster needs another id.
  // 0.12.0 restores the same backup to a state with fewer details, and derives its id without
  // "exact". Members that the two releases have restored therefore refuse each other.
  const state = `${backedUp.index} ${store.revision} ${store.digest} exact`;
  // Members that differ in `keepRevisions` get different cluster ids. Otherwise an election would
  // decide whether the revision is bumped.
  const salt = keepRevisions ? `${state} kept` : state;
  // The restored node already has a log, so it skips the first-start check with its peers.
  const identity = {
    ...initialMemberIdentity(name, founders, saltWithClusterToken(config, salt)),
    joined: true,
  };
  const meta = { ...backedUp, configuration: identity.bootstrap };
  await withLockedDisk(config.dataDir, async (disk) => {
    removeUnusedIdentity(disk, config.dataDir);
    checkIsEmpty(disk, config.dataDir);
    await writeOrigin(disk, originOf(content, keepRevisions));
    const log = keepRevisions
      ? { hardState: { term: meta.term, vote: null }, entries: [] }
      : firstLog(meta, { name, members: [...founders.keys()] }, highestRevisionOf(content));
    await writeInitialState(disk, config.dataDir, {
      identity,
      position: meta,
      chunks: chunksOf(store, keepRevisions),
      log,
      onProgress: (bytes) => onProgress?.("written", bytes),
    });
  });
  const { revision, compactRevision, liveKeys: keys } = store;
  const isReplayed = content.earlyEnd !== undefined;
  const totals = { revision, compactRevision, keys, index: meta.index, isReplayed };
  return { file, cluster: identity.cluster, ...totals, ...(time !== undefined && { time }) };
}

/**
 * A bump ends the history, so the times go too. Otherwise a read at the time of a lost write would
 * return the restored state.
 */
function chunksOf(store: BackupContent["store"], keepRevisions: boolean): Iterator<Uint8Array> {
  const frozen = store.freeze();
  // An etcd snapshot has neither a view nor times.
  if (keepRevisions || !("view" in frozen)) return frozen.chunks();
  return encodeSnapshot(frozen.view, { ...frozen.fields, times: null });
}

/** An earlier restore of the same data may have raised the revision above that of the clock. */
function highestRevisionOf({ timeline, store }: BackupContent): number {
  const labels = (timeline ? relativesOf(timeline) : []).flatMap(({ listing }) => listing.labels);
  return labels.reduce((highest, { revision }) => Math.max(highest, revision), store.revision);
}

/**
 * Gives each member its own bump entry in its own term, as if it had led that term and crashed
 * before replicating the entry. The first elected leader commits its bump before anything else, so
 * the members' clocks need not agree.
 */
function firstLog(
  { index, term, time }: SnapshotMeta,
  { name, members }: { readonly name: NodeId; readonly members: readonly NodeId[] },
  revision: number,
) {
  const own = asTerm(term + 1 + members.toSorted().indexOf(name));
  const hardState = { term: asTerm(term + members.length), vote: null };
  const bump = revisionBumpEntry({ index: asIndex(index + 1), term: own, time }, revision);
  return { hardState, entries: [bump] };
}

/**
 * Creates an entry that raises the revision far above any that clients of the old cluster have
 * seen: see docs/DESIGN-NOTES.md#revisions-after-a-restore. `from` is the highest known revision.
 */
export function revisionBumpEntry(
  position: Pick<EntryFields, "index" | "term" | "time">,
  from: number,
): Entry {
  const now = Date.now();
  // A revision this large came from an earlier bump in Unix microseconds, so keep using that scale.
  const byClock =
    from >= LONG_REVISION ? now * 1_000 : (now - REVISION_EPOCH_MS) * REVISIONS_PER_MS;
  const revision = Math.max(from + FIXED_RULES.bumpMin, byClock);
  const data = encodeCommand({ type: "bump", revision });
  return makeEntry({ ...position, kind: "command", data });
}

/** A first start that the backups have refused leaves only an identity, with which it never ran. */
function removeUnusedIdentity(disk: Disk, dataDir: string): void {
  const [only, ...others] = disk.list();
  const identity = only === IDENTITY_FILE && others.length === 0 ? readIdentity(disk) : null;
  if (identity?.joined === false && identity.since === 0) {
    durableFiles.remove(join(dataDir, IDENTITY_FILE));
  }
}

function checkIsEmpty(disk: Disk, dataDir: string): void {
  const { quorate } = memberPathsOf(dataDir);
  // A restore that ran out of space has left only its origin.
  const names = disk.list().filter((name) => name !== ORIGIN_FILE);
  const [first] = isDirectory(quorate) ? [relative(dataDir, quorate)] : names;
  if (first === undefined) return;
  throw new StorageError(
    `${dataDir} is not empty (it contains ${first}): use a new --data-dir, or move it away`,
  );
}
