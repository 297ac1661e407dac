/** Logs damaged or lost data, and starts and ends the node's recovery. */
import { must } from "../lib/assert.ts";
import type { KvResult } from "../core/kv/store.ts";
import { PeerRegistry } from "../core/driver/identity.ts";
import type { OpenNode } from "../core/driver/open-node.ts";
import type { RaftStatus } from "../core/raft/status.ts";
import type { Disk } from "../core/storage/disk.ts";
import { DamageError, StorageError } from "../core/storage/storage-error.ts";
import type { RefusalCode } from "../net/peer/identity.ts";
import { failStop } from "./process/lifetime.ts";
import type { Log } from "./process/log.ts";
import { type LocalIdentity, newIncarnation } from "./bootstrap/local-identity.ts";

interface RecoveryParts {
  readonly disk: Disk;
  readonly self: LocalIdentity;
  readonly opened: OpenNode<KvResult>;
}

type OpenedData = Omit<RecoveryParts, "disk"> & { readonly damage: string | null };

/** Logs what was found in the data directory. Throws StorageError if the node must not run. */
export function reportOpenedData({ damage, self, opened }: OpenedData, log: Log): void {
  const problem = unrecoverableError({ self, opened });
  if (problem !== null) throw problem;
  if (damage !== null)
    log.error(`${damage}; set aside as *.damaged: the data will be recovered from the other nodes`);
  if (self.since === null) log.warn(RECOVERING_MESSAGE);
  for (const note of opened.notes) log.warn(note);
}

export const RECOVERING_MESSAGE =
  "this node is recovering: until it has caught up from the other nodes, it does not vote or " +
  "count toward a quorum";

/**
 * Whether a peer's refusal reveals new data loss: the peer has seen newer data from this member.
 */
export function revealsDataLoss(
  code: RefusalCode,
  { since }: Pick<LocalIdentity, "since">,
): boolean {
  return code === "OLDER_COPY" || (code === "NAME_IN_USE" && since !== null);
}

/**
 * Starts recovery under a new incarnation after a rollback. The recovering state is persisted
 * before the node continues or exits. Otherwise the next start would assume that no data was lost.
 */
export function beginRecovery({ disk, self, opened }: RecoveryParts, log: Log): void {
  const incarnation = newIncarnation();
  self.change(disk, { incarnation, since: null }, () => {
    const problem = unrecoverableError({ self, opened });
    if (problem !== null) return failStop(log, problem);
    log.error(
      "the data directory was replaced by an older copy: this node has lost its later votes " +
        "and log entries, and will recover from the other nodes",
    );
    log.warn(RECOVERING_MESSAGE);
    opened.node.enqueue({ type: "recover", incarnation });
  });
}

/** Returns an error if this node has lost data that its peers cannot restore, or else null. */
export function unrecoverableError({
  self,
  opened,
}: Omit<RecoveryParts, "disk">): StorageError | null {
  const { voters } = opened.node.status().configuration;
  // Both voter counts must be 2. If they differ, one is stale, and the cluster may have grown.
  const isOneOfTwo = voters.length === 2 && voters.includes(self.id) && self.voters === 2;
  if (!self.joined || self.since !== null || !isOneOfTwo) return null;
  return new StorageError(
    "the data directory was replaced by an older copy, so this node has lost its later votes " +
      "and log entries, and with 2 voters it cannot recover them. Restore the newest copy, or " +
      "make the other node a cluster of one with quorate recover, and join this node to it with " +
      "an empty --data-dir",
  );
}

/** Marks the identity as recovered, once all received data is durable. */
export function endRecovery(
  { disk, self, opened }: RecoveryParts,
  now: RaftStatus,
  log: Log,
): void {
  const since = must(now.recoveredIndex, "recovery ended without a recovery entry");
  opened.wal.write(null, () => {
    // The node may have detected another data loss while it waited.
    const { isRecovering, isRolledBack } = opened.node.status();
    if (isRecovering || isRolledBack) return;
    self.change(disk, { since }, () => {
      log.info(
        `recovery is complete, up to entry ${since}: this node votes and counts toward a ` +
          "quorum again",
      );
    });
  });
}

/**
 * Opens the peer registry. A damaged one is replaced, because the other nodes keep the same data.
 */
export async function openPeerRegistry(disk: Disk, log: Log): Promise<PeerRegistry> {
  try {
    return new PeerRegistry(disk);
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    log.error(`${error.message}; set aside: it will be rebuilt`);
    await new Promise<void>((resolve) => PeerRegistry.setAside(disk, resolve));
    return new PeerRegistry(disk);
  }
}
