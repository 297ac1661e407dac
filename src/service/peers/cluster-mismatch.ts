/** The message that a node logs when a node of another cluster treats it as a member. */
import type { RaftStatus } from "../../core/raft/status.ts";
import type { ClusterMismatch } from "../../net/peer/wire/identity.ts";

/**
 * Either cluster may hold the only copy of acknowledged writes, and neither can detect which. So
 * the advice is addressed to the cluster without a quorum, and never suggests deleting data.
 */
export function clusterMismatchMessage(
  { own, foreign }: ClusterMismatch,
  { id, leader, configuration }: Pick<RaftStatus, "id" | "leader" | "configuration">,
): string {
  const what =
    `nodes of another cluster (${foreign}) treat this node as their member ${id}, but its data ` +
    `belongs to cluster ${own}: one side was restored, recovered or created again without the ` +
    "other, from a different backup, or by a different release";
  // A single-node cluster has a leader even if it was created by mistake.
  if (leader !== null && configuration.voters.length > 1) {
    return `${what}. This node is part of a quorum: keep its data, and see the log of the caller`;
  }
  return (
    `${what}. Check which side has the data that you need. If this one has it, start the other ` +
    "members with their original data directories. Only if the other one has it, and has a " +
    "leader: stop this node, move its data directory aside, and start it with --join <the URL of " +
    "one of them>"
  );
}
