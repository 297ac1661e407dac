/**
 * Moves leadership away from a slow disk or a slow link (docs/DESIGN-NOTES.md#slow-leaders).
 *
 * A leader cannot tell whether only its own link is slow, so it lets another member try. It
 * *resigns*: it steps down, and tells the voters which leaders have done so in a row. Once every
 * majority contains one of those, no majority is faster. The leader then stays, unless one of its
 * predecessors was much faster.
 */
import type { Millis } from "../../lib/clock.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import { carriedBytes, committedBytes, isOverloaded, trackCongestion } from "./congestion.ts";
import type { Core } from "./core.ts";
import type { MessageOf } from "./message.ts";
import { isQuorum } from "./quorum.ts";
import type { Leader, Transfer } from "./role.ts";
import type { Handover, Series } from "./slow-leader-state.ts";
import { hasWholeLog, mostUpToDate, resign, startTransfer } from "./transfer.ts";
import type { NodeId } from "./types.ts";

/**
 * For how many election timeouts the leader's disk may lag before leadership is transferred. This
 * is longer than the lag that a snapshot or a burst of writes causes.
 */
const SLOW_DISK_TIMEOUTS = 10;
/** For how many election timeouts the members of a series let the others campaign. */
const ABSTENTION_TIMEOUTS = 10;
/** The backoff after a failed series starts at two minutes, and doubles this often. */
const BACKOFF_DOUBLINGS_MAX = 5;
/** After this many times the backoff, a slow leader counts as a new problem. */
const BACKOFF_RESET_FACTOR = 4;
/** A leader is faster if it carries this multiple. Equal links can measure a little differently. */
const FASTER_RATIO = 1.25;
/** A predecessor that has carried this multiple is worth another election. */
const MUCH_FASTER_RATIO = 2;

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
  if (!isBehind) return;
  const started = startTransfer(core, null);
  if (typeof started !== "string") core.slowLeader = { cause: "disk", successor: started.target };
}

/** Starts or ends a handover. `stalledMs` is how long the process was just paused. */
export function resignFromSlowLink(core: Core, leader: Leader, stalledMs: number): void {
  trackCongestion(core, leader, stalledMs);
  const { congestion, transfer } = leader;
  if (transfer !== null) return endOverdueHandover(core, leader, transfer);
  if (congestion === null) return endSeriesIfFaster(core, leader);
  leader.trial = null;
  if (!isOverloaded(core, leader, congestion)) return;
  const carried = (pendingBytes: number): number =>
    carriedBytes(core, leader, { ms: trialMs(core), pendingBytes });
  const series = seriesWithSelf(core, carried(congestion.largestBytes));
  // Entries are committed in batches, so all uncommitted ones may have almost arrived.
  const mostBytes = carried(core.log.bytesAfter(core.log.committed));
  const isMuchSlower = series.backlogBytes > MUCH_FASTER_RATIO * mostBytes;
  const fastest = isMuchSlower ? series.members.at(-1) : undefined;
  const target = successorOutside(core, leader, series.members) ?? fastest;
  const hasStarted = target !== undefined && startHandover(core, leader, { target, series });
  core.slowLeader = { cause: "link", successor: hasStarted ? target : null };
}

/**
 * The leader resigns when a quorum has received its backlog, and the target has the whole log. No
 * write is then lost, and the target is sure to win the election. Returns false if the target
 * cannot take over.
 */
function startHandover(core: Core, leader: Leader, { target, series }: Handover): boolean {
  if (typeof startTransfer(core, target) === "string") return false;
  const { catchUpMs, requestMs } = timeoutsFor(core.options.electionMs);
  const until = (core.now + (series.members.includes(target) ? requestMs : catchUpMs)) as Millis;
  const resignation = { series, backlogEnd: core.log.lastIndex };
  leader.transfer = { target, until, askAt: core.now, resignation };
  return true;
}

/**
 * If the backlog takes too long, the leader resigns anyway. Its successor replaces the entries that
 * it lacks, and none of those is committed. A return to a predecessor that lacks entries is given
 * up for good instead, because another slow member could win the election.
 */
function endOverdueHandover(core: Core, leader: Leader, transfer: Transfer): void {
  if (transfer.resignation === undefined || core.now < transfer.until) return;
  const { series } = transfer.resignation;
  leader.transfer = null;
  const successor = hasWholeLog(core, leader, transfer.target)
    ? transfer.target
    : successorOutside(core, leader, series.members);
  if (successor !== null) return resign(core, leader, { series, target: successor });
  core.resignation &&= { ...core.resignation, backlogBytes: 0 };
}

export function noteResignation(core: Core, m: MessageOf<"resigned">): void {
  const { members, failures, backlogBytes, term } = m;
  // The message can arrive twice, and on a slow link even after this node has been elected.
  if (term <= (core.resignation?.term ?? 0)) return;
  core.resignation = { members, failures, backlogBytes, term, at: core.now };
}

/** Whether this node has led the current term, and resigned. */
export function hasResigned(core: Core): boolean {
  return core.resignation?.term === core.term && core.vote === core.id;
}

/** A leader that has resigned has the longest log, so it would win the next election. */
export function abstainsFromCampaign(core: Core): boolean {
  const { resignation, options, electionTimer, commitTimer } = core;
  if (resignation === null || !resignation.members.includes(core.id)) return false;
  if (core.log.lastTerm > resignation.term) return false;
  const extensionMs = ABSTENTION_TIMEOUTS * options.electionMs + commitTimer.equalDiskMs;
  return core.now - resignation.at < electionTimer.timeoutMs(extensionMs);
}

/**
 * If a member of the series is the next leader, it is the fastest, or the others could not elect
 * one of their own. They then count as tried, because a further attempt would only cause an outage.
 */
export function noteElected(core: Core): void {
  const { resignation } = core;
  if (resignation === null || !resignation.members.includes(core.id)) return;
  if (core.log.lastTerm > resignation.term) return;
  core.resignation = { ...resignation, members: [...core.otherVoters, core.id] };
}

/**
 * The series ends when a leader has carried clearly more than its predecessors can. A quiet time
 * proves nothing, because the next burst of writes would then start a new series.
 */
function endSeriesIfFaster(core: Core, leader: Leader): void {
  const { now, resignation } = core;
  if (resignation === null || resignation.backlogBytes === 0) return;
  // Its responses wait behind its backlog, so at first a predecessor gets no entries. That relieves
  // the link of an equally slow leader.
  if (resignation.members.some((id) => leader.progress.get(id)?.mode === "probe"))
    leader.trial = null;
  const bytes = committedBytes(core, leader);
  const trial = (leader.trial ??= { since: now, committedBytes: bytes });
  if (now - trial.since < trialMs(core)) return;
  leader.trial = null;
  if (bytes - trial.committedBytes < FASTER_RATIO * resignation.backlogBytes) return;
  core.resignation = { ...resignation, members: [], backlogBytes: 0 };
}

function trialMs(core: Core): number {
  return timeoutsFor(core.options.electionMs).silenceMs;
}

/** Links can recover unnoticed, so a new series starts after a backoff. */
function seriesWithSelf(core: Core, ownBytes: number): Series {
  const { id, now, options, resignation, otherVoters } = core;
  const first = { members: [id], failures: 0, backlogBytes: ownBytes };
  if (resignation === null || resignation.members.length === 0) return first;
  const { members, failures, backlogBytes, at } = resignation;
  const backoffMs = 2 * timeoutsFor(options.electionMs).absenceMs * 2 ** failures;
  if (now - at >= BACKOFF_RESET_FACTOR * backoffMs) return first;
  if (now - at >= backoffMs)
    return { ...first, failures: Math.min(failures + 1, BACKOFF_DOUBLINGS_MAX) };
  const others = members.filter((member) => otherVoters.includes(member));
  const isFastest = ownBytes >= backlogBytes || members.at(-1) === id;
  if (!isFastest) return { members: [id, ...others], failures, backlogBytes };
  return { members: [...others, id], failures, backlogBytes: ownBytes };
}

/** Returns null unless the remaining voters can elect the successor by themselves. */
function successorOutside(core: Core, leader: Leader, tried: readonly NodeId[]): NodeId | null {
  const remains = (id: NodeId): boolean =>
    !tried.includes(id) &&
    leader.progress.get(id)?.canVote(core.now, core.options.electionMs) === true;
  return isQuorum(core.configuration, remains) ? mostUpToDate(core, leader, tried) : null;
}
