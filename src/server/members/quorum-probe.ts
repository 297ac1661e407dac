/** Checks whether a node without a leader can reach enough voters to elect one. */
import { isVoter } from "../../core/raft/membership.ts";
import { isQuorum } from "../../core/raft/quorum.ts";
import { canVote } from "../../core/raft/status.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { NodeComponents } from "../components.ts";
import { sendHello } from "../peer-transport.ts";

type Prober = Pick<NodeComponents, "opened" | "transport" | "service">;

/** Resolves to whether this node has a leader, or reaches enough voters to elect one. */
export async function canReachQuorum(parts: Prober, timeoutMs: number): Promise<boolean> {
  const missing = await missingForQuorum(parts, timeoutMs);
  return missing.length === 0 || parts.opened.node.status().leader !== null;
}

/** Resolves to the voters that are unavailable, or to none if the others are a quorum. */
export async function missingForQuorum(parts: Prober, timeoutMs: number): Promise<NodeId[]> {
  const { node } = parts.opened;
  const { id: self, configuration } = node.status();
  const peers = configuration.members.map(({ id }) => id).filter((id) => id !== self);
  const votes = await Promise.all(peers.map((peer) => peerCanVote(parts, peer, timeoutMs)));
  const voting = new Set(peers.filter((_, at) => votes[at]));
  if (canVote(node.status(), parts.service.consistencyCheck.isCorrupt)) voting.add(self);
  if (isQuorum(configuration, (id) => voting.has(id))) return [];
  return [...peers, self].filter((id) => isVoter(configuration, id) && !voting.has(id));
}

/** Whether the peer is up and can vote. The hello call also detects a rollback of this node. */
async function peerCanVote(
  { transport, service }: Prober,
  peer: NodeId,
  timeoutMs: number,
): Promise<boolean> {
  const reply = await sendHello(transport, peer);
  if (reply === null || reply.fresh) return false;
  const report = await service.reports.fetch(peer, timeoutMs);
  // The peer has just responded, so one failed call does not count against it.
  return report === null || report.counts;
}
