/**
 * Leadership transfer. The target campaigns as soon as it has the whole log, without waiting for an
 * election timeout (§3.10 of the thesis).
 */
import type { Core } from "./core.ts";
import { deliveredIndex } from "./delivery.ts";
import type { Leader } from "./role.ts";
import type { Handover } from "./slow-leader-state.ts";
import type { Millis } from "../../lib/clock.ts";
import type { NodeId } from "./types.ts";

/**
 * Why a transfer was refused. `no_target` means that the target is not a voter, has not responded
 * recently, or is too far behind.
 */
export type TransferRefusal = "not_leader" | "in_progress" | "no_target";

/**
 * Starts a leadership transfer to `target`, or to the voter with the longest log if `target` is
 * null. Returns the chosen target, which is this node if it was asked to transfer to itself. A
 * transfer takes at most one election timeout and the time for its disk writes, and can fail.
 */
export function startTransfer(
  core: Core,
  target: NodeId | null,
): { readonly target: NodeId } | TransferRefusal {
  const { role } = core;
  if (role.kind !== "leader") return "not_leader";
  if (target === core.id) return role.transfer === null ? { target } : "in_progress";
  const chosen = target ?? mostUpToDate(core, role);
  if (chosen === null || !canTakeOver(core, role, chosen)) return "no_target";
  if (role.transfer !== null) {
    return role.transfer.target === chosen ? { target: chosen } : "in_progress";
  }
  const timeoutMs = core.electionTimer.timeoutMs(core.commitTimer.allowedMs(core.now));
  const until = (core.now + timeoutMs) as Millis;
  role.transfer = { target: chosen, until, askAt: core.now };
  dropLease(role);
  return { target: chosen };
}

/**
 * Abandons a transfer that has passed its deadline. The target may still campaign later, which only
 * causes one extra election.
 */
export function onTransferTick(core: Core, leader: Leader): void {
  const { transfer } = leader;
  // slow-leader.ts decides how the transfer of a resignation ends.
  if (transfer === null || transfer.resignation !== undefined) return;
  if (core.now >= transfer.until) leader.transfer = null;
}

/** Tells the target to campaign as soon as it has the whole log. It could not win any earlier. */
export function advanceTransfer(core: Core, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === null || core.now < transfer.askAt) return;
  const { resignation, target } = transfer;
  if (!hasWholeLog(core, leader, target)) return;
  if (resignation !== undefined) {
    // In the next term, followers discard the entries that are still on their way to them. The
    // successor would have to send those entries again, ahead of all renewals.
    if (deliveredIndex(core) < resignation.backlogEnd) return;
    return resign(core, leader, { series: resignation.series, target });
  }
  transfer.askAt = (core.now + core.options.heartbeatMs) as Millis;
  core.send(target, { type: "timeoutNow" });
}

export function hasWholeLog(core: Core, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  return progress !== undefined && progress.ackedIndex >= core.log.lastIndex;
}

/** Stops leading at once, and asks a voter to campaign: by default, that with the longest log. */
export function stepDown(
  core: Core,
  leader: Leader,
  target: NodeId | null = mostUpToDate(core, leader),
): void {
  if (target !== null) core.send(target, { type: "timeoutNow" });
  core.becomeFollower(core.term);
}

/** Steps down, and tells the voters which leaders have done so in a row (slow-leader.ts). */
export function resign(core: Core, leader: Leader, { series, target }: Handover): void {
  core.resignation = { ...series, term: core.term, at: core.now };
  for (const id of core.otherVoters) core.send(id, { type: "resigned", ...series });
  stepDown(core, leader, target);
}

/**
 * Disables lease reads for the rest of the term. They are unsafe during a transfer, because the
 * target can be elected before the lease expires.
 */
function dropLease(leader: Leader): void {
  leader.leaseUntil = 0 as Millis;
  leader.mayLease = false;
}

/**
 * Prefers voters in mode `replicate`, because a voter that has just stopped is being probed. Among
 * equal logs, the first to acknowledge has the shortest distance or the fastest disk.
 */
export function mostUpToDate(
  core: Core,
  leader: Leader,
  excluded: readonly NodeId[] = [],
): NodeId | null {
  const eligible = [...leader.progress].filter(
    ([id]) => canTakeOver(core, leader, id) && !excluded.includes(id),
  );
  const replicating = eligible.filter(([, { mode }]) => mode === "replicate");
  const [best] = (replicating.length > 0 ? replicating : eligible)
    .filter(([, { ackedIndex }]) => ackedIndex > 0)
    .sort(([, a], [, b]) => b.ackedIndex - a.ackedIndex || a.ackedAt - b.ackedAt);
  return best?.[0] ?? null;
}

function canTakeOver(core: Core, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  if (progress === undefined || !core.configuration.voters.includes(id)) return false;
  return progress.canVote(core.now, core.options.electionMs) && progress.mode !== "snapshot";
}
