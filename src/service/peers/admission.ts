/** Decides which peers this node accepts requests from: members, and possible new members. */
import type { PeerRegistry } from "../../core/driver/identity.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { memberOf } from "../../core/raft/membership.ts";
import { wasRemoved } from "../../core/raft/reconfigure.ts";
import { asIndex } from "../../core/raft/types.ts";
import type { Admission, Sender } from "../../net/peer/wire/identity.ts";

export interface AdmissionDeps {
  readonly node: Pick<RaftNode<unknown>, "currentMembers" | "committedMembers">;
  readonly peerRegistry: Pick<PeerRegistry, "admit">;
  /** Whether the sender's incarnation proves its identity. */
  isProven(sender: Sender): boolean;
  /** Records the sender's address. */
  recordAddress(sender: Sender): void;
  /** Records that a request from the sender was accepted. */
  recordRequest(sender: Sender): void;
  /** Whether another process with the same name has sent a request recently. */
  isInUse(sender: Sender): boolean;
  /** Whether this node's own state is known to be corrupt, or the sender proves that it is. */
  isOwnStateCorrupt(sender: Sender): boolean;
  /** Whether the sender can read the cluster's format. If omitted, all senders can. */
  canReadData?(sender: Sender): boolean;
}

export function createPeerAdmission(deps: AdmissionDeps): Admission {
  return {
    admit(sender) {
      const isCorrupt = deps.isOwnStateCorrupt(sender);
      const verdict = checkMembership(deps, sender);
      // A corrupt node must not reply "removed", which would make a healthy member stop serving.
      if (isCorrupt && verdict === "removed") return "later";
      if (verdict !== "yes") return verdict;
      // Record nothing from an unverified sender, not even its address.
      if (!deps.isProven(sender)) return "later";
      const known = deps.peerRegistry.admit(sender.from, sender);
      const hasLostData = known === "older" || (known === "yes" && isRecovering(sender));
      if (hasLostData && deps.isInUse(sender)) return "in use";
      if (known === "no" || known === "older") return known;
      deps.recordAddress(sender);
      if (deps.canReadData?.(sender) === false) return "old format";
      if (known === "yes") deps.recordRequest(sender);
      return known;
    },
  };
}

/**
 * A new member may become leader before this node has the entry that added it. This node can only
 * get that entry by accepting its requests (section 6 of the Raft paper). So it rejects only nodes
 * that were certainly removed, or never were members.
 */
function checkMembership({ node }: AdmissionDeps, { from, incarnation, since, epoch }: Sender) {
  const committed = node.committedMembers();
  // A leader that removes itself keeps leading until the removal is committed.
  const member =
    memberOf(node.currentMembers().configuration, from) ?? memberOf(committed.configuration, from);
  if (wasRemoved(committed, { id: from, epoch: asIndex(epoch) })) return "removed";
  if (member === undefined) return epoch > committed.index ? "yes" : "non-member";
  // The incarnation must match the one in the configuration, unless the node has since lost data.
  const isFirst = since === member.epoch && member.incarnation !== "";
  return isFirst && incarnation !== member.incarnation ? "no" : "yes";
}
