/**
 * Opens a possibly damaged data directory, if the other members can restore the lost data.
 *
 * The node may have lost votes and acknowledged entries, so it starts as a recovering node
 * (src/core/raft/recovering.ts). That status and a new incarnation are written to the identity file
 * before any damaged file is renamed. After a crash at any point, the next start therefore either
 * finds the damage again or resumes recovery.
 */
import type { Disk } from "../storage/disk.ts";
import { endMarkerOn, requireLog } from "../storage/end-marker.ts";
import { setAsideDamagedFiles } from "../storage/segment.ts";
import { DamageError, StorageError } from "../storage/storage-error.ts";
import { type NodeIdentity, recoveringAs, writeIdentity } from "./identity.ts";
import { type OpenNode, openNode, type OpenNodeOptions } from "./open-node.ts";

export interface RepairOptions<Result> extends Omit<OpenNodeOptions<Result>, "recoveringAs"> {
  readonly identity: NodeIdentity;
  /** Returns a new, unique incarnation. */
  readonly newIncarnation: () => string;
  /** Whether the other members can restore the data that this damage has cost. */
  readonly canRebuild: (damage: string) => boolean;
}

export interface RepairResult<Result> {
  readonly opened: OpenNode<Result>;
  /** The present identity, which has a new incarnation if something was damaged. */
  readonly identity: NodeIdentity;
  /** A one-line description of the damage, or null if there was none. */
  readonly damage: string | null;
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
      if (!options.canRebuild(opened.message)) return done(opened);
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
 * Replaces a damaged identity by `fresh`, as a recovering node. The log and the snapshots could
 * belong to any node, so they are set aside.
 */
export function replaceIdentity(
  disk: Disk,
  fresh: NodeIdentity,
  done: (identity: NodeIdentity) => void,
): void {
  const recovering = recoveringIdentity(fresh, fresh.incarnation);
  setAsideDamagedFiles(disk, "log and snapshots", () =>
    writeIdentity(disk, recovering, () => done(recovering)),
  );
}

function tryOpen<Result>(
  options: RepairOptions<Result> & { readonly needsLog: boolean },
  done: (opened: OpenNode<Result> | StorageError) => void,
): void {
  const { identity, disk, needsLog } = options;
  try {
    // A recovering node needs its log too: it may have completed recovery without recording that
    // yet.
    if (needsLog) requireLog(disk, identity.incarnation);
    const markEnd = endMarkerOn(disk, identity.incarnation);
    openNode({ ...options, markEnd, recoveringAs: recoveringAs(identity) }, done);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    done(error);
  }
}
