/** The leader's handlers for client requests that other nodes forward to it. */
import { validateForwardedCommand } from "../../core/kv/commands/command.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import type { ReadIndexRequest } from "../../core/driver/forwarded-reads.ts";
import type { ReadDone } from "../../core/driver/read-batches.ts";
import { isMemberAfterChange } from "../../core/raft/membership.ts";
import type { ProposalRefusal } from "../../core/raft/message.ts";
import { asIndex, type NodeId, type Position } from "../../core/raft/types.ts";
import type {
  CallRefused,
  ForwardReply,
  ReadIndexReply,
  MembershipRequest,
  MemberReply,
} from "../../net/peer/wire/call-schemas.ts";
import { isRenewal } from "./renewal-commands.ts";

export type LeaderNode = Pick<
  RaftNode<unknown>,
  | "submit"
  | "awaitCommit"
  | "readIndex"
  | "forwardedReads"
  | "status"
  | "currentMembers"
  | "change"
  | "transfer"
>;

/** Proposals from the clients of another node. */
export interface ForwardedProposals {
  readonly from: NodeId;
  readonly proposals: readonly Uint8Array[];
}

/**
 * Appends the proposals to the log atomically, and resolves to their positions. It does not wait
 * for the commit, because the sender applies the entries itself, and it never forwards them again.
 * Rejects a sender that is being removed, which might never learn the outcome. Throws
 * MalformedError if this version cannot apply a command: once committed, that command would stop
 * every node.
 */
export async function acceptForward(
  node: LeaderNode,
  { from, proposals }: ForwardedProposals,
): Promise<ForwardReply> {
  const isUrgent = proposals.map(validateForwardedCommand).every(isRenewal);
  const { configuration } = node.currentMembers();
  if (!isMemberAfterChange(configuration, from)) return refused(node, "not_leader");
  return new Promise((resolve) => {
    const respond = (first: Position | ProposalRefusal): void => {
      if (typeof first === "string") return resolve(refused(node, first));
      const { index, term } = first;
      node.awaitCommit(from, asIndex(index + proposals.length - 1));
      const positions = proposals.map((_, at) => ({ index: asIndex(index + at), term }));
      resolve({ type: "taken", term, positions });
    };
    node.submit(proposals, respond, isUrgent);
  });
}

/** Resolves when this node has confirmed its leadership, or has lost it. */
export function acceptRead(
  node: LeaderNode,
  from: NodeId,
  request: ReadIndexRequest,
): Promise<ReadIndexReply> {
  return new Promise((resolve) => {
    const respond: ReadDone = (index, proof) => {
      if (index === null) return resolve(refused(node, "not_leader"));
      node.forwardedReads.onGranted(from, index);
      const { term } = node.forwardedReads;
      resolve({ type: "confirmed", term, index, byLease: proof === "lease" });
    };
    const confirmed = node.forwardedReads.confirm(from, request);
    if (confirmed === null) node.readIndex(respond, request.mayLease ? "lease" : "quorum");
    else respond(confirmed, "quorum");
  });
}

/** A membership request forwarded by another node. */
export interface ForwardedMembershipRequest {
  readonly from: NodeId;
  readonly request: MembershipRequest;
}

/**
 * Resolves when this node has started or rejected the change. The sender is notified of the commit
 * even if the change removes it.
 */
export function acceptMembershipRequest(
  node: Pick<LeaderNode, "change" | "transfer" | "awaitCommit">,
  { from, request }: ForwardedMembershipRequest,
): Promise<MemberReply> {
  return new Promise((resolve) => {
    if (request.type === "change") {
      node.change(request.changes, (result) => {
        if (!("refused" in result)) node.awaitCommit(from, result.index);
        resolve({ type: "changed", result });
      });
    } else {
      node.transfer(request.target, (result) => resolve({ type: "transferred", result }));
    }
  });
}

function refused(node: LeaderNode, reason: ProposalRefusal): CallRefused {
  const { leader, term } = node.status();
  return { type: "refused", reason, leader, term };
}
