/** Which nodes this one listens to: members, and nodes that may have become members lately. */
import type { PeerRegistry } from "../node/identity.ts";
import type { RaftNode } from "../node/node.ts";
import { memberOf } from "../raft/membership.ts";
import { wasRemoved } from "../raft/reconfigure.ts";
import { asIndex } from "../raft/types.ts";
import type { Admission, Sender } from "../transport/identity.ts";

export interface AdmissionDeps {
  readonly node: Pick<RaftNode<unknown>, "currentMembers" | "committedMembers">;
  readonly book: Pick<PeerRegistry, "admit">;
  /** Whether the incarnation proves who the sender is. */
  isProven(sender: Sender): boolean;
  /** Notes the address of the sender. */
  meet(sender: Sender): void;
  /** The request was accepted. */
  note(sender: Sender): void;
  /** Whether another process of the same name has spoken lately. */
  isInUse(sender: Sender): boolean;
  /** Whether this node's own state is known to be wrong, or the sender shows that it is. */
  isOwnStateWrong(sender: Sender): boolean;
  /** Whether the sender is known to be unable to read the cluster's format. Left out: never. */
  isOutdated?(sender: Sender): boolean;
}

export function admission(deps: AdmissionDeps): Admission {
  return {
    admit(sender) {
      const isWrong = deps.isOwnStateWrong(sender);
      const answer = judge(deps, sender);
      // A healthy member would believe that it was removed, and stop serving.
      if (isWrong && answer === "removed") return "later";
      if (answer !== "yes") return answer;
      // Nothing from an unproven sender may be recorded, not even its address.
      if (!deps.isProven(sender)) return "later";
      const known = deps.book.admit(sender.from, sender);
      const hasLost = known === "older" || (known === "yes" && sender.since === null);
      if (hasLost && deps.isInUse(sender)) return "in use";
      if (known === "no" || known === "older") return known;
      deps.meet(sender);
      if (deps.isOutdated?.(sender)) return "outdated";
      if (known === "yes") deps.note(sender);
      return known;
    },
  };
}

/**
 * A member that was added lately may lead already, before this node knows it as a member. It learns
 * that only if it listens (section 6 of the Raft paper). So it refuses only nodes that certainly
 * were removed, or never were members.
 */
function judge({ node }: AdmissionDeps, { from, incarnation, since, epoch }: Sender) {
  const committed = node.committedMembers();
  // A leader that removes itself leads until it knows that its removal is committed.
  const member =
    memberOf(node.currentMembers().configuration, from) ?? memberOf(committed.configuration, from);
  if (wasRemoved(committed, { id: from, epoch: asIndex(epoch) })) return "removed";
  if (member === undefined) return epoch > committed.index ? "yes" : "stranger";
  // The incarnation that was added, unless the node has lost data since then.
  const isFirst = since === member.epoch && member.incarnation !== "";
  return isFirst && incarnation !== member.incarnation ? "no" : "yes";
}
