/** A leader's answers to other nodes, which forward the requests of their clients to it. */
import { checkForwarded } from "../kv/commands/command.ts";
import type { RaftNode, ReadProof } from "../node/node.ts";
import { isMemberAfterChange } from "../raft/membership.ts";
import type { ProposalRefusal } from "../raft/message.ts";
import { asIndex, type NodeId } from "../raft/types.ts";
import type {
  CallRefused,
  ForwardReply,
  ReadIndexReply,
  MemberQuestion,
  MemberReply,
} from "../transport/call-schemas.ts";

export type AskedNode = Pick<
  RaftNode<unknown>,
  "submit" | "awaitCommit" | "readIndex" | "status" | "currentMembers" | "change" | "transfer"
>;

/** Proposals from the clients of another node. */
export interface ForwardedProposals {
  readonly from: NodeId;
  readonly proposals: readonly Uint8Array[];
}

/**
 * Appends the proposals to the log, all or none, and resolves to their positions without waiting
 * for the commit: the other node applies them itself. Never forwards them further. Refuses a node
 * that is being removed, as it may never learn the outcome. Rejects with MalformedError if this
 * version cannot apply one of the commands: once committed, it would stop every node.
 */
export async function acceptForward(
  node: AskedNode,
  { from, proposals }: ForwardedProposals,
): Promise<ForwardReply> {
  for (const proposal of proposals) checkForwarded(proposal);
  const { configuration } = node.currentMembers();
  if (!isMemberAfterChange(configuration, from)) return refused(node, "not_leader");
  return new Promise((resolve) => {
    node.submit(proposals, (first) => {
      if (typeof first === "string") return resolve(refused(node, first));
      const { index, term } = first;
      node.awaitCommit(from, asIndex(index + proposals.length - 1));
      const positions = proposals.map((_, at) => ({ index: asIndex(index + at), term }));
      resolve({ type: "taken", term, positions });
    });
  });
}

/**
 * Resolves when this node has confirmed that it leads, or leads no longer. `wanted` is the weakest
 * proof that the reader accepts.
 */
export function acceptRead(node: AskedNode, wanted: ReadProof): Promise<ReadIndexReply> {
  return new Promise((resolve) => {
    node.readIndex((index, proof) => {
      if (index === null) return resolve(refused(node, "not_leader"));
      const { term } = node.status();
      resolve({ type: "confirmed", term, index, byLease: proof === "lease" });
    }, wanted);
  });
}

/** A request about members from a client of another node. */
export interface AskedMembers {
  readonly from: NodeId;
  readonly question: MemberQuestion;
}

/**
 * Resolves when this node has begun the change or refused it. The asking node learns of the commit
 * even if this change removes it.
 */
export function acceptMembers(
  node: Pick<AskedNode, "change" | "transfer" | "awaitCommit">,
  { from, question }: AskedMembers,
): Promise<MemberReply> {
  return new Promise((resolve) => {
    if (question.type === "change") {
      node.change(question.changes, (result) => {
        if (!("refused" in result)) node.awaitCommit(from, result.index);
        resolve({ type: "changed", result });
      });
    } else {
      node.transfer(question.target, (result) => resolve({ type: "transferred", result }));
    }
  });
}

function refused(node: AskedNode, reason: ProposalRefusal): CallRefused {
  const { leader, term } = node.status();
  return { type: "refused", reason, leader, term };
}
