/**
 * Leadership transfer. The target campaigns as soon as it has the whole log, without waiting for an
 * election timeout (§3.10 of the thesis).
 */
import type { Core } from "./core.ts";
import type { Leader } from "./role.ts";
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
  if (transfer === null) return;
  if (core.now >= transfer.until) leader.transfer = null;
}

/** Tells the target to campaign as soon as it has the whole log. It could not win any earlier. */
export function advanceTransfer(core: Core, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === null || core.now < transfer.askAt) return;
  const progress = leader.progress.get(transfer.target);
  if (progress === undefined || progress.ackedIndex < core.log.lastIndex) return;
  transfer.askAt = (core.now + core.options.heartbeatMs) as Millis;
  core.send(transfer.target, { type: "timeoutNow" });
}

/** Stops leading at once, and asks the voter with the longest log to campaign. */
export function stepDown(core: Core, leader: Leader): void {
  const target = mostUpToDate(core, leader);
  if (target !== null) core.send(target, { type: "timeoutNow" });
  core.becomeFollower(core.term);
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
function mostUpToDate(core: Core, leader: Leader): NodeId | null {
  const eligible = [...leader.progress].filter(([id]) => canTakeOver(core, leader, id));
  const replicating = eligible.filter(([, { mode }]) => mode === "replicate");
  const [best] = (replicating.length > 0 ? replicating : eligible)
    .filter(([, { ackedIndex }]) => ackedIndex > 0)
    .sort(([, a], [, b]) => b.ackedIndex - a.ackedIndex || a.ackedAt - b.ackedAt);
  return best?.[0] ?? null;
}

function canTakeOver(core: Core, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  if (progress === undefined || !core.configuration.voters.includes(id)) return false;
  const isResponsive = core.now - progress.heardAt < core.options.electionMs;
  return isResponsive && progress.recoveringAs === null && progress.mode !== "snapshot";
}

/**
 * For how many election timeouts the leader's disk may lag before leadership is transferred. This
 * is longer than the lag that a snapshot or a burst of writes causes.
 */
const SLOW_DISK_TIMEOUTS = 10;

/**
 * Moves leadership away from a slow disk (§10.2.1 of the thesis). A quorum of the other voters can
 * commit, so clients do not wait for the leader's disk. But unwritten entries pile up in memory,
 * until the leader would refuse writes that the other nodes could handle.
 */
export function transferFromSlowDisk(core: Core, leader: Leader): void {
  const { now, options } = core;
  const isBehind = core.diskLagsAt(now) && core.writingMs(now) >= options.heartbeatMs;
  const timeoutMs = SLOW_DISK_TIMEOUTS * options.electionMs;
  if (isBehind && now - leader.diskKeptUpAt < timeoutMs) return;
  leader.diskKeptUpAt = now;
  if (isBehind) startTransfer(core, null);
}
