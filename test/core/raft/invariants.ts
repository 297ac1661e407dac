/**
 * The invariants of one node: at any moment (`checkBasic`), and across a step (`checkDelta`). The
 * scripts and the simulator run both after every step, and check the cross-node invariants (one
 * leader per term, matching logs) themselves.
 *
 * Both throw AssertionError. Their cost depends only on the uncommitted part of the log.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import type { Core } from "../../../src/core/raft/core.ts";
import type { Role } from "../../../src/core/raft/role.ts";
import {
  encodeConfiguration,
  isJoint,
  isVoter,
  membersOf,
} from "../../../src/core/raft/membership.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import type { Configuration, Index, NodeId, Term } from "../../../src/core/raft/types.ts";

type Leader = Extract<Role, { kind: "leader" }>;

/** A node's state before a step, for `checkDelta`. */
export interface NodeState {
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly isRecovering: boolean;
  readonly isRolledBack: boolean;
  readonly role: Role["kind"];
  readonly leader: NodeId | null;
  readonly base: Index;
  readonly snapshot: Index;
  readonly applied: Index;
  readonly committed: Index;
  readonly committedTerm: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly round: number;
  readonly readSeq: number;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
  /** Whether the node is a leader that may hold a lease. */
  readonly mayLease: boolean;
  readonly mayCampaign: boolean;
}

export function captureState(raft: Raft): NodeState {
  const { core } = raft;
  const { log } = core;
  return {
    term: core.term,
    vote: core.vote,
    isRecovering: core.recovering !== null,
    isRolledBack: core.isRolledBack,
    role: core.role.kind,
    leader: core.leader,
    base: log.base.index,
    snapshot: core.snapshot?.index ?? (0 as Index),
    applied: log.applied,
    committed: log.committed,
    committedTerm: must(log.termAt(log.committed), "the committed entry is missing"),
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    round: core.round,
    readSeq: core.reads.seq,
    configuration: core.configuration,
    configurationIndex: core.configurations.index,
    mayLease: core.role.kind === "leader" && core.role.mayLease,
    mayCampaign: core.mayCampaign,
  };
}

/** Checks the invariants that hold between any two inputs. */
export function checkBasic(raft: Raft): void {
  const { core } = raft;
  checkLog(core);
  checkUncommitted(core);
  checkConfiguration(core);
  checkSnapshot(core);
  checkRole(core);
}

/** Checks the invariants between an earlier and the current state of the same process. */
export function checkDelta(before: NodeState, raft: Raft): void {
  const after = captureState(raft);
  for (const key of ["term", "base", "snapshot", "applied", "committed", "round"] as const) {
    assert(after[key] >= before[key], () => `${key} decreased: ${before[key]} to ${after[key]}`);
  }
  assert(after.readSeq >= before.readSeq, "a read round number was reused");
  checkTermDelta(before, after);
  checkCampaignDelta(before, after);
  checkRecoveryDelta(before, raft.core);
  checkLogDelta(before, raft.core);
  const { core } = raft;
  if (before.role !== "leader" || core.role.kind !== "leader" || before.term !== core.term) return;
  assert(before.mayLease || !core.role.mayLease, "the lease was re-enabled after a transfer");
  if (before.configurationIndex !== core.configurations.index) checkChange(before, core);
}

/** §6: a leader changes only a committed configuration, and changes voters only via a joint one. */
function checkChange(before: NodeState, core: Core): void {
  const { configuration: old, configurationIndex } = before;
  const { log, configuration } = core;
  assert(configurationIndex <= log.committed, "the previous change is not committed yet");
  const hasOwn = log.termAt(log.committed) === core.term;
  assert(hasOwn, "membership changed before the leader committed an entry of its own term");
  if (isJoint(old)) {
    const isEnd = !isJoint(configuration) && isSame(configuration.voters, old.voters);
    return assert(isEnd, "the joint configuration is not followed by its target");
  }
  const decidesOn = isJoint(configuration) ? configuration.outgoing : configuration.voters;
  assert(isSame(decidesOn, old.voters), "voters change without a joint configuration");
}

/** A recovering node never votes. Recovery ends with a committed, durable entry and a vote. */
function checkRecoveryDelta(before: NodeState, core: Core): void {
  if (!before.isRecovering) {
    return assert(
      core.recovering === null || before.isRolledBack,
      "recovery started without data loss",
    );
  }
  if (core.recovering !== null) {
    const voted = core.vote !== null && (core.term > before.term || before.vote === null);
    return assert(!voted, "a recovering node voted");
  }
  const recovered = must(core.recoveredIndex, "recovery ended without a recovery entry");
  assert(recovered <= core.log.committed, "the recovery entry is not committed");
  assert(recovered <= core.log.durable, "the recovery entry is not on disk");
  // It must have voted for the leader under which it recovered, unless the term has since changed.
  assert(core.vote !== null || core.term > before.term, "recovery ended without a vote");
}

/** §5.2: one vote and one leader per term, and leadership only by election. */
function checkTermDelta(before: NodeState, after: NodeState): void {
  if (after.term > before.term) {
    assert(after.role !== "leader", "a node leads a term in which it was not a candidate");
    return;
  }
  assert(before.vote === null || before.vote === after.vote, "the vote changes within a term");
  assert(
    before.leader === null || after.leader === null || before.leader === after.leader,
    () => `two leaders in term ${after.term}: ${before.leader}, ${after.leader}`,
  );
  if (after.role !== "leader") return;
  assert(
    before.role === "leader" || before.role === "candidate",
    "a node leads without an election",
  );
}

/** A node whose demotion or removal is committed starts no campaign (§4.2.2 of the thesis). */
function checkCampaignDelta(before: NodeState, after: NodeState): void {
  if (after.role !== "precandidate" && after.role !== "candidate") return;
  const wasCampaigning =
    before.role === "precandidate" || (before.role === "candidate" && before.term === after.term);
  if (wasCampaigning && before.round === after.round) return;
  assert(before.mayCampaign || after.mayCampaign, "a non-voter starts a campaign");
}

/** Committed entries never change, and a leader only appends (Leader Append-Only, §5.3). */
function checkLogDelta(before: NodeState, core: Core): void {
  const { log } = core;
  if (before.committed >= log.base.index) {
    const term = log.termAt(before.committed);
    assert(term === before.committedTerm, () => `committed entry ${before.committed} changes`);
  }
  const leads = before.role === "leader" && core.role.kind === "leader";
  if (!leads || before.term !== core.term || before.lastIndex < log.base.index) return;
  const kept = log.termAt(before.lastIndex) === before.lastTerm;
  assert(kept, () => `the leader's own entry ${before.lastIndex} changes`);
}

function checkLog(core: Core): void {
  const { log } = core;
  const base = log.base.index;
  assert(base <= log.applied, "compacted entries are not applied");
  assert(log.applied <= log.committed, "applied entries are not committed");
  assert(log.committed <= log.lastIndex, "the commit index is past the end of the log");
  assert(log.durable <= log.lastIndex, "the durable index is past the end of the log");
  assert(log.durable < log.unwritten, "an unwritten entry is marked as durable");
  assert(log.unwritten > base && log.unwritten <= log.lastIndex + 1, "invalid write position");
  assert(log.applied < log.unwritten, "an unwritten entry was applied");
  assert(log.lastTerm <= core.term, "the log has an entry from a future term");
}

/** Terms and times never decrease, and the newest configuration is the one in use (§6). */
function checkUncommitted(core: Core): void {
  const { log, configurations } = core;
  const from = Math.max(log.committed, log.base.index) + 1;
  let newest: Uint8Array | null = null;
  let time = 0;
  for (let index = from; index <= log.lastIndex; index++) {
    const entry = log.entryAt(index as Index);
    assert(entry.index === index, () => `entry ${entry.index} is stored at index ${index}`);
    const term = must(log.termAt(index - 1), "the previous entry is missing");
    assert(entry.term >= term, () => `the term decreases at ${index}`);
    assert(entry.time >= time, () => `cluster time decreases at ${index}`);
    time = entry.time;
    if (entry.kind === "config") newest = entry.data;
  }
  const current = configurations.current;
  const { configuration: last } = configurations.at(log.lastIndex);
  assert(last === current, "a configuration is past the log's end");
  if (newest !== null) {
    const isInForce = Buffer.compare(newest, encodeConfiguration(current)) === 0;
    assert(isInForce, "the newest configuration is not in use");
  }
}

/** Configurations are immutable and long-lived, so each is checked only once. */
const checked = new WeakSet<Configuration>();

function checkConfiguration({ configuration, configurations }: Core): void {
  if (!checked.has(configuration)) checkMembers(configuration);
  checked.add(configuration);
  // A joining node starts with a bootstrap configuration that is ahead of its log.
  if (configurations.index === 0) return;
  for (const { id, epoch } of configuration.members) {
    assert(epoch <= configurations.index, () => `${id} has an epoch in the future`);
  }
}

/** Every member has a role, every role holder is a member, and no roles conflict. */
function checkMembers(configuration: Configuration): void {
  const { voters, outgoing, learners, members } = configuration;
  assert(voters.length > 0, "the configuration has no voters");
  const parts = [...new Set([...voters, ...outgoing, ...learners])].sort();
  assert(isSame(parts, [...membersOf(configuration)].sort()), "roles and members disagree");
  for (const id of learners) assert(!voters.includes(id), () => `${id} is both voter and learner`);
  for (const { id, isJoining } of members) {
    assert(!isJoining || learners.includes(id), () => `${id} is joining, but is not a learner`);
  }
}

function isSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.join() === b.join();
}

function checkSnapshot(core: Core): void {
  const { log, snapshot } = core;
  if (snapshot === null) {
    assert(log.base.index === 0, "the log was compacted without a snapshot");
    return;
  }
  assert(log.base.index <= snapshot.index, "no snapshot covers the compacted entries");
  assert(snapshot.index <= log.applied, "the snapshot is ahead of the state");
  assert(log.has(snapshot.index, snapshot.term), "the snapshot and the log disagree");
  assert(log.lastTime >= snapshot.time, "cluster time is behind the snapshot");
}

function checkRole(core: Core): void {
  const { role } = core;
  const idle = !core.reads.hasRound && !core.reads.hasWaiting;
  assert(
    core.recovering === null || role.kind === "follower",
    "a recovering node campaigns or leads",
  );
  switch (role.kind) {
    case "follower":
      assert(role.leader !== core.id, "a node follows itself");
      return assert(idle, "a follower has pending reads");
    case "precandidate":
    case "candidate":
      for (const id of role.votes.keys()) {
        const mayVote = id === core.id || isVoter(core.configuration, id);
        assert(mayVote, () => `a vote of the non-voter ${id} was counted`);
      }
      assert(core.mayCampaign || isJustDemoted(core), "a non-voter campaigns");
      assert(
        role.kind === "precandidate" || core.vote === core.id,
        "a candidate lacks its own vote",
      );
      return assert(idle, "a candidate has pending reads");
    case "leader":
      return checkLeader(core, role);
  }
}

/**
 * Whether the newest configuration has taken this node's vote. The response to a read can commit
 * that during a pre-vote, and the campaign then continues.
 */
function isJustDemoted({ id, isParticipating, configurations: { previous } }: Core): boolean {
  return isParticipating && previous !== null && isVoter(previous, id);
}

function checkLeader(core: Core, role: Leader): void {
  checkLease(core, role);
  const { log } = core;
  assert(core.vote === core.id, "the leader lacks its own vote");
  assert(core.termIsDurable, "the leader's term is not on disk");
  assert(log.lastTerm === core.term, "the leader has no entry of its own term");
  const peers = membersOf(core.configuration).filter((id) => id !== core.id);
  const isToMembers = isSame([...role.progress.keys()].sort(), [...peers].sort());
  assert(isToMembers, "replication targets differ from the members");
  for (const [id, progress] of role.progress) {
    const { matchIndex, nextIndex } = progress;
    assert(progress.ackedIndex <= matchIndex, () => `${id}: ackedIndex exceeds matchIndex`);
    assert(
      progress.recoveringAs === null || progress.ackedIndex === 0,
      () => `${id}: a recovering follower counts toward commits`,
    );
    assert(
      matchIndex < nextIndex,
      () => `${id}: nextIndex ${nextIndex} is not above matchIndex ${matchIndex}`,
    );
    assert(nextIndex <= log.lastIndex + 1, () => `${id}: nextIndex ${nextIndex} is beyond the log`);
    assert(progress.readAcked <= core.reads.seq, () => `${id}: confirmed an unsent read round`);
    assert(progress.commitSent <= log.committed, () => `${id}: sent index is not committed`);
    const streams = progress.mode === "snapshot" && progress.hasUnacked;
    assert(!streams, () => `${id}: sends entries during a snapshot`);
  }
}

/** A lease lasts at most `leaseMs`, and ends when a leadership transfer starts. */
function checkLease(core: Core, { transfer, leaseUntil, mayLease }: Leader): void {
  assert(mayLease || leaseUntil <= core.now, "the leader holds a lease after a transfer");
  assert(leaseUntil <= core.now + core.options.leaseMs, "the lease is longer than leaseMs");
  if (transfer === null) return;
  assert(!mayLease, "leases are allowed during a transfer");
  const canLead =
    core.configuration.voters.includes(transfer.target) && transfer.target !== core.id;
  assert(canLead, () => `leadership is transferred to ${transfer.target}, which cannot lead`);
}
