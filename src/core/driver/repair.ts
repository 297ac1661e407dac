/**
 * Opens a possibly damaged data directory, if the other members can restore the lost data.
 *
 * The node may have lost votes and acknowledged entries, so it starts as a recovering node
 * (src/core/raft/recovering.ts). That status and a new incarnation are written to the identity file
 * before any damaged file is renamed. After a crash at any point, the next start therefore either
 * finds the damage again or resumes recovery.
 */
import { majority } from "../raft/quorum.ts";
import type { Disk } from "../storage/disk.ts";
import { SECTOR_BYTES } from "../storage/sector.ts";
import { segmentSequence, setAsideDamagedFiles } from "../storage/segment.ts";
import { DamageError, StorageError } from "../storage/storage-error.ts";
import { type NodeIdentity, readIdentity, writeIdentity } from "./identity.ts";
import { type OpenNode, openNode, type OpenNodeOptions } from "./open-node.ts";

export interface RepairOptions<Result> extends Omit<OpenNodeOptions<Result>, "recoveringAs"> {
  readonly identity: NodeIdentity;
  /** Returns a new, unique incarnation. */
  readonly newIncarnation: () => string;
}

export interface RepairResult<Result> {
  readonly opened: OpenNode<Result>;
  /** The present identity, which has a new incarnation if something was damaged. */
  readonly identity: NodeIdentity;
  /** A one-line description of the damage, or null if there was none. */
  readonly damage: string | null;
}

/** Whether the other voters are a majority without this node: only then can it recover. */
export function canRecover(voters: number): boolean {
  return majority(voters) <= voters - 1;
}

/**
 * Opens the node, as a recovering one if its log is damaged or missing. Calls `done` with an error
 * if the node cannot be opened, or could never recover.
 */
export function openOrRepair<Result>(
  options: RepairOptions<Result>,
  done: (repaired: RepairResult<Result> | StorageError) => void,
): void {
  const attempt = (identity: NodeIdentity, damage: string | null): void => {
    // On the second attempt the log is expected to be missing, as it was just set aside.
    const needsLog = identity.joined && damage === null;
    tryOpen({ ...options, identity, needsLog }, (opened) => {
      if (!(opened instanceof StorageError)) return done({ opened, identity, damage });
      // Damage in the files of a fresh log comes from a disk that is still failing.
      if (!(opened instanceof DamageError) || damage !== null) return done(opened);
      if (!canRecover(identity.voters)) return done(opened);
      const { disk } = options;
      const recovering = recoveringIdentity(identity, options.newIncarnation());
      writeIdentity(disk, recovering, () =>
        setAsideDamagedFiles(disk, "log", () => attempt(recovering, opened.message)),
      );
    });
  };
  attempt(options.identity, null);
}

/**
 * The node's identity after data loss. A node that was already recovering also gets a new
 * incarnation, so that the leader knows to resend the entries it had replicated.
 */
export function recoveringIdentity(identity: NodeIdentity, incarnation: string): NodeIdentity {
  return { ...identity, incarnation, since: null };
}

/**
 * Calls `done` with the data directory's identity, or with null if the directory is new. If the
 * identity file is damaged, the log could belong to any node. All files are then set aside, and the
 * node recovers under the identity `fresh`.
 */
export function recoverIdentity(
  disk: Disk,
  fresh: NodeIdentity,
  done: (identity: NodeIdentity | null, damage: string | null) => void,
): void {
  try {
    return done(readIdentity(disk), null);
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    const recovering = recoveringIdentity({ ...fresh, since: 0 }, fresh.incarnation);
    setAsideDamagedFiles(disk, "log and snapshots", () =>
      writeIdentity(disk, recovering, () => done(recovering, error.message)),
    );
  }
}

function tryOpen<Result>(
  options: RepairOptions<Result> & { readonly needsLog: boolean },
  done: (opened: OpenNode<Result> | StorageError) => void,
): void {
  const { identity, disk, needsLog } = options;
  const recoveringAs = identity.since === null ? identity.incarnation : null;
  try {
    // A recovering node needs its log too: it may have completed recovery without recording that
    // yet.
    if (needsLog) requireLog(disk);
    openNode({ ...options, recoveringAs }, done);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    done(error);
  }
}

/** A segment that is empty or erased does not count, because it would pass for a new log. */
export function requireLog(disk: Disk): void {
  const isWritten = (name: string): boolean =>
    disk.read(name, { offset: 0, length: SECTOR_BYTES }).some((byte) => byte !== 0);
  if (disk.list().some((name) => segmentSequence(name) !== null && isWritten(name))) return;
  throw new DamageError("the log is missing or erased");
}
