/** Turns a surviving node into a single-member cluster, after the permanent loss of a quorum. */
import { existsSync } from "node:fs";
import { decodeCommand, decodeType } from "../../core/kv/commands/command.ts";
import { catchMalformed } from "../../lib/bytes.ts";
import {
  QUARANTINE_FILE,
  type NodeIdentity,
  PEERS_FILE,
  writeIdentity,
} from "../../core/driver/identity.ts";
import { requireLog } from "../../core/driver/repair.ts";
import { type Entry, makeEntry } from "../../core/raft/entry.ts";
import {
  configurationOf,
  decodeConfiguration,
  encodeConfiguration,
  memberOf,
} from "../../core/raft/membership.ts";
import type { SavedState } from "../../core/raft/options.ts";
import { asIndex, asTerm, type ClusterTime, type Index } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { type OpenStorage, openStorage } from "../../core/storage/open.ts";
import { salvage, type Salvaged } from "../../core/storage/salvage.ts";
import { DamageError, StorageError } from "../../core/storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import { SEGMENT_BYTES_MAX } from "../config/sizing.ts";
import { nodeDirectoryOf } from "../bootstrap/directory/data-directory.ts";
import { type DurableFiles, durableFiles } from "../bootstrap/directory/durable-files.ts";
import { classifyNodeFiles } from "../bootstrap/directory/file-names.ts";
import { identityMatchesSettings, type IdentitySettings } from "../bootstrap/load-identity.ts";
import { newClusterId } from "../bootstrap/cluster-ids.ts";
import { newIncarnation } from "../bootstrap/local-identity.ts";
import { inspectSnapshot } from "../bootstrap/inspect.ts";
import { waitUntilDurable, withLockedDisk } from "../bootstrap/offline-disk.ts";
import { lastSkippedRevision, readOrigin, writeOrigin } from "../bootstrap/origin-file.ts";
import { rebuildAdvice, type Survivor, survivorIn } from "../bootstrap/survivor.ts";
import { replaceLog } from "./replace-log.ts";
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
  /** The dropped entries that can still be read. */
  readonly entries: readonly Entry[];
}

type Settings = IdentitySettings &
  Pick<Config, "dataDir"> &
  Partial<Pick<Config, "forcesNewCluster">>;

export interface RecoverOptions {
  /** Drops this entry and all later ones. If omitted, the whole log is kept. */
  readonly beforeEntry?: number | undefined;
  /** Called before a damaged directory is changed. Without it, such a directory is refused. */
  readonly onLoss?: (loss: Loss) => void;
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
    const { identity: survivor, damage } = checkedSurvivorIn(disk, config);
    const found = damage ?? openIntact(disk, survivor);
    const advice = rebuildAdvice({ identity: survivor, damage }, dataDir);
    const opened =
      found instanceof DamageError
        ? acceptDamage(disk, found, { ...options, advice })
        : { ...found, stranded: [], reached: 0 };
    const kept = "wal" in opened ? truncateFrom(opened.saved, beforeEntry) : opened.saved;
    const saved = clampForgedValues(kept, dataDir);
    const revision = revisionReached(disk, opened);
    const { index: lastIndex, term: lastTerm } = saved.entries.at(-1) ?? saved.base;
    const at = asIndex(lastIndex + 1);
    const identity = singleMemberIdentity(survivor, saved, at);
    const prepare = async (): Promise<void> => {
      // Forget the old peers, because new members may reuse their names.
      disk.remove(PEERS_FILE);
      await waitUntilDurable((done) => writeIdentity(disk, identity, done));
      if (damage !== null) return;
      const index = Math.max(lastIndex, opened.reached);
      const origin = { cluster: survivor.cluster, generation: 0, index };
      await writeOrigin(disk, { ...origin, revision: lastSkippedRevision(revision) });
    };
    const first = recoveryEntry(saved, identity);
    // Clients may have seen later revisions than this node has.
    const added = [first, revisionBumpEntry({ ...first, index: asIndex(at + 1) }, revision)];
    const hardState = { term: first.term, vote: null };
    const log = { hardState, base: saved.base, entries: [...saved.entries, ...added] };
    if ("wal" in opened) {
      await prepare();
      const [reset, entries] = saved === kept ? [null, added] : [log.base, log.entries];
      const write = { number: 0, hardState, reset, entries };
      await waitUntilDurable((done) => opened.wal.write(write, done));
    } else await replaceLog(disk, { ...opened, path, files, log, prepare });
    const wasRecovering = survivor.since === null;
    return { cluster: identity.cluster, lastIndex, lastTerm, wasRecovering };
  });
}

/** Opens the log and the snapshot as a start does, or returns their damage. */
function openIntact(
  disk: Disk,
  { id, since, incarnation }: NodeIdentity,
): OpenStorage | DamageError {
  const recoveringAs = since === null ? incarnation : null;
  try {
    requireLog(disk);
    return openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX, id, recoveringAs });
  } catch (error) {
    if (error instanceof DamageError) return error;
    throw error;
  }
}

/** Reports the loss, and returns what is left. `advice` is a remedy that loses nothing, if any. */
function acceptDamage(
  disk: Disk,
  damage: DamageError,
  { beforeEntry, onLoss, advice }: RecoverOptions & { readonly advice: string | null },
): Salvaged {
  if (onLoss === undefined) throw damage;
  const left = salvage(disk);
  const { base, entries } = left.saved;
  const firstLost = base.index + entries.length + 1;
  if (advice !== null && beforeEntry === undefined) {
    throw new StorageError(
      `${damage.message}. ${advice}. If no other member has intact data, add --before-entry ` +
        `${firstLost} to keep what precedes the damage`,
    );
  }
  const saved = beforeEntry === firstLost ? left.saved : truncateFrom(left.saved, beforeEntry);
  const stranded = [...entries, ...left.stranded].slice(saved.entries.length);
  const lastKept = base.index + saved.entries.length;
  onLoss({ damage: damage.message, lastKept, reached: left.reached, entries: stranded });
  return { ...left, saved, stranded };
}

/**
 * Returns the saved state without the entries from `index` on. On disk, the next write replaces
 * those entries.
 */
function truncateFrom(saved: SavedState, index: number | undefined): SavedState {
  if (index === undefined) return saved;
  const { snapshot, base, entries } = saved;
  const last = (entries.at(-1) ?? base).index;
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
function revisionReached(disk: Disk, left: Omit<Salvaged, "damagedSnapshots">): number {
  const { snapshotName, saved, stranded } = left;
  let revision = 0;
  const problem = catchMalformed(() => {
    if (snapshotName !== null) ({ revision } = inspectSnapshot(disk, snapshotName));
  });
  if (problem !== null)
    throw new StorageError(`${snapshotName} cannot be read: ${problem.message}`);
  for (const { kind, data } of [...saved.entries, ...stranded]) {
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
function singleMemberIdentity(survivor: NodeIdentity, saved: SavedState, at: Index): NodeIdentity {
  const { id } = survivor;
  // Keep the profile, which has the name and the member id that clients know.
  const { peerUrl = "", profile } = lastKnown(survivor, saved) ?? {};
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

/** The survivor's member entry in the newest configuration, or else in its initial one. */
function lastKnown({ id, bootstrap }: NodeIdentity, { entries, snapshot }: SavedState) {
  const entry = [...entries].findLast(({ kind }) => kind === "config");
  const newest = entry === undefined ? snapshot?.configuration : decodeConfiguration(entry.data);
  const [first, last] = [bootstrap, newest ?? bootstrap].map((each) => memberOf(each, id));
  return last?.epoch === first?.epoch ? last : first;
}

const SURVIVOR_HINT = "use the --data-dir of a surviving node";

function checkedSurvivorIn(disk: Disk, config: Settings): Survivor {
  const { dataDir } = config;
  const isNode = ["complete", "no-identity"].includes(classifyNodeFiles(disk.list()));
  const survivor = survivorIn(disk, config);
  const found = survivor.identity;
  if (!isNode || !found.joined) {
    throw new StorageError(`${dataDir} is not a node's data directory: ${SURVIVOR_HINT}`);
  }
  // With etcd's --force-new-cluster, the survivor can get any name.
  if (config.forcesNewCluster !== true && !identityMatchesSettings(found, config)) {
    throw new StorageError(`${dataDir} belongs to node ${found.id}: use --name ${found.id}`);
  }
  if (disk.list().includes(QUARANTINE_FILE)) {
    throw new StorageError(
      `${dataDir} is quarantined because its state diverged: use another node`,
    );
  }
  return survivor;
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
function recoveryEntry(
  { hardState, snapshot, base, entries }: SavedState,
  { bootstrap }: NodeIdentity,
): Entry {
  const last = entries.at(-1);
  return makeEntry({
    index: asIndex((last ?? base).index + 1),
    term: asTerm(hardState.term + 1),
    time: last?.time ?? snapshot?.time ?? (0 as ClusterTime),
    kind: "config",
    data: encodeConfiguration(bootstrap),
  });
}
