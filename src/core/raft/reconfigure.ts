/**
 * The leader's side of membership changes: starting and completing them, and promoting learners.
 */
import {
  type ChangeProblem,
  configurationAfter,
  nextConfiguration,
  isChangeApplied,
  type MemberChange,
  leaveJoint,
} from "./change.ts";
import type { Core } from "./core.ts";
import {
  encodeConfiguration,
  isJoint,
  isMemberAfterChange,
  isVoter,
  memberOf,
} from "./membership.ts";
import { Progress } from "./progress.ts";
import { majority } from "./quorum.ts";
import type { Leader } from "./role.ts";
import { stepDown } from "./transfer.ts";
import type { Millis } from "../../lib/clock.ts";
import {
  asIndex,
  type Configuration,
  type Index,
  type Member,
  type NodeId,
  type Position,
} from "./types.ts";

/**
 * Why a change was refused.
 * - `not_ready`: this leader has not committed an entry of its term yet, or an update of a
 *   member's profile is still uncommitted. The caller should retry soon.
 * - `in_progress`: another change is in progress.
 * - `behind`: the nodes `ids` are down or have not caught up, so they cannot become voters.
 * - `unsafe`: the voters `ids` do not keep up, and the others would be no majority afterwards.
 */
export type ChangeRefusal =
  | { readonly refused: "not_leader" }
  | { readonly refused: "not_ready" }
  | { readonly refused: "in_progress" }
  | { readonly refused: "behind" | "unsafe"; readonly ids: readonly NodeId[] }
  | ({ readonly refused: "problem" } & ChangeProblem);

/**
 * The position of the entry that starts the change. If the leader fails, the entry may be replaced
 * by one of another term. For a no-op change, this is the last committed entry.
 */
export type ChangeAccepted = Position;

/** Appends a configuration with all changes, or refuses all of them. */
export function changeMembers(
  core: Core,
  changes: readonly MemberChange[],
): ChangeAccepted | ChangeRefusal {
  const { role, configuration, log, term } = core;
  if (role.kind !== "leader" || role.transfer !== null) return { refused: "not_leader" };
  if (!hasCommittedInTerm(core)) return { refused: "not_ready" };
  if (hasPendingProfileUpdate(core)) return { refused: "not_ready" };
  if (!isSettled(core)) return { refused: "in_progress" };
  if (changes.every((change) => isChangeApplied(configuration, change))) {
    return { index: log.committed, term };
  }
  const at = asIndex(log.lastIndex + 1);
  const target = configurationAfter(configuration, changes, at);
  if ("problem" in target) return { refused: "problem", ...target };
  const refusal = checkQuorumSafety(core, role, target);
  if (refusal !== null) return refusal;
  appendConfiguration(core, role, nextConfiguration(configuration, target));
  return { index: at, term };
}

/**
 * Takes the next step of a membership change, once the current configuration is committed: leaves
 * the joint configuration, steps down if this leader was removed, or promotes learners.
 */
export function advanceReconfiguration(core: Core, leader: Leader): void {
  if (core.configurations.index > core.log.committed || !hasCommittedInTerm(core)) return;
  if (isJoint(core.configuration)) {
    if (!mayLeaveJoint(core, leader)) return;
    leader.leaveJointBy = null;
    return appendConfiguration(core, leader, leaveJoint(core.configuration));
  }
  // A removed leader leads until its removal is committed (§6).
  if (!isVoter(core.configuration, core.id)) return stepDown(core, leader);
  if (leader.transfer === null) promoteCaughtUpLearners(core, leader);
}

/**
 * Whether the leader may append the final configuration. That entry ends replication to removed
 * members, so the leader first sends them the commit index that their clients are waiting for. It
 * waits for at most `electionMs`.
 */
function mayLeaveJoint(core: Core, leader: Leader): boolean {
  leader.leaveJointBy ??= (core.now + core.options.electionMs) as Millis;
  if (core.now >= leader.leaveJointBy) return true;
  const { configuration } = core;
  return configuration.members.every(({ id }) => {
    const progress = leader.progress.get(id);
    if (progress === undefined || isMemberAfterChange(configuration, id)) return true;
    // A commit index can be sent before the acknowledgement, and is useless without its entries.
    return Math.min(progress.commitSent, progress.matchIndex) >= progress.commitAwaited;
  });
}

/**
 * Promotes joining learners that have caught up. A refused promotion is retried on the next drain.
 */
function promoteCaughtUpLearners(core: Core, leader: Leader): void {
  const joined = core.configuration.members.filter(
    ({ id, isJoining }) => isJoining && keepsUp(core, leader, id),
  );
  if (joined.length === 0) return;
  changeMembers(
    core,
    joined.map(({ id }) => ({ type: "promote", id })),
  );
}

function appendConfiguration(core: Core, leader: Leader, configuration: Configuration): void {
  const previous = core.configuration;
  core.appendNew("config", encodeConfiguration(configuration));
  // The leader uses the new configuration at once (§6), so it replicates to the new members.
  const before = new Map(leader.progress);
  leader.progress.clear();
  for (const { id, epoch } of core.configuration.members) {
    if (id === core.id) continue;
    // A re-added member with the same name has a different log.
    const isSame = memberOf(previous, id)?.epoch === epoch;
    const known = isSame ? before.get(id) : undefined;
    const next = asIndex(core.log.lastIndex + 1);
    leader.progress.set(id, known ?? new Progress(next, core.now));
  }
}

/**
 * Whether the only uncommitted configuration is an update of a member's profile. Nodes publish
 * profiles automatically, so a change that arrives meanwhile is retried instead of being refused as
 * `in_progress`.
 */
function hasPendingProfileUpdate({ configurations: { index, changedAt }, log }: Core): boolean {
  return index > log.committed && changedAt <= log.committed;
}

function isSettled({ configuration, configurations, log }: Core): boolean {
  return !isJoint(configuration) && configurations.index <= log.committed;
}

/**
 * Whether the leader has committed an entry of its term. Until then, its commit index may be stale.
 */
export function hasCommittedInTerm({ log, term }: Core): boolean {
  return log.termAt(log.committed) === term;
}

/** Returns a refusal if the cluster might lose its quorum after the change, otherwise null. */
function checkQuorumSafety(
  core: Core,
  leader: Leader,
  target: Configuration,
): ChangeRefusal | null {
  const missing = target.voters.filter((id) => !keepsUp(core, leader, id));
  const behind = missing.filter((id) => !core.configuration.voters.includes(id));
  if (behind.length > 0) return { refused: "behind", ids: behind };
  const count = target.voters.length;
  if (count - missing.length < majority(count)) return { refused: "unsafe", ids: missing };
  return null;
}

/** Whether a member can be part of a quorum without delaying it (§4.2.1 of the thesis). */
export function keepsUp(core: Core, leader: Leader, id: NodeId): boolean {
  if (id === core.id) return true;
  const progress = leader.progress.get(id);
  if (progress === undefined || progress.recoveringAs !== null) return false;
  const { now, options, electionTimer, commitTimer } = core;
  const { heardAt, matchIndex, lag } = progress;
  const isActive = now - heardAt < options.electionMs && matchIndex > 0;
  return isActive && lag.ms(now, matchIndex) <= electionTimer.timeoutMs(commitTimer.lagAllowanceMs);
}

/**
 * Whether a member has been removed, according to a committed configuration. `epoch` is the index
 * of the entry that added the member.
 */
export function wasRemoved(
  committed: { readonly configuration: Configuration; readonly index: Index },
  { id, epoch }: Pick<Member, "id" | "epoch">,
): boolean {
  const member = memberOf(committed.configuration, id);
  return epoch < (member?.epoch ?? committed.index);
}
