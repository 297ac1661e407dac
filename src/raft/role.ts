/** The role of a node in its term, and the state that belongs to that role. */
import type { Progress } from "./progress.ts";
import type { Millis } from "../lib/clock.ts";
import type { ClusterTime, NodeId } from "./types.ts";

export type Role = Follower | Precandidate | Candidate | Leader;

export interface Follower {
  readonly kind: "follower";
  /** Null: no leader of this term is known. */
  readonly leader: NodeId | null;
}

export interface Precandidate {
  readonly kind: "precandidate";
  readonly round: number;
  readonly votes: Map<NodeId, boolean>;
}

export interface Candidate {
  readonly kind: "candidate";
  readonly votes: Map<NodeId, boolean>;
}

export interface Leader {
  readonly kind: "leader";
  readonly progress: Map<NodeId, Progress>;
  /** Cluster time continues from `timeAtStart` at the pace of this node's clock. */
  startedAt: Millis;
  readonly timeAtStart: ClusterTime;
  heartbeatAt: Millis;
  /** When to ask all followers, as the quick ones have not confirmed the reads. Null: no need. */
  hedgeAt: Millis | null;
  /** Not null: a transfer of leadership is under way. */
  transfer: Transfer | null;
  /** Until then no other leader can have been elected, so reads need no confirmation. */
  leaseUntil: Millis;
  /** False for the rest of the term once this leader has asked another node to campaign. */
  mayLease: boolean;
  /**
   * When the leader leaves a joint configuration at the latest. Null: it does not wait for anyone.
   */
  leaveJointBy: Millis | null;
  /** When this node's disk was last as fast as the disks of a quorum. */
  diskKeptUpAt: Millis;
  /** The size of the commands that this leader has appended in its term. */
  proposedBytes: number;
}

/**
 * A transfer of leadership. The leader takes no proposals meanwhile, so the target can catch up.
 */
export interface Transfer {
  readonly target: NodeId;
  /** When the leader gives up: the target may be down. */
  readonly until: Millis;
  /** When to ask the target to campaign, for the first time or again. */
  askAt: Millis;
}
