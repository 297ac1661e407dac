/**
 * Reads a cluster's state from the data directories of its stopped members.
 *
 * A stopped member may not know that the end of its log is committed, so the whole log is applied.
 * The result is the state that this member would commit if it won the next election. Among a quorum
 * of voters, the most up-to-date log has every committed entry (Raft §5.4.1).
 */
import { KvStore } from "../../core/kv/store.ts";
import { catchMalformed } from "../../lib/bytes.ts";
import { ApplyError } from "../../core/driver/apply-error.ts";
import { IDENTITY_FILE, type NodeIdentity } from "../../core/driver/identity.ts";
import { memberOf } from "../../core/raft/membership.ts";
import type { SavedState } from "../../core/raft/options.ts";
import { tally } from "../../core/raft/quorum.ts";
import type { Configuration, NodeId, Position } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { ReadOnlyNodeDisk } from "../../core/storage/disk.nodejs.ts";
import { verifySnapshot } from "../../core/storage/snapshot-files.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import { adviceFor } from "../bootstrap/diagnosis/advice.ts";
import { decide } from "../bootstrap/diagnosis/decision.ts";
import { isLater, readDirectory } from "../bootstrap/diagnosis/report.ts";
import { checkIsDirectory } from "../bootstrap/inspect.ts";
import { nodeDirectoryOf, unfinishedSwapError } from "../bootstrap/directory/data-directory.ts";
import { hasEtcdFolder, memberPathsOf } from "../bootstrap/directory/member-directory.ts";
import { isSwapUnfinished } from "../bootstrap/swap/status.ts";
import { withLockedDisk } from "../bootstrap/offline-disk.ts";
import { isRecovering } from "../../core/raft/recovering.ts";

export interface StoppedMember {
  readonly dataDir: string;
  readonly identity: NodeIdentity;
  /** The last entry of its log. */
  readonly last: Position;
  /** The newest configuration in its log. */
  readonly configuration: Configuration;
}

export interface NewestState {
  /** The member with the most up-to-date log. */
  readonly member: StoppedMember;
  /** The state of `member` after applying its whole log. */
  readonly store: KvStore;
  /**
   * Voters whose directories were not read, and may have later writes. Empty if a quorum was read.
   */
  readonly unchecked: readonly string[];
}

/**
 * Returns the state of the member with the most up-to-date log, without changing any data. Rejects
 * with StorageError if a directory is in use or unusable, or if the directories belong to different
 * clusters.
 */
export async function readNewestState(dataDirs: readonly string[]): Promise<NewestState> {
  const members: StoppedMember[] = [];
  for (const dataDir of dataDirs) members.push(await withMember(dataDir, ({ member }) => member));
  const newest = members.reduce(newerOf);
  return withMember(newest.dataDir, (opened) => {
    const { member } = opened;
    return { member, store: replay(opened), unchecked: uncheckedVoters(member, members) };
  });
}

/** The name that the operator gave the member. A converted member's node id differs from it. */
export function configuredMemberName(configuration: Configuration, id: NodeId): string {
  return memberOf(configuration, id)?.profile?.name || id;
}

/** The current voters, as the value of `--initial-cluster`. */
export function initialClusterOf(configuration: Configuration): string {
  const voters = configuration.members.filter(({ id }) => configuration.voters.includes(id));
  const pairs = voters.flatMap(({ id, peerUrl, profile }) => {
    const urls = profile?.peerUrls.length ? profile.peerUrls : [peerUrl];
    return urls.map((url) => `${configuredMemberName(configuration, id)}=${url}`);
  });
  return pairs.join(",");
}

function newerOf(a: StoppedMember, b: StoppedMember): StoppedMember {
  if (a.identity.cluster !== b.identity.cluster) {
    throw new StorageError(`${a.dataDir} and ${b.dataDir} belong to different clusters`);
  }
  return isLater(b.last, a.last) ? b : a;
}

function uncheckedVoters({ configuration }: StoppedMember, members: readonly StoppedMember[]) {
  const checked = members.filter(({ identity }) => hasCompleteLog(configuration, identity));
  const votes = new Map(checked.map(({ identity }) => [identity.id, true]));
  if (tally(configuration, votes) === "won") return [];
  const voters = new Set([...configuration.voters, ...configuration.outgoing]);
  return [...voters]
    .filter((id) => !votes.has(id))
    .map((id) => configuredMemberName(configuration, id));
}

/**
 * Whether the node has every entry that it has acknowledged as this member. A recovering node, or a
 * previous member with the same name, may lack committed entries.
 */
export function hasCompleteLog(configuration: Configuration, identity: NodeIdentity): boolean {
  const { id, incarnation, since } = identity;
  const listed = memberOf(configuration, id);
  if (listed === undefined || isRecovering(identity)) return false;
  return ["", incarnation].includes(listed.incarnation) || (since ?? 0) > listed.epoch;
}

interface OpenMember {
  readonly member: StoppedMember;
  readonly disk: Disk;
  readonly saved: SavedState;
  readonly snapshotName: string | null;
}

/** Locks the directory during `read`. */
function withMember<Result>(dataDir: string, read: (opened: OpenMember) => Result) {
  checkIsDirectory(dataDir);
  const directory = nodeDirectoryOf(dataDir);
  const [paths, files] = [memberPathsOf(dataDir), new ReadOnlyNodeDisk(directory)];
  const hasOnlyEtcd = hasEtcdFolder(paths) && !files.list().includes(IDENTITY_FILE);
  // This comes before the lock, so that a waiting member need not be stopped to get the advice.
  if (hasOnlyEtcd || isSwapUnfinished(files)) throw unfinishedSwapError(paths);
  return withLockedDisk(directory, async (disk) => {
    try {
      return read(openMember(disk, dataDir));
    } catch (cause) {
      if (!(cause instanceof StorageError || cause instanceof ApplyError)) throw cause;
      throw new StorageError(`cannot use ${dataDir}: ${cause.message}`, { cause });
    }
  });
}

function openMember(disk: Disk, dataDir: string): OpenMember {
  const report = readDirectory(disk);
  const { identity, configuration, last, damage, saved, snapshotName } = report;
  if (damage !== null && report.isDataDirectory)
    throw new StorageError(
      `${damage}. Leave it out, or repair it. ${adviceFor(report, decide(report), dataDir)}`,
    );
  if (identity === null || configuration === null)
    throw new StorageError("it is not a data directory of Quorate");
  if (!identity.joined)
    throw new StorageError("its member has not joined the cluster, and has no data");
  if (report.isQuarantined) throw new StorageError("its member is quarantined");
  return { member: { dataDir, identity, last, configuration }, disk, saved, snapshotName };
}

/** The state after the whole log of a locked directory. Throws StorageError or ApplyError. */
export function readStoppedStore(disk: Disk): KvStore {
  const { identity, damage, saved, snapshotName } = readDirectory(disk);
  // A node that has not joined yet may have no log.
  if (damage !== null && identity?.joined !== false) throw new StorageError(damage);
  return replay({ disk, saved, snapshotName });
}

function replay({ disk, saved, snapshotName }: Omit<OpenMember, "member">): KvStore {
  const store = new KvStore();
  if (snapshotName !== null) {
    const restorer = store.restorer();
    const problem = catchMalformed(() => {
      verifySnapshot(disk, snapshotName, { onChunk: (chunk) => restorer.feed(chunk) });
      restorer.commit();
    });
    if (problem !== null) throw new StorageError(`${snapshotName}: ${problem.message}`);
  }
  const covered = saved.snapshot?.index ?? 0;
  for (const entry of saved.entries) {
    if (entry.kind !== "command" || entry.index <= covered) continue;
    try {
      store.apply(entry.data, entry.time);
    } catch (error) {
      throw new ApplyError(entry, store.typeOf(entry.data), error);
    }
  }
  return store;
}
