/**
 * The state of one Raft node, and what every role does with it.
 *
 * The code of the roles is functions over this state: leader.ts, candidate.ts and follower.ts. Each
 * of these files imports only those before it, and raft.ts passes inputs to all of them.
 */
import { assert } from "../lib/assert.ts";
import { ConfigurationHistory } from "./configuration-history.ts";
import { type Entry, type EntryKind, makeEntry } from "./entry.ts";
import { RaftLog } from "./log.ts";
import { decodeConfiguration, isVoter, memberOf } from "./membership.ts";
import type { Body, Message, SnapshotTransfer, Write } from "./message.ts";
import type { RaftOptions, Saved } from "./options.ts";
import { type ConfirmedRead, ReadQueue } from "./read-index.ts";
import { Recovering } from "./recovering.ts";
import type { Role } from "./role.ts";
import type { Millis } from "../lib/clock.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Configuration,
  type HardState,
  type Index,
  type NodeId,
  type SnapshotMeta,
  type Term,
} from "./types.ts";

/** A write that `drain` has returned and that is not known to be on disk yet. */
interface PendingWrite {
  readonly number: number;
  readonly hardState: HardState | null;
  /** The last entry that it makes durable. A truncation of the log lowers it. */
  lastIndex: number;
  at: Millis;
}

/** After a gap of more than this many tick intervals the process was paused. */
const STALL_TICKS = 5;
const ROUND_BOUND = 2 ** 31;
/** How often `past` is sampled. */
const PAST_MS = 60_000;

/** The position of a node at some time. */
interface Past {
  readonly at: Millis;
  readonly term: Term;
  readonly index: Index;
  readonly time: ClusterTime;
}

export class Core {
  readonly options: RaftOptions;
  readonly id: NodeId;
  /** See `Member.epoch`. */
  readonly epoch: Index;
  readonly log: RaftLog;
  readonly configurations: ConfigurationHistory;
  readonly reads = new ReadQueue();
  now: Millis;
  term: Term;
  vote: NodeId | null;
  role: Role = { kind: "follower", leader: null };
  /** The newest snapshot of this node's state. */
  snapshot: SnapshotMeta | null;
  /** Not null: this node has lost data, so it neither votes nor counts towards a quorum. */
  recovering: Recovering | null;
  /**
   * The disk has an older copy of the data directory. The node ignores messages and sends none
   * until it is recovering.
   */
  isRolledBack = false;
  /** Up to here the log is known to equal the log of this term's leader. */
  verified: Index = asIndex(0);
  /** Up to here the leader of this term says that this node has acknowledged entries. */
  acknowledged: Index = asIndex(0);
  /** The entry that ended a recovery since the process started; null: there was none. */
  recoveredIndex: Index | null = null;
  /** The position of this node up to `PAST_MS` ago. Implausible messages are found by it. */
  past: Past;
  /** When to campaign. */
  electionAt: Millis;
  /** When this node last heard the leader of this term. */
  heardLeaderAt: Millis | null = null;
  /**
   * Nodes that have asked for pre-votes in this term. They do not lead this term any more, and
   * never will. So a message from such a node as the leader is old.
   */
  readonly steppedDown = new Set<NodeId>();
  /**
   * Before this time the node grants no vote: a leader of an older term, or one that it heard
   * before a restart, may still count on it.
   */
  mayVoteAt: Millis;
  /**
   * The number of the newest campaign, by which responses to older ones are recognised. It starts
   * at a random value, so that responses from before a restart cannot match.
   */
  round: number;
  /** The number of the newest snapshot transfer. */
  transfers = 0;

  /** What the next `drain` will return. */
  outbox: Message[] = [];
  outboxAfterPersist: Message[] = [];
  confirmedReads: ConfirmedRead[] = [];
  lostReads: number[] = [];
  snapshotsTo: SnapshotTransfer[] = [];
  tickAt: Millis | null = null;
  restore: SnapshotMeta | null = null;

  private hardStateChanged = false;
  private durableTerm: Term;
  private writes: PendingWrite[] = [];
  private writeNumber = 0;
  lastTickAt: Millis;

  constructor(options: RaftOptions, saved: Saved, now: Millis) {
    // After `electionMs` without a heartbeat the followers may elect another leader.
    assert(options.leaseMs < options.electionMs, "a lease that is longer than electionMs");
    this.options = options;
    this.id = options.id;
    this.epoch = memberOf(options.bootstrap, options.id)?.epoch ?? asIndex(0);
    this.now = now;
    this.lastTickAt = now;
    this.term = saved.hardState.term;
    this.vote = saved.hardState.vote;
    this.durableTerm = this.term;
    this.snapshot = saved.snapshot;
    this.log = new RaftLog(saved);
    this.past = this.present();
    this.configurations = new ConfigurationHistory(
      saved.snapshot?.index ?? asIndex(0),
      saved.snapshot?.configuration ?? options.bootstrap,
    );
    const { recoveringAs: incarnation } = saved;
    this.recovering = incarnation === null ? null : new Recovering({ id: options.id, incarnation });
    for (const entry of saved.entries) this.learnFrom(entry);
    const restarted = this.term > 0;
    this.mayVoteAt = (restarted ? now + options.electionMs : now) as Millis;
    this.round = options.random.below(ROUND_BOUND);
    this.electionAt = now;
    if (!this.isAlone) this.resetElectionTimer();
  }

  /** Nobody else has ever been a member, so nobody else can lead. */
  private get isAlone(): boolean {
    const { current, index } = this.configurations;
    return index === 0 && current.members.length === 1 && isVoter(current, this.id);
  }

  get configuration(): Configuration {
    return this.configurations.current;
  }

  get leader(): NodeId | null {
    if (this.role.kind === "leader") return this.id;
    return this.role.kind === "follower" ? this.role.leader : null;
  }

  /**
   * A removed voter may campaign until its removal is known to be committed. The entry of that
   * removal may be only in the logs of nodes that leave, and then no other node could be elected
   * (§4.2.2 of the thesis). The removed node's own vote does not count.
   */
  get mayCampaign(): boolean {
    if (this.recovering !== null || !this.hasJoined) return false;
    // There is no later term. Only `quorate recover` helps.
    if (this.term === Number.MAX_SAFE_INTEGER) return false;
    if (isVoter(this.configuration, this.id)) return true;
    const { previous, index } = this.configurations;
    return index > this.log.committed && previous !== null && isVoter(previous, this.id);
  }

  /**
   * Whether the log has reached the entry that made this node a member. Earlier entries may name an
   * older machine with the same name. This node does not know what that machine has promised, so
   * until then it neither votes nor acknowledges.
   */
  get hasJoined(): boolean {
    const { id, epoch, configurations, snapshot } = this;
    return epoch <= (snapshot?.index ?? 0) || configurations.includesMember({ id, epoch });
  }

  /** The time for a new entry: at a leader never before its last entry, elsewhere that entry's. */
  clusterTime(): ClusterTime {
    const { role, log, now } = this;
    if (role.kind !== "leader") return log.lastTime;
    const time = role.timeAtStart + Math.floor(now - role.startedAt);
    return Math.max(time, log.lastTime) as ClusterTime;
  }

  // ---- messages

  /** Sends now. The message must not depend on anything that is not on disk yet. */
  send(to: NodeId, body: Body): void {
    this.outbox.push({ from: this.id, to, term: this.term, ...body });
  }

  /** Sends when everything so far is on disk: the message promises durability. */
  sendAfterPersist(to: NodeId, body: Body): void {
    this.outboxAfterPersist.push({ from: this.id, to, term: this.term, ...body });
  }

  /** Sends a response that promises only this node's term, which must be on disk (§5.1). */
  reply(to: NodeId, body: Body): void {
    if (this.durableTerm === this.term) this.send(to, body);
    else this.sendAfterPersist(to, body);
  }

  // ---- term, vote and role

  setHardState(term: Term, vote: NodeId | null): void {
    assert(term >= this.term, () => `the term goes back from ${this.term} to ${term}`);
    assert(
      term > this.term || this.vote === null || this.vote === vote,
      () => `a second vote in term ${term}`,
    );
    if (term > this.term) {
      this.steppedDown.clear();
      this.verified = asIndex(0);
      this.acknowledged = asIndex(0);
    }
    this.term = term;
    this.vote = vote;
    this.hardStateChanged = true;
  }

  /** The log is an older copy of what this node had. */
  markRolledBack(): void {
    this.becomeFollower(this.term);
    this.isRolledBack = true;
  }

  /** Data is lost. `incarnation` is new: the log has no recovery request with it yet. */
  startRecovering(incarnation: string): void {
    this.recovering = new Recovering({ id: this.id, incarnation });
    this.isRolledBack = false;
    this.acknowledged = asIndex(0);
  }

  /** Whether the node would restart in this term after a crash. */
  get termIsDurable(): boolean {
    return this.durableTerm === this.term;
  }

  /** Becomes or stays a follower. It has no leader until it hears one. */
  becomeFollower(term: Term): void {
    if (term > this.term) {
      this.setHardState(term, null);
      this.forgetLeader();
    }
    if (this.role.kind === "leader") {
      this.lostReads.push(...this.reads.abandon());
      // The election timer did not run while this node led. Give the others the first try.
      this.resetElectionTimer();
    }
    this.role = { kind: "follower", leader: null };
  }

  /**
   * No leader of the new term has been heard yet. But the last leader may still count on this node
   * for its lease: the new term may come from a candidate that cannot win.
   */
  private forgetLeader(): void {
    if (this.heardLeaderAt === null) return;
    const loyalUntil = this.heardLeaderAt + this.options.electionMs;
    this.mayVoteAt = Math.max(this.mayVoteAt, loyalUntil) as Millis;
    this.heardLeaderAt = null;
  }

  /**
   * Draws a new timeout between `electionMs` and twice that, so that nodes seldom campaign together
   * (§5.2). `noteTick` has the same upper bound.
   */
  resetElectionTimer(): void {
    const { electionMs, random } = this.options;
    this.electionAt = (this.now + electionMs + random.below(electionMs)) as Millis;
  }

  /**
   * Whether this node has heard a leader of this term lately. Then it grants no votes (§4.2.3 of
   * the thesis), so that a node that cannot hear the leader does not disturb the others.
   */
  get hasLiveLeader(): boolean {
    if (this.role.kind === "leader") return true;
    if (this.heardLeaderAt === null) return false;
    return this.now < this.heardLeaderAt + this.options.electionMs;
  }

  // ---- log

  appendNew(kind: EntryKind, data: Uint8Array): Entry {
    const index = asIndex(this.log.lastIndex + 1);
    const entry = makeEntry({ index, term: this.term, time: this.clusterTime(), kind, data });
    this.append(entry);
    return entry;
  }

  append(entry: Entry): void {
    this.log.append(entry);
    this.learnFrom(entry);
  }

  truncateFrom(index: number): void {
    this.log.truncateFrom(asIndex(index));
    this.configurations.truncateFrom(asIndex(index));
    this.recovering?.logTruncated(index);
    this.verified = asIndex(Math.min(this.verified, index - 1));
    // A write under way has the old entries at these indexes, not those that will replace them.
    for (const write of this.writes) write.lastIndex = Math.min(write.lastIndex, index - 1);
  }

  /** Replaces log and state by the snapshot of another node. */
  resetTo(meta: SnapshotMeta): void {
    this.log.resetTo(meta);
    this.configurations.reset(meta);
    this.recovering?.logTruncated(0);
    for (const write of this.writes) write.lastIndex = 0;
    this.snapshot = meta;
    this.restore = meta;
  }

  /** Handles entries that are for Raft itself. */
  private learnFrom(entry: Entry): void {
    this.recovering?.entryAppended(entry);
    if (entry.kind !== "config" || entry.index <= (this.snapshot?.index ?? 0)) return;
    this.configurations.append(entry.index, decodeConfiguration(entry.data));
  }

  // ---- disk

  /** Everything to write since the last call; null: nothing. */
  takeWrite(): Write | null {
    const reset = this.restore;
    const entries = this.log.takeUnwritten();
    if (!this.hardStateChanged && entries.length === 0 && reset === null) return null;
    const hardState = this.hardStateChanged ? { term: this.term, vote: this.vote } : null;
    this.hardStateChanged = false;
    this.writeNumber += 1;
    const number = this.writeNumber;
    const lastIndex = entries.at(-1)?.index ?? reset?.index ?? 0;
    this.writes.push({ number, hardState, lastIndex, at: this.now });
    return { number, hardState, reset, entries };
  }

  /** The write `number` and all earlier ones are on disk. */
  persisted(number: number): void {
    while (this.writes[0] !== undefined && this.writes[0].number <= number) {
      const { hardState, lastIndex } = this.writes[0];
      if (hardState !== null) this.durableTerm = asTerm(hardState.term);
      if (lastIndex > this.log.durable) this.log.durable = asIndex(lastIndex);
      this.writes.shift();
    }
  }

  /** A write takes so long that this node should neither lead nor campaign. */
  get diskHangs(): boolean {
    return this.diskHangsAt(this.now);
  }

  diskHangsAt(now: Millis): boolean {
    return this.writingMs(now) >= 2 * this.options.electionMs;
  }

  /** How long the oldest write has waited for the disk; 0: there is none. */
  writingMs(now: Millis): number {
    const oldest = this.writes[0];
    return oldest === undefined ? 0 : now - oldest.at;
  }

  // ---- time

  /**
   * Notes a tick, and returns how long the process was paused before it. During a pause the node
   * hears nobody, though others may be alive. So deadlines move by the length of the pause, but not
   * beyond where they would be if they were set now: some were set after the pause.
   */
  noteTick(): number {
    const { tickMs, heartbeatMs, electionMs } = this.options;
    if (this.now - this.past.at >= PAST_MS) this.past = this.present();
    const gap = this.now - this.lastTickAt;
    this.lastTickAt = this.now;
    if (gap <= STALL_TICKS * tickMs) return 0;
    // Messages that came during the pause are read by now, so one heartbeat interval of it counts.
    // Otherwise a process on a slow machine, with pauses all the time, would hardly ever campaign.
    const stalled = Math.max(0, gap - heartbeatMs);
    this.electionAt = Math.min(this.electionAt + stalled, this.now + 2 * electionMs) as Millis;
    for (const write of this.writes) write.at = Math.min(write.at + stalled, this.now) as Millis;
    return stalled;
  }

  private present(): Past {
    const { now: at, term, log } = this;
    return { at, term, index: log.lastIndex, time: log.lastTime };
  }
}
