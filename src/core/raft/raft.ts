/**
 * One Raft node as a synchronous state machine. `step`, `propose` and `read` take inputs, and
 * `drain` returns what the driver must do. It has no disk, network, clock or randomness of its own,
 * so the same inputs always give the same result.
 */
import { unreachable } from "../../lib/assert.ts";
import {
  advanceEarlyElection,
  countOwnVote,
  onPreVoteResponse,
  onVoteResponse,
} from "./candidate.ts";
import type { MemberChange } from "./change.ts";
import { awaitCommit } from "./commit-notification.ts";
import { Core } from "./core.ts";
import {
  finishRecovery,
  mayVote,
  onAppend,
  onCommit,
  onContact,
  onDisconnected,
  onFollowerTick,
  onHeartbeat,
  onPreVote,
  onSnapshot,
  onTimeoutNow,
  onVote,
  onVoterUnreachable,
} from "./follower.ts";
import { onReadIndex } from "./follower-reads.ts";
import {
  snapshotRetentionIndex,
  advanceLeader,
  onAppended,
  onHeartbeatResponse,
  onLeaderTick,
  onAppendRejected,
  onReachable,
  onRecoveryRequest,
  onSnapshotSent,
  onUnreachable,
  lastQuorumContact,
} from "./leader.ts";
import { propose } from "./proposals.ts";
import type { Input, Message, Ready, ProposalRefusal, SnapshotSaved } from "./message.ts";
import type { RaftOptions, SavedState } from "./options.ts";
import { changeMembers, type ChangeRefusal, type ChangeAccepted } from "./reconfigure.ts";
import type { Handover, Role } from "./role.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import { onArriving } from "./takeover.ts";
import { startTransfer, stepDown, type TransferRefusal } from "./transfer.ts";
import type { Millis } from "../../lib/clock.ts";
import { asIndex, type Index, type NodeId, type Position, type SnapshotMeta } from "./types.ts";

export class Raft {
  /** The node's state. Only Raft and its driver change it: other code gets a `RaftView`. */
  readonly core: Core;
  /**
   * When this node last heard from a leader or, as leader, from a quorum. Only for `RaftStatus`.
   */
  private contactAt: number | null = null;

  constructor(options: RaftOptions, saved: SavedState, now: Millis) {
    this.core = new Core(options, saved, now);
  }

  /** Starts recovery after data loss, like the `recover` input. */
  startRecovering(incarnation: string): void {
    this.core.startRecovering(incarnation);
  }

  step(input: Input, now: Millis): void {
    const { core } = this;
    const { role } = core;
    core.now = now;
    this.dispatch(input);
    if (core.recovering !== null) finishRecovery(core);
    if (core.leaderLoss !== null) advanceEarlyElection(core, core.leaderLoss);
    this.noteContact(role);
  }

  /** Keeps the time of the last contact, which a new term or role resets. */
  private noteContact(before: Role): void {
    const { heardLeaderAt, now, role } = this.core;
    if (heardLeaderAt !== null) this.contactAt = heardLeaderAt;
    else if (before.kind === "leader" && role.kind !== "leader") {
      this.contactAt = lastQuorumContact(this.core, before, now);
    }
  }

  private dispatch(input: Input): void {
    const { core } = this;
    if (core.isRolledBack && (input.type === "tick" || input.type === "message")) return;
    switch (input.type) {
      case "tick":
        return this.onTick();
      case "message":
        onContact(core, input.message.from);
        return this.onMessage(input.message);
      case "persisted":
        core.persisted(input.write);
        return countOwnVote(core);
      case "unreachable":
        if (core.role.kind === "leader") onUnreachable(core.role, input.peer);
        else onVoterUnreachable(core, input.peer);
        return;
      case "disconnected":
        return onDisconnected(core, input.peer);
      case "reachable":
        if (core.role.kind === "leader") onReachable(core, core.role, input.peer);
        return;
      case "arriving":
        onContact(core, input.peer);
        return onArriving(core, input.peer);
      case "readIndex":
        return onReadIndex(core, input.term, input.index);
      case "snapshotSent":
        if (core.role.kind === "leader") onSnapshotSent(core, core.role, input);
        return;
      case "snapshotSaved":
        return onSnapshotSaved(core, input);
      case "rolledBack":
        return core.markRolledBack();
      case "recover":
        return core.startRecovering(input.incarnation);
      default:
        return unreachable(input);
    }
  }

  /**
   * Appends all commands or none, and returns the position of the first one. They are committed
   * when `drain` returns an entry with that index and term. After a refusal none of them is ever
   * applied. proposals.ts explains `isUrgent`.
   */
  propose(data: readonly Uint8Array[], now: Millis, isUrgent = false): Position | ProposalRefusal {
    this.core.now = now;
    return propose(this.core, data, isUrgent);
  }

  /**
   * Changes the members, all together or not at all. The change has ended when the configuration is
   * committed and not joint.
   */
  change(changes: readonly MemberChange[], now: Millis): ChangeAccepted | ChangeRefusal {
    this.core.now = now;
    return changeMembers(this.core, changes);
  }

  /** Starts a leadership transfer. See `startTransfer`. */
  transfer(
    target: NodeId | null,
    now: Millis,
    handover?: Handover,
  ): { readonly target: NodeId } | TransferRefusal {
    this.core.now = now;
    return startTransfer(this.core, target, handover);
  }

  /** Stops leading. The voter with the longest log is asked to campaign at once. */
  stepDown(): void {
    const { core } = this;
    if (core.role.kind === "leader") stepDown(core, core.role);
    else core.becomeFollower(core.term);
  }

  /** Sends the commit of the entry at `index` to the peer without delay. */
  awaitCommit(peer: NodeId, index: Index): void {
    const { role } = this.core;
    if (role.kind === "leader") awaitCommit(role, peer, index);
  }

  /**
   * Requests a linearizable read. Returns false if this node is not the leader. Otherwise `drain`
   * returns the token once, in `reads` or `readsLost`.
   *
   * If `lease` is set, a leader lease that is valid at `lease.now` may confirm the read. That time
   * must not precede the request. Leases are safe only while clock drift stays within the
   * configured bound.
   */
  read(token: number, lease: { readonly now: Millis } | null = null): boolean {
    if (lease !== null) this.core.now = lease.now;
    if (this.core.role.kind !== "leader") return false;
    this.core.reads.add(token, lease !== null);
    return true;
  }

  /** The earliest time at which the next read round may start. See `ReadQueue.nextRoundAt`. */
  get nextReadRoundAt(): Millis | null {
    return this.core.reads.nextRoundAt(this.core.options.readOverlapMs);
  }

  /** Returns the outputs that have accumulated since the last call. */
  drain(): Ready {
    const { core } = this;
    if (core.role.kind === "leader") advanceLeader(core, core.role);
    const ready: Ready = {
      messages: core.outbox,
      write: core.takeWrite(),
      messagesAfterPersist: core.outboxAfterPersist,
      restore: core.restore,
      committed: core.log.takeCommitted(core.options.applyEntriesMax),
      moreCommitted: core.log.hasCommitted,
      reads: core.confirmedReads,
      readsLost: core.lostReads,
      snapshotsTo: core.snapshotsTo,
      tickAt: core.tickAt,
    };
    core.outbox = [];
    core.outboxAfterPersist = [];
    core.restore = null;
    core.confirmedReads = [];
    core.lostReads = [];
    core.snapshotsTo = [];
    core.tickAt = null;
    return ready;
  }

  /** The node's status at `now`, which may be later than its last input. */
  status(now: Millis): RaftStatus {
    return statusOf(this.core, now, this.contactAt);
  }

  /**
   * The metadata for a snapshot of the applied state. Returns null if nothing was applied since the
   * last snapshot, or if this node joined later and does not know the configuration at that index.
   */
  snapshotMeta(): SnapshotMeta | null {
    const { log, snapshot, configurations, epoch } = this.core;
    if (log.applied <= (snapshot?.index ?? 0)) return null;
    const { index, term, time } = log.entryAt(log.applied);
    const current = configurations.at(index);
    if (epoch > 0 && current.index === 0) return null;
    return { index, term, time, configuration: current.configuration };
  }

  private onTick(): void {
    const { core } = this;
    const stalledMs = core.noteTick();
    if (core.role.kind === "leader") onLeaderTick(core, core.role, stalledMs);
    else onFollowerTick(core);
  }

  private onMessage(m: Message): void {
    const { core } = this;
    // A pre-vote never raises the term, and its response is matched by its round, not by its term.
    // A vote request does not raise the term while this node still follows another leader.
    if (m.type === "preVote") return onPreVote(core, m);
    if (m.type === "vote" && m.term > core.term && !mayVote(core, m.isTransfer)) return;
    if (m.term > core.term) core.becomeFollower(m.term);
    if (m.type === "preVoteResponse") return onPreVoteResponse(core, m);
    if (m.term < core.term) return this.onStaleMessage(m);
    this.onCurrentMessage(m);
  }

  /** Responds to a message from an older term, so that the sender learns the current term. */
  private onStaleMessage(m: Message): void {
    const { core } = this;
    if (m.type === "vote") {
      core.reply(m.from, { type: "voteResponse", granted: false });
    } else if (m.type === "append" || m.type === "heartbeat" || m.type === "snapshot") {
      core.reply(m.from, { type: "higherTerm" });
    }
  }

  private onCurrentMessage(m: Exclude<Message, { type: "preVote" | "preVoteResponse" }>): void {
    const { core } = this;
    const { role } = core;
    switch (m.type) {
      case "vote":
        return onVote(core, m);
      case "voteResponse":
        return onVoteResponse(core, m);
      case "append":
        return onAppend(core, m);
      case "heartbeat":
        return onHeartbeat(core, m);
      case "commit":
        return onCommit(core, m);
      case "snapshot":
        return onSnapshot(core, m);
      case "timeoutNow":
        return onTimeoutNow(core, m);
      case "appended":
      case "appendedNonVoting":
        if (role.kind === "leader") onAppended(core, role, m);
        return;
      case "appendRejected":
        if (role.kind === "leader") onAppendRejected(core, role, m);
        return;
      case "heartbeatResponse":
        if (role.kind === "leader") onHeartbeatResponse(core, role, m);
        return;
      case "recoveryRequest":
        if (role.kind === "leader") onRecoveryRequest(core, role, m);
        return;
      case "higherTerm":
        return;
      default:
        return unreachable(m);
    }
  }
}

/** Compacts the log, unless there is a newer snapshot by now. */
function onSnapshotSaved(core: Core, { meta, compactTo, isUrgent }: SnapshotSaved): void {
  if (core.snapshot !== null && meta.index < core.snapshot.index) return;
  core.snapshot = meta;
  core.configurations.compactTo(meta.index);
  const { role } = core;
  const keeps = role.kind === "leader" && !isUrgent;
  const held = keeps ? snapshotRetentionIndex(core, role) : compactTo;
  // Entries that are not on disk yet stay in the log.
  core.log.compactTo(asIndex(Math.min(compactTo, held, core.log.durable)), meta);
}
