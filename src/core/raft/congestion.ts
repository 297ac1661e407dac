/**
 * Measures whether the leader's links make writes time out.
 *
 * Writes are *late* if they fail in the queue of a node, or wait for a request timeout.
 *
 * Slow disks also make writes late, so a link must be confirmed as *congested*. Either the
 * transport has a backlog for the follower, or the follower's writes are late although the leader
 * has sent it all entries. A congested minority does not count, because the slow links may be its
 * own.
 *
 * While every quorum needs a congested link, a leader refuses takeovers, which could go to another
 * slow member.
 */
import { must } from "../../lib/assert.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { Core } from "./core.ts";
import type { Progress } from "./progress.ts";
import { isQuorum } from "./quorum.ts";
import type { Leader } from "./role.ts";
import type { Congestion } from "./slow-leader-state.ts";
import { asIndex, type NodeId } from "./types.ts";

/** No single write is late on a link of this bandwidth, which is 10 Mbit/s. */
const SUFFICIENT_BYTES_PER_MS = 1_250;
/** An overload is lasting after this many request timeouts, which excuses a short burst. */
const LASTING_TIMEOUTS = 1.5;

/** Writes are late in the queue of this member, which may be the leader itself. */
export function noteLateWrites(core: Core, member: NodeId, now: number): void {
  if (core.role.kind !== "leader") return;
  core.role.lateWritesAt = now;
  const progress = core.role.progress.get(member);
  // Unsent entries wait for the follower's disk, unless the transport has a backlog.
  if (progress !== undefined && progress.nextIndex > core.log.lastIndex)
    progress.forwardsSlowlyUntil = now + gapMs(core);
}

/** A request from the follower has been arriving for `elapsedMs`. */
export function noteSlowForward(core: Core, from: NodeId, elapsedMs: number): void {
  if (core.role.kind !== "leader") return;
  const progress = core.role.progress.get(from);
  if (progress === undefined || elapsedMs < timeoutsFor(core.options.electionMs).catchUpMs) return;
  core.role.lateWritesAt = core.now;
  progress.forwardsSlowlyUntil = core.now + gapMs(core);
}

/** Small forwarded writes share a stream with the acknowledgements, so both are equally late. */
export function noteCongestedFollower(core: Core, leader: Leader, from: NodeId): void {
  must(leader.progress.get(from), "the follower is unknown").congestedAt = core.now;
  noteSlowForward(core, from, commitWaitMs(core, leader));
}

/** Whether the leader has a quorum, but only with messages that wait for the network. */
export function awaitsCongestedFollowers(core: Core, leader: Leader): boolean {
  const isCongested = ({ congestedAt }: Progress, id: NodeId): boolean =>
    core.now - congestedAt < core.options.electionMs || hasBacklog(core, id);
  const hasQuorum = hasQuorumWithout(core, leader, () => false);
  return hasQuorum && !hasQuorumWithout(core, leader, isCongested);
}

/** Updates `leader.congestion`. `stalledMs` is how long the process was just paused. */
export function trackCongestion(core: Core, leader: Leader, stalledMs: number): void {
  const { now, log, options } = core;
  const { peerMs, requestMs } = timeoutsFor(options.electionMs);
  // Without further writes, a backlog in the log ends by itself.
  if (now - leader.proposedAt < peerMs && commitWaitMs(core, leader) >= requestMs)
    leader.lateWritesAt = now;
  if (leader.congestion === null && now - leader.lateWritesAt >= peerMs) return;
  const isCongested = (progress: Progress, id: NodeId): boolean =>
    now < progress.forwardsSlowlyUntil || progress.mode === "snapshot" || hasBacklog(core, id);
  if (!hasQuorumWithout(core, leader, isCongested)) {
    leader.congestion ??= startCongestion(core, leader);
    leader.congestion.seenAt = now;
  }
  const { congestion } = leader;
  if (congestion === null) return;
  congestion.since = Math.min(congestion.since + stalledMs, now);
  const firstIndex = Math.max(congestion.scannedIndex, log.committed) + 1;
  for (let index = firstIndex; index <= log.lastIndex; index++) {
    const { bytes } = log.entryAt(asIndex(index));
    congestion.largestBytes = Math.max(congestion.largestBytes, bytes.length);
  }
  congestion.scannedIndex = log.lastIndex;
  if (now - congestion.seenAt >= gapMs(core)) leader.congestion = null;
}

function startCongestion(core: Core, leader: Leader): Congestion {
  const { now } = core;
  const start = { since: now, committedBytes: committedBytes(core, leader) };
  return { ...start, seenAt: now, largestBytes: 0, scannedIndex: 0 };
}

/**
 * Whether writes are still late after a lasting congestion. The time that the largest entry needs
 * on a sufficient link is added, so a single write causes no election.
 */
export function isOverloaded(core: Core, leader: Leader, congestion: Congestion): boolean {
  const { peerMs, requestMs } = timeoutsFor(core.options.electionMs);
  if (core.now - leader.lateWritesAt >= peerMs) return false;
  // One more copy than the followers get allows for other traffic.
  const copies = leader.progress.size + 1;
  const transferMs = (copies * congestion.largestBytes) / SUFFICIENT_BYTES_PER_MS;
  const lastedMs = Math.min(congestion.seenAt, leader.lateWritesAt) - congestion.since;
  return lastedMs >= LASTING_TIMEOUTS * requestMs + transferMs;
}

/**
 * What the leader's congested links have carried, scaled to the time `ms`. `pendingBytes` is the
 * part of the uncommitted entries that is assumed to have crossed them too.
 */
export function carriedBytes(
  core: Core,
  leader: Leader,
  { ms, pendingBytes }: { readonly ms: number; readonly pendingBytes: number },
): number {
  const congestion = must(leader.congestion, "the links are not congested");
  const bytes = committedBytes(core, leader) - congestion.committedBytes + pendingBytes;
  return Math.max(1, Math.ceil((bytes * ms) / (core.now - congestion.since)));
}

/** The size of the commands that this leader has committed, apart from a constant. */
export function committedBytes({ log }: Core, leader: Leader): number {
  return leader.proposedBytes - log.bytesAfter(log.committed);
}

/** A node's queue lets writes wait on the links for twice this time. */
function hasBacklog({ options }: Core, id: NodeId): boolean {
  return (options.probeBacklog?.(id).ms ?? 0) >= timeoutsFor(options.electionMs).peerMs / 4;
}

/** Signs of congestion belong together if they are at most this far apart. */
function gapMs(core: Core): number {
  return timeoutsFor(core.options.electionMs).requestMs / 2;
}

/** How long the oldest uncommitted entry has waited at this leader. */
function commitWaitMs(core: Core, leader: Leader): number {
  const { log } = core;
  if (log.committed === log.lastIndex) return 0;
  const { time } = log.entryAt(asIndex(log.committed + 1));
  return core.clusterTime() - Math.max(time, leader.timeAtStart);
}

/** Whether the leader has a quorum of responsive voters without the affected ones. */
function hasQuorumWithout(
  core: Core,
  leader: Leader,
  isAffected: (progress: Progress, id: NodeId) => boolean,
): boolean {
  return isQuorum(core.configuration, (id) => {
    const progress = leader.progress.get(id);
    if (progress === undefined) return id === core.id;
    return progress.canVote(core.now, core.options.electionMs) && !isAffected(progress, id);
  });
}
