/**
 * Moves leadership away from a slow disk or a slow link (docs/DESIGN-NOTES.md#slow-leaders).
 *
 * A leader cannot tell whether only its own link is slow, so it lets another member try. It
 * *resigns*: it steps down, and tells the voters which leaders have done so in a row. Once every
 * majority contains one of those, no majority is faster, and the leader stays.
 */
import { timeoutsFor } from "../../lib/timeouts.ts";
import { slowLinkOf, trackCongestion } from "./congestion.ts";
import type { Core } from "./core.ts";
import type { MessageOf } from "./message.ts";
import { isQuorum } from "./quorum.ts";
import type { Leader } from "./role.ts";
import type { Series } from "./slow-leader-state.ts";
import { mostUpToDate, startTransfer, stepDown } from "./transfer.ts";
import { asIndex, type NodeId } from "./types.ts";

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

/**
 * A transfer would wait for the backlog, so the leader steps down instead. The successor replaces
 * the entries that it lacks, and none of those is committed.
 */
export function resignFromSlowLink(core: Core, leader: Leader, stalledMs: number): void {
  trackCongestion(core, leader, stalledMs);
  if (leader.congestion === null) return endSeriesIfFaster(core, leader);
  leader.trial = null;
  const cause = slowLinkOf(core, leader, leader.congestion);
  if (cause === null) return;
  const { members, failures } = seriesWithSelf(core);
  const successor = successorOutside(core, leader, members);
  core.slowLeader = { cause, successor };
  if (successor === null) return;
  const backlogBytes = cause === "uplink" ? uncommittedBytes(core) : 0;
  const series = { members, failures, backlogBytes };
  core.resignation = { ...series, term: core.term, at: core.now };
  for (const id of core.otherVoters) core.send(id, { type: "resigned", ...series });
  stepDown(core, leader, successor);
}

export function noteResignation(core: Core, m: MessageOf<"resigned">): void {
  const { members, failures, backlogBytes, term } = m;
  // The message can arrive twice, and on a slow link even after this node has been elected.
  if (term <= (core.resignation?.term ?? 0)) return;
  core.resignation = { members, failures, backlogBytes, term, at: core.now };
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
 * If a member of the series is the next leader, the others could not elect one of their own. They
 * then count as tried, because each further attempt would leave the cluster without a leader.
 */
export function noteElected(core: Core): void {
  const { resignation } = core;
  if (resignation === null || !resignation.members.includes(core.id)) return;
  if (core.log.lastTerm > resignation.term) return;
  core.resignation = { ...resignation, members: core.otherVoters };
}

/**
 * The series ends when a leader has carried its predecessor's backlog without congestion. A quiet
 * time proves nothing, because the next burst of writes would then start a new series.
 */
function endSeriesIfFaster(core: Core, leader: Leader): void {
  const { now, resignation } = core;
  if (resignation === null || resignation.backlogBytes === 0) return;
  const { proposedBytes, progress } = leader;
  // Its responses wait behind its backlog, so at first a predecessor gets no entries. That relieves
  // the link of an equally slow leader.
  if (resignation.members.some((id) => progress.get(id)?.mode === "probe")) leader.trial = null;
  const trial = (leader.trial ??= { startedAt: now, proposedBytes });
  if (now - trial.startedAt < timeoutsFor(core.options.electionMs).silenceMs) return;
  leader.trial = null;
  if (proposedBytes - trial.proposedBytes < resignation.backlogBytes) return;
  core.resignation = { ...resignation, members: [], backlogBytes: 0 };
}

/** Links can recover unnoticed, so a new series starts after a backoff. */
function seriesWithSelf(core: Core): Omit<Series, "backlogBytes"> {
  const { id, now, options, resignation, otherVoters } = core;
  const first = { members: [id], failures: 0 };
  if (resignation === null || resignation.members.length === 0) return first;
  const { members, failures, at } = resignation;
  const backoffMs = 2 * timeoutsFor(options.electionMs).absenceMs * 2 ** failures;
  if (now - at >= BACKOFF_RESET_FACTOR * backoffMs) return first;
  if (now - at >= backoffMs)
    return { members: [id], failures: Math.min(failures + 1, BACKOFF_DOUBLINGS_MAX) };
  return { members: [...otherVoters.filter((voter) => members.includes(voter)), id], failures };
}

function uncommittedBytes({ log }: Core): number {
  let bytes = 0;
  for (let index = log.committed + 1; index <= log.lastIndex; index++)
    bytes += log.entryAt(asIndex(index)).bytes.length;
  return bytes;
}

/** Returns null unless the remaining voters can elect the successor by themselves. */
function successorOutside(core: Core, leader: Leader, tried: readonly NodeId[]): NodeId | null {
  const remains = (id: NodeId): boolean =>
    !tried.includes(id) &&
    leader.progress.get(id)?.canVote(core.now, core.options.electionMs) === true;
  return isQuorum(core.configuration, remains) ? mostUpToDate(core, leader, tried) : null;
}
