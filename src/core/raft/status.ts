/** The read-only status of a Raft node, for operators and higher layers. */
import type { Core } from "./core.ts";
import { lastQuorumContact } from "./leader.ts";
import { keepsUp } from "./reconfigure.ts";
import type { Role } from "./role.ts";
import type { Millis } from "../../lib/clock.ts";
import {
  asIndex,
  type ClusterTime,
  type Configuration,
  type Index,
  type NodeId,
  type Term,
} from "./types.ts";

export interface RaftStatus {
  readonly id: NodeId;
  readonly term: Term;
  readonly role: Role["kind"];
  readonly leader: NodeId | null;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly committed: Index;
  readonly applied: Index;
  readonly logBytes: number;
  /** The size of the entries after `applied`. */
  readonly unappliedBytes: number;
  readonly snapshotIndex: Index;
  readonly configuration: Configuration;
  /** The index of the configuration's entry, or of a snapshot that covers the entry. */
  readonly configurationIndex: Index;
  /** The replication status of every member, including the leader. Null unless this node leads. */
  readonly followers: readonly FollowerStatus[] | null;
  /** The target of the leadership transfer in progress. */
  readonly transferTo: NodeId | null;
  /**
   * Milliseconds since this node heard from a leader or, as leader, from a quorum. Null if there
   * was no contact since startup.
   */
  readonly lastContactMs: number | null;
  /** For how long this node has known of a committed entry that it has not applied. */
  readonly lagMs: number;
  /** See `CommitTimer.lagAllowanceMs`. */
  readonly lagAllowanceMs: number;
  /** The current cluster time on the leader. On other nodes, the cluster time of the last entry. */
  readonly clusterTime: ClusterTime;
  /**
   * Whether the node is recovering from data loss, and so neither votes nor counts toward a quorum.
   */
  readonly isRecovering: boolean;
  /**
   * Whether the data directory was replaced by an older copy. If so, the node is idle until
   * recovery starts.
   */
  readonly isRolledBack: boolean;
  /**
   * The log index at which this node finished recovering from data loss. Null if it has not
   * recovered since it started.
   */
  readonly recoveredIndex: Index | null;
  /** Whether a quorum commits without this node's disk, and much faster than it. */
  readonly diskLags: boolean;
  /** Whether the disk has stopped while those of a quorum work, so that the node does not lead. */
  readonly diskHangs: boolean;
  /** The age of the oldest pending write to the log, or 0 if there is none. */
  readonly writingMs: number;
  /** How often this node, as leader, sent heartbeats over one interval late. */
  readonly missedHeartbeats: number;
}

/** The state of one member, as the leader knows it. */
export interface FollowerStatus {
  readonly id: NodeId;
  /** The last index at which the member's durable log matches the leader's. */
  readonly matchIndex: Index;
  /** Milliseconds since the member last responded to the leader, or 0 for the leader itself. */
  readonly lastContactMs: number;
  /** Whether the member responds, and gets committed entries in time. */
  readonly keepsUp: boolean;
  readonly isRecovering: boolean;
}

/**
 * Returns the node's status at `now`, which may be later than its last input. `contactAt` is when
 * the node last heard from a leader or a quorum, or null if it never has.
 */
export function statusOf(core: Core, now: Millis, contactAt: number | null): RaftStatus {
  const { log, role, snapshot } = core;
  const contact = role.kind === "leader" ? lastQuorumContact(core, role, now) : contactAt;
  return {
    id: core.id,
    term: core.term,
    role: role.kind,
    leader: core.leader,
    firstIndex: asIndex(log.base.index + 1),
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    committed: log.committed,
    applied: log.applied,
    logBytes: log.bytes,
    unappliedBytes: log.unappliedBytes,
    snapshotIndex: snapshot?.index ?? asIndex(0),
    configuration: core.configuration,
    configurationIndex: core.configurations.index,
    followers: followersOf(core, now),
    transferTo: role.kind === "leader" ? (role.transfer?.target ?? null) : null,
    lastContactMs: contact === null ? null : now - contact,
    lagMs: core.lag.ms(now, log.applied),
    lagAllowanceMs: core.commitTimer.lagAllowanceMs,
    clusterTime: core.clusterTime(),
    isRecovering: core.recovering !== null,
    isRolledBack: core.isRolledBack,
    recoveredIndex: core.recoveredIndex,
    diskLags: core.diskLagsAt(now) && core.writingMs(now) >= core.options.heartbeatMs,
    diskHangs: core.diskHangsAt(now),
    writingMs: core.writingMs(now),
    missedHeartbeats: core.missedHeartbeats,
  };
}

function followersOf(core: Core, now: Millis): readonly FollowerStatus[] | null {
  const { role, id, log } = core;
  if (role.kind !== "leader") return null;
  const own = { id, matchIndex: log.durable, lastContactMs: 0, keepsUp: true, isRecovering: false };
  const others = [...role.progress].map(([peer, progress]) => ({
    id: peer,
    matchIndex: progress.matchIndex,
    lastContactMs: now - progress.heardAt,
    keepsUp: keepsUp(core, role, peer),
    isRecovering: progress.recoveringAs !== null,
  }));
  return [own, ...others];
}

/** Whether the node is recovering, or has found a rollback and is about to recover. */
export function hasLostData({ isRecovering, isRolledBack }: RaftStatus): boolean {
  return isRecovering || isRolledBack;
}

/** Whether the node, if it is a voter, can vote and count toward a quorum now. */
export function canVote(status: RaftStatus, isQuarantined: boolean): boolean {
  return !hasLostData(status) && !status.diskHangs && !isQuarantined;
}
