/**
 * Detects that the data directory was replaced by an older copy in which this node is the only
 * voter. Such a node acknowledges writes alone, and may know no peer that could reject it. So it
 * relies on evidence in incoming peer requests: docs/DESIGN-NOTES.md#older-copies.
 *
 * In any cluster, a rollback can go undetected in these cases:
 * - The copy is from after the last start, or from a running virtual machine. Only the leader that
 *   has received the later acknowledgements can then notice.
 * - The members with newer data are down, or have crashed before they saved the last start.
 * - The node was started from the copy more than once without reaching a peer.
 * - `identity.json` was replaced by a copy from before a recovery or a restore.
 * - The only voter has crashed, and only its newest segment was replaced.
 * - The cluster has one node, or a majority was rolled back.
 */
import { isOlderCopy } from "../../core/driver/identity.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import { isJoint, memberOf } from "../../core/raft/membership.ts";
import type { Identity, Sender } from "../../net/peer/wire/identity.ts";

/** The reason for the quarantine. */
export const ROLLBACK_REASON = "the data directory was put back to an older copy";

/** Whether the sender's request proves that this node once had newer data. */
export function provesRollback(
  sender: Sender,
  self: Pick<Identity, "id" | "epoch" | "since" | "start">,
  { configuration, changedAt }: CurrentConfiguration,
): boolean {
  // Require `knownStart`. Otherwise an unauthenticated peer could stop a single-node cluster.
  if (sender.knownStart === undefined) return false;
  const { voters } = configuration;
  const isAlone = voters.length === 1 && voters[0] === self.id && !isJoint(configuration);
  // A node that is recovering or has just joined replays old configurations.
  const isCurrent = !isRecovering(self) && memberOf(configuration, self.id)?.epoch === self.epoch;
  // A sole voter commits every addition itself, so an unknown newer member implies a rollback.
  const isAhead = sender.epoch > changedAt || isOlderCopy(self.start, sender.knownStart);
  return isAlone && isCurrent && isAhead;
}
