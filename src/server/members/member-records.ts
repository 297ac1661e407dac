/** Keeps what a node knows about the members in the files outside its log. */
import { PeerRegistry } from "../../core/driver/identity.ts";
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import { isJoint } from "../../core/raft/membership.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { DamageError } from "../../core/storage/storage-error.ts";
import { hasStayedLearner } from "../bootstrap/diagnosis/decision.ts";
import type { NodeComponents } from "../components.ts";
import type { Log } from "../process/log.ts";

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

/** Saves what the decision about a damaged directory needs if the log is lost. */
export function recordMembership(
  { disk, self, peerRegistry }: Pick<NodeComponents, "disk" | "self" | "peerRegistry">,
  { configuration, index, isCommitted }: CurrentConfiguration,
): void {
  // A recovering node may have lost its log, and know only the initial configuration.
  const isCertain = self.joined && !isRecovering(self) && index > 0;
  if (!isCertain || !isCommitted || isJoint(configuration)) return;
  if (configuration.voters.includes(self.id) && hasStayedLearner(self)) {
    // Earlier releases refuse a new field, so the node is saved as one that joined to be a voter.
    const { id, bootstrap } = self;
    const members = bootstrap.members.map((it) => (it.id === id ? { ...it, isJoining: true } : it));
    self.change(disk, { bootstrap: { ...bootstrap, members } });
  }
  const voters = configuration.voters.length;
  if (voters !== self.voters) self.change(disk, { voters });
  peerRegistry.forgetRemoved(configuration, index);
}
