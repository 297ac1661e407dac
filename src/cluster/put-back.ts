/**
 * Notices an older copy of a data directory in which this node is the only voter. Such a node needs
 * no other to acknowledge writes, and may know none that could refuse it. So it relies on the
 * members that call it: docs/DESIGN-NOTES.md#older-copies.
 */
import { isOlderCopy } from "../node/identity.ts";
import type { CurrentConfiguration } from "../node/node.ts";
import { isJoint, memberOf } from "../raft/membership.ts";
import type { Identity, Sender } from "../transport/identity.ts";

/** The reason for the quarantine. */
export const PUT_BACK = "the data directory was put back to an older copy";

/** Whether the sender proves that this node has had later data than it has now. */
export function showsPutBack(
  sender: Sender,
  self: Pick<Identity, "id" | "epoch" | "since" | "start">,
  { configuration, changedAt }: CurrentConfiguration,
): boolean {
  // Without this proof, any stranger could stop a cluster of one.
  if (sender.knownStart === undefined) return false;
  const { voters } = configuration;
  const isAlone = voters.length === 1 && voters[0] === self.id && !isJoint(configuration);
  // A node that recovers or has just joined goes through old configurations.
  const isCurrent = self.since !== null && memberOf(configuration, self.id)?.epoch === self.epoch;
  // No member can have been added without the only voter.
  const isAhead = sender.epoch > changedAt || isOlderCopy(self.start, sender.knownStart);
  return isAlone && isCurrent && isAhead;
}
