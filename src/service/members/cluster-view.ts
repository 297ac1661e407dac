/** One node's view of the cluster's members and their replication progress. */
import type { CurrentConfiguration } from "../../core/driver/node-deps.ts";
import type { FollowerStatus, RaftStatus } from "../../core/raft/status.ts";
import { isJoint } from "../../core/raft/membership.ts";
import type { Configuration, Member, NodeId } from "../../core/raft/types.ts";

export interface MemberView {
  readonly name: NodeId;
  /** `leaving`: a voter that is removed when the current change completes. */
  readonly role: "voter" | "learner" | "leaving";
  /** The member votes in the old half of a joint configuration. */
  readonly outgoing: boolean;
  /** A learner that becomes a voter when it has caught up. */
  readonly joining: boolean;
  /** The URL that this node uses, which may be newer than the one in the configuration. */
  readonly peerUrl: string;
  /** Null if unknown to this node. */
  readonly clientUrl: string | null;
  /** The id of its data directory. Empty for an initial member, or one that has not joined yet. */
  readonly incarnation: string;
  /** The index of the entry that added the member; 0 for an initial member. */
  readonly since: number;
  /** The member's replication progress. Null unless this node is the leader. */
  readonly progress: MemberProgress | null;
}

export interface MemberProgress {
  /** The member's log equals the leader's up to this index. */
  readonly matched: number;
  /** The number of the leader's entries that the member lacks. */
  readonly lag: number;
  /** Milliseconds since the leader last received a message from the member. */
  readonly lastContactMs: number;
  /** A learner can become a voter only if it keeps up with the log. */
  readonly keepsUp: boolean;
  /** The member has lost data, and has no vote until it has recovered. */
  readonly inDoubt: boolean;
}

export interface ClusterView {
  readonly leader: NodeId | null;
  readonly term: number;
  /** The index of the latest configuration entry. */
  readonly configurationIndex: number;
  /** The commit index. */
  readonly committed: number;
  /** A membership change is in progress. */
  readonly changing: boolean;
  /** Sorted by name. */
  readonly members: readonly MemberView[];
}

export interface ClusterViewInputs extends Addresses {
  readonly current: CurrentConfiguration;
  readonly status: RaftStatus;
}

export interface Addresses {
  /** Returns a member's client URL, or null if it is unknown. */
  readonly clientUrlOf: (id: NodeId) => string | null;
  /** Returns a member's peer URL, or null if the URL in the configuration applies. */
  readonly peerUrlOf: (id: NodeId) => string | null;
}

export function clusterView(sources: ClusterViewInputs): ClusterView {
  const { current, status, clientUrlOf, peerUrlOf } = sources;
  const { configuration, changedAt, isCommitted } = current;
  const { leader, term, committed, followers, lastIndex } = status;
  const progress = new Map(followers?.map((one) => [one.id, progressOf(one, lastIndex)]));
  return {
    leader,
    term,
    configurationIndex: changedAt,
    committed,
    changing: isJoint(configuration) || (!isCommitted && changedAt > committed),
    members: configuration.members.map((member) => ({
      name: member.id,
      role: roleOf(configuration, member),
      outgoing: configuration.outgoing.includes(member.id),
      joining: member.isJoining,
      peerUrl: peerUrlOf(member.id) ?? member.peerUrl,
      clientUrl: clientUrlOf(member.id),
      incarnation: member.incarnation,
      since: member.epoch,
      progress: progress.get(member.id) ?? null,
    })),
  };
}

export function roleOf({ voters, learners }: Configuration, { id }: Member): MemberView["role"] {
  if (voters.includes(id)) return "voter";
  return learners.includes(id) ? "learner" : "leaving";
}

function progressOf(follower: FollowerStatus, lastIndex: number): MemberProgress {
  const { matchIndex, lastContactMs, keepsUp, isRecovering } = follower;
  return {
    matched: matchIndex,
    lag: lastIndex - matchIndex,
    lastContactMs,
    keepsUp,
    inDoubt: isRecovering,
  };
}
