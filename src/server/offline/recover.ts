/** Turns a surviving node into a single-member cluster, after the permanent loss of a quorum. */
import { existsSync } from "node:fs";
import { decodeCommand, decodeType } from "../../core/kv/commands/command.ts";
import { catchMalformed } from "../../lib/bytes.ts";
import {
  QUARANTINE_FILE,
  type NodeIdentity,
  PEERS_FILE,
  readIdentity,
  writeIdentity,
} from "../../core/driver/identity.ts";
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
import { segmentSequence } from "../../core/storage/segment.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import type { Config } from "../config/config.ts";
import { SEGMENT_BYTES_MAX } from "../config/sizing.ts";
import { nodeDirectoryOf } from "../bootstrap/directory/data-directory.ts";
import { identityMatchesSettings, type IdentitySettings } from "../bootstrap/load-identity.ts";
import { newClusterId } from "../bootstrap/cluster-ids.ts";
import { newIncarnation } from "../bootstrap/local-identity.ts";
import { inspectSnapshot } from "../bootstrap/inspect.ts";
import { waitUntilDurable, withLockedDisk } from "../bootstrap/offline-disk.ts";
import { lastSkippedRevision, writeOrigin } from "../bootstrap/origin-file.ts";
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

type Survivor = IdentitySettings &
  Pick<Config, "dataDir"> &
  Partial<Pick<Config, "forcesNewCluster">>;

export interface RecoverOptions {
  /** Drops this entry and all later ones. If omitted, the whole log is kept. */
  readonly beforeEntry?: number | undefined;
}

/**
 * Makes this node the only member of a new cluster. Every entry that it keeps is committed, even if
 * it was never acknowledged. The cluster id changes, so messages from old members are refused.
 *
 * The identity is written first, and an interrupted command can run again. Throws StorageError if
 * the directory is in use, damaged, or belongs to another node.
 */
export async function recover(
  config: Survivor,
  { beforeEntry }: RecoverOptions = {},
): Promise<RecoverResult> {
  const { dataDir } = config;
  if (!existsSync(dataDir)) throw new StorageError(`${dataDir} does not exist: ${SURVIVOR_HINT}`);
  return withLockedDisk(nodeDirectoryOf(dataDir), async (disk) => {
    const survivor = survivorIn(disk, config);
    const wasRecovering = survivor.since === null;
    const recoveringAs = wasRecovering ? survivor.incarnation : null;
    const opened = openStorage(disk, { segmentBytesMax: SEGMENT_BYTES_MAX, recoveringAs });
    const { wal } = opened;
    const kept = beforeEntry === undefined ? opened.saved : truncateFrom(opened.saved, beforeEntry);
    const saved = clampForgedValues(kept, dataDir);
    const isChanged = saved !== kept;
    const revision = revisionReached(disk, opened);
    const { index: lastIndex, term: lastTerm } = saved.entries.at(-1) ?? saved.base;
    const at = asIndex(lastIndex + 1);
    const identity = singleMemberIdentity(survivor, saved, at);
    // Forget the old peers, because new members may reuse their names.
    disk.remove(PEERS_FILE);
    await waitUntilDurable((done) => writeIdentity(disk, identity, done));
    const origin = { cluster: survivor.cluster, generation: 0, index: lastIndex };
    await writeOrigin(disk, { ...origin, revision: lastSkippedRevision(revision) });
    const first = recoveryEntry(saved, identity);
    // Clients may have seen later revisions than this node has.
    const added = [first, revisionBumpEntry({ ...first, index: asIndex(at + 1) }, revision)];
    const entries = isChanged ? [...saved.entries, ...added] : added;
    const hardState = { term: first.term, vote: null };
    const reset = isChanged ? saved.base : null;
    await waitUntilDurable((done) => wal.write({ number: 0, hardState, reset, entries }, done));
    return { cluster: identity.cluster, lastIndex, lastTerm, wasRecovering };
  });
}

/**
 * Returns the saved state without the entries from `index` on. On disk, the next write replaces
 * those entries.
 */
function truncateFrom(saved: SavedState, index: number): SavedState {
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
  return { ...saved, entries: entries.slice(0, index - base.index - 1) };
}

/**
 * Returns the highest revision in the snapshot or in a later `bump` command. The log is not applied
 * to find the exact revision, because applying it may fail.
 */
function revisionReached(disk: Disk, { snapshotName, saved }: OpenStorage): number {
  let revision = 0;
  const problem = catchMalformed(() => {
    if (snapshotName !== null) ({ revision } = inspectSnapshot(disk, snapshotName));
  });
  if (problem !== null)
    throw new StorageError(`${snapshotName} cannot be read: ${problem.message}`);
  for (const { kind, data } of saved.entries) {
    catchMalformed(() => {
      const command =
        kind === "command" && decodeType(data) === "bump" ? decodeCommand(data) : null;
      if (command?.type === "bump") revision = Math.max(revision, command.revision);
    });
  }
  return revision;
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
  const entry = entries.findLast(({ kind }) => kind === "config");
  const newest = entry === undefined ? snapshot?.configuration : decodeConfiguration(entry.data);
  const [first, last] = [bootstrap, newest ?? bootstrap].map((each) => memberOf(each, id));
  return last?.epoch === first?.epoch ? last : first;
}

const SURVIVOR_HINT = "use the --data-dir of a surviving node";

function survivorIn(disk: Disk, config: Survivor): NodeIdentity {
  const { dataDir } = config;
  const found = readIdentity(disk);
  const hasLog = disk.list().some((file) => segmentSequence(file) !== null);
  if (found === null || !found.joined || !hasLog) {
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
  return found;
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
  const lowered = entries.map((entry) =>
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
