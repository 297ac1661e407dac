/** Turns a surviving node into a single-member cluster, after the permanent loss of a quorum. */
import { existsSync } from "node:fs";
import { decodeCommand, decodeType } from "../../core/kv/commands/command.ts";
import { catchMalformed } from "../../lib/bytes.ts";
import { type NodeIdentity, PEERS_FILE, writeIdentity } from "../../core/driver/identity.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import { type Entry, makeEntry } from "../../core/raft/entry.ts";
import { configurationOf, encodeConfiguration, memberOf } from "../../core/raft/membership.ts";
import type { SavedState } from "../../core/raft/options.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Index,
  type NodeId,
} from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { concatEntries, type LazyEntries } from "../../core/storage/entry-ranges.ts";
import { openStorage } from "../../core/storage/open.ts";
import { DamageError, StorageError } from "../../core/storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import { SEGMENT_BYTES_MAX } from "../config/sizing.ts";
import { nodeDirectoryOf } from "../bootstrap/directory/data-directory.ts";
import { type DurableFiles, durableFiles } from "../bootstrap/directory/durable-files.ts";
import { identityMatchesSettings, type IdentitySettings } from "../bootstrap/load-identity.ts";
import { newClusterId } from "../bootstrap/cluster-ids.ts";
import { newIncarnation } from "../bootstrap/local-identity.ts";
import { inspectSnapshot } from "../bootstrap/inspect.ts";
import { waitUntilDurable, withLockedDisk } from "../bootstrap/offline-disk.ts";
import { lastSkippedRevision, readOrigin, writeOrigin } from "../bootstrap/origin-file.ts";
import { adviceFor } from "../bootstrap/diagnosis/advice.ts";
import { decide } from "../bootstrap/diagnosis/decision.ts";
import { type DirectoryReport, lastOf, readDirectory } from "../bootstrap/diagnosis/report.ts";
import { replaceLog } from "./replace-log.ts";
import { timeCommand } from "../../service/upkeep/wall-clock.ts";
import { revisionBumpEntry } from "./restore.ts";

/** The result of a recovery. */
export interface RecoverResult {
  readonly cluster: string;
  /** The last entry that is kept. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The node was itself recovering from data loss, so more entries may be missing. */
  readonly wasRecovering: boolean;
}

/** What a recovery is about to drop from a damaged directory. */
export interface Loss {
  readonly damage: string;
  readonly lastKept: number;
  /** The highest index that the files still mention. The log may have been longer. */
  readonly reached: number;
  /** The dropped entries that can still be read. They are valid only during `onLoss`. */
  readonly entries: LazyEntries;
}

type Settings = IdentitySettings &
  Pick<Config, "dataDir"> &
  Partial<Pick<Config, "forcesNewCluster">>;

export interface RecoverOptions {
  /** Drops this entry and all later ones. If omitted, the whole log is kept. */
  readonly beforeEntry?: number | undefined;
  /** Called before a damaged directory is changed. Without it, such a directory is refused. */
  readonly onLoss?: (loss: Loss) => Promise<void>;
  readonly files?: DurableFiles;
}

/**
 * Makes this node the only member of a new cluster. Every entry that it keeps is committed, even if
 * it was never acknowledged. The cluster id changes, so messages from old members are refused.
 *
 * The identity is written first, and an interrupted command can run again. Throws StorageError if
 * the directory is in use, belongs to another node, or has damage that is not accepted.
 */
export async function recover(
  config: Settings,
  options: RecoverOptions = {},
): Promise<RecoverResult> {
  const { dataDir } = config;
  const { beforeEntry, files = durableFiles } = options;
  if (!existsSync(dataDir)) throw new StorageError(`${dataDir} does not exist: ${SURVIVOR_HINT}`);
  const path = nodeDirectoryOf(dataDir);
  return withLockedDisk(path, async (disk) => {
    const found = readDirectory(disk, config.name);
    // A salvaged log is still in the files that the recovery replaces.
    const report = { ...found, saved: { ...found.saved, entries: [...found.saved.entries] } };
    const id = checkSurvivor(report, config);
    const { identity: old, intact } = report;
    const kept =
      intact === null
        ? await acceptDamage(report, { disk, dataDir }, options)
        : truncateFrom(report.saved, beforeEntry);
    const saved = clampForgedValues(kept, dataDir);
    const revision = revisionReached(disk, report);
    const { index: lastIndex, term: lastTerm } = lastOf(saved);
    const at = asIndex(lastIndex + 1);
    const identity = singleMemberIdentity(id, report, at);
    const prepare = async (): Promise<void> => {
      // Forget the old peers, because new members may reuse their names.
      disk.remove(PEERS_FILE);
      await waitUntilDurable((done) => writeIdentity(disk, identity, done));
      if (old === null) return;
      const index = Math.max(lastIndex, report.reached);
      const origin = { cluster: old.cluster, generation: 0, index };
      await writeOrigin(disk, { ...origin, revision: lastSkippedRevision(revision) });
    };
    const first = recoveryEntry(saved, identity);
    // The bump gets the present time, so that no read at the time of a lost write succeeds.
    const data = timeCommand(Date.now());
    const clock = makeEntry({ ...first, index: asIndex(at + 1), kind: "command", data });
    // Clients may have seen later revisions than this node has.
    const bump = revisionBumpEntry({ ...first, index: asIndex(at + 2) }, revision);
    const added = [first, clock, bump];
    const hardState = { term: first.term, vote: null };
    const log = { hardState, base: saved.base, entries: [...saved.entries, ...added] };
    if (intact === null) await replaceLog(disk, { ...report, path, files, log, prepare });
    else {
      const { wal } = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX }, intact);
      await prepare();
      const [reset, entries] = saved === kept ? [null, added] : [log.base, log.entries];
      await waitUntilDurable((done) => wal.write({ number: 0, hardState, reset, entries }, done));
    }
    const wasRecovering = old !== null && isRecovering(old);
    return { cluster: identity.cluster, lastIndex, lastTerm, wasRecovering };
  });
}

/** Reports the loss, and returns what is left. Throws if another member may have more. */
async function acceptDamage(
  report: DirectoryReport,
  { disk, dataDir }: { readonly disk: Disk; readonly dataDir: string },
  { beforeEntry, onLoss }: RecoverOptions,
): Promise<SavedState> {
  const { damage, last, reached, saved, stranded } = report;
  if (damage !== null && onLoss === undefined) throw new DamageError(damage);
  const decision = decide(report);
  const firstLost = last.index + 1;
  const isAdvised = ["recover-here", "restore"].includes(decision.action);
  if (damage !== null && !isAdvised && beforeEntry === undefined) {
    throw new StorageError(
      `${damage}. ${adviceFor(report, decision, dataDir)}. If all other members are stopped, and ` +
        `none has a newer log, add --before-entry ${firstLost} to keep what is intact here`,
    );
  }
  const kept = beforeEntry === firstLost ? saved : truncateFrom(saved, beforeEntry);
  const truncated = [...saved.entries].slice(kept.entries.length);
  const entries = concatEntries(truncated, stranded.readFrom(disk));
  const cause =
    damage ?? "the rebuild of this node is unfinished, and its earlier log has more entries";
  await onLoss?.({ damage: cause, lastKept: lastOf(kept).index, reached, entries });
  return kept;
}

/**
 * Returns the saved state without the entries from `index` on. On disk, the next write replaces
 * those entries.
 */
function truncateFrom(saved: SavedState, index: number | undefined): SavedState {
  if (index === undefined) return saved;
  const { snapshot, base, entries } = saved;
  const last = lastOf(saved).index;
  if (index > last) {
    throw new StorageError(
      `there is no entry ${index}, as this log ends with entry ${last}: use a node that has ` +
        "failed on that entry",
    );
  }
  const covered = snapshot?.index ?? base.index;
  if (index <= covered) {
    throw new StorageError(
      `entry ${index} is already part of the snapshot that ends with entry ${covered}: use a ` +
        "later entry, use another node, or restore a backup",
    );
  }
  return { ...saved, entries: [...entries].slice(0, index - base.index - 1) };
}

/**
 * Returns the highest revision in the snapshot, in a `bump` command or in the origin, which
 * outlasts a lost `bump`. The log is not applied to find the exact revision, because that may fail.
 */
function revisionReached(disk: Disk, { snapshotName, saved, stranded }: DirectoryReport): number {
  let revision = 0;
  const problem = catchMalformed(() => {
    if (snapshotName !== null) ({ revision } = inspectSnapshot(disk, snapshotName));
  });
  if (problem !== null)
    throw new StorageError(`${snapshotName} cannot be read: ${problem.message}`);
  for (const { kind, data } of concatEntries(saved.entries, stranded.readFrom(disk))) {
    catchMalformed(() => {
      const command =
        kind === "command" && decodeType(data) === "bump" ? decodeCommand(data) : null;
      if (command?.type === "bump") revision = Math.max(revision, command.revision);
    });
  }
  return Math.max(revision, readOrigin(disk)?.revision ?? 0);
}

/**
 * Creates an identity whose membership starts at entry `at`, as if the node had been removed and
 * re-added. New members replay the old configurations, and must not confuse the two memberships.
 */
function singleMemberIdentity(id: NodeId, report: DirectoryReport, at: Index): NodeIdentity {
  const [newest, first] = [report.configuration, report.identity?.bootstrap].map(
    (each) => each && memberOf(each, id),
  );
  // Keep the profile, which has the name and the member id that clients know.
  const { peerUrl = "", profile } = newest ?? first ?? {};
  const incarnation = newIncarnation();
  const member = { id, peerUrl, incarnation, epoch: at, isJoining: false };
  const bootstrap = {
    ...configurationOf({ voters: [id] }),
    members: [{ ...member, ...(profile && { profile }) }],
  };
  return {
    cluster: newClusterId(),
    id,
    incarnation,
    joined: true,
    since: at,
    voters: 1,
    bootstrap,
  };
}

const SURVIVOR_HINT = "use the --data-dir of a surviving node";

/** Returns the id of the node. */
function checkSurvivor(report: DirectoryReport, config: Settings): NodeId {
  const { dataDir, name } = config;
  const { id, identity, last } = report;
  if (!report.isDataDirectory || (identity?.joined === false && last.index === 0)) {
    throw new StorageError(`${dataDir} is not a node's data directory: ${SURVIVOR_HINT}`);
  }
  if (id === null) {
    throw new StorageError(`${dataDir} does not belong to ${name}: use the --name of its node`);
  }
  const bootstrap = identity?.bootstrap ?? report.configuration ?? configurationOf({ voters: [] });
  // With etcd's --force-new-cluster, the survivor can get any name.
  if (config.forcesNewCluster !== true && !identityMatchesSettings({ id, bootstrap }, config)) {
    throw new StorageError(`${dataDir} belongs to node ${id}: use --name ${id}`);
  }
  if (report.isQuarantined) {
    throw new StorageError(
      `${dataDir} is quarantined because its state diverged: use another node`,
    );
  }
  return id;
}

/** Half of the safe integer range. Only forged messages can raise a term or time this far. */
const FORGED_THRESHOLD = 2 ** 52;

/**
 * Lowers terms and times that forged messages have pushed toward overflow. This is safe because
 * messages from the old cluster are refused.
 */
function clampForgedValues(saved: SavedState, dataDir: string): SavedState {
  const { hardState, snapshot, base, entries } = saved;
  const last = entries.at(-1);
  if (Math.max(hardState.term, last?.time ?? 0) < FORGED_THRESHOLD) return saved;
  // The snapshot is not rewritten, so its term and time are lower bounds.
  const term = asTerm(Math.max(FORGED_THRESHOLD, base.term));
  const time = Math.max(FORGED_THRESHOLD, snapshot?.time ?? 0) as ClusterTime;
  if (Math.max(term, time) === Number.MAX_SAFE_INTEGER) {
    throw new StorageError(`the term or clock in ${dataDir} is at its limit: restore a backup`);
  }
  const lowered = [...entries].map((entry) =>
    entry.term > term || entry.time > time
      ? makeEntry({ ...entry, term: lower(entry.term, term), time: lower(entry.time, time) })
      : entry,
  );
  return {
    ...saved,
    entries: lowered,
    hardState: { term: lower(hardState.term, term), vote: null },
  };
}

function lower<N extends number>(number: N, max: N): N {
  return number > max ? max : number;
}

/** The configuration entry that makes this node the only member, in a new term. */
function recoveryEntry(saved: SavedState, { bootstrap }: NodeIdentity): Entry {
  const { hardState, snapshot, entries } = saved;
  return makeEntry({
    index: asIndex(lastOf(saved).index + 1),
    term: asTerm(hardState.term + 1),
    time: entries.at(-1)?.time ?? snapshot?.time ?? (0 as ClusterTime),
    kind: "config",
    data: encodeConfiguration(bootstrap),
  });
}
