/**
 * Measures whether the leader's links make writes time out. Slow disks also delay commits, so the
 * transport must confirm that the bytes wait in the network. Writes are late in two cases:
 *
 * - An entry has waited a request timeout for its commit, and further writes arrive. The time that
 *   the largest entry needs on a sufficient link is added, so a single write causes no election.
 * - Forwarded writes keep arriving slowly. The leader times large ones itself. Small ones share a
 *   stream whose congestion the follower reports. A slow minority does not count, because the slow
 *   links may be its own.
 *
 * While its followers report congestion, a leader refuses takeovers, which could go to another slow
 * member.
 */
import { must } from "../../lib/assert.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { Core } from "./core.ts";
import type { Progress } from "./progress.ts";
import { isQuorum } from "./quorum.ts";
import type { Leader } from "./role.ts";
import type { Congestion, SlowLink } from "./slow-leader-state.ts";
import { asIndex, type NodeId } from "./types.ts";

/** No single write is late on a link of this bandwidth, which is 10 Mbit/s. */
const SUFFICIENT_BYTES_PER_MS = 1_250;
/** Forwarded writes must be slow for this many request timeouts, which excuses a short burst. */
const SLOW_FORWARDING_TIMEOUTS = 1.5;

/** A request from the follower has been arriving for `elapsedMs`. */
export function noteSlowForward(core: Core, from: NodeId, elapsedMs: number): void {
  const progress = core.role.kind === "leader" ? core.role.progress.get(from) : undefined;
  if (progress === undefined) return;
  const { catchUpMs, requestMs } = timeoutsFor(core.options.electionMs);
  // The mark lasts until the follower's next request can be as old.
  if (elapsedMs >= catchUpMs) progress.forwardsSlowlyUntil = core.now + requestMs / 2;
}

/** Small forwarded writes share a stream with the acknowledgements, so both are equally late. */
export function noteCongestedFollower(core: Core, leader: Leader, from: NodeId): void {
  must(leader.progress.get(from), "the follower is unknown").congestedAt = core.now;
  noteSlowForward(core, from, commitWaitMs(core, leader));
}

/** Whether the leader has a quorum, but only with acknowledgements that wait for the network. */
export function awaitsCongestedFollowers(core: Core, leader: Leader): boolean {
  const isCongested = ({ congestedAt }: Progress): boolean =>
    core.now - congestedAt < core.options.electionMs;
  const hasQuorum = hasQuorumWithout(core, leader, () => false);
  return hasQuorum && !hasQuorumWithout(core, leader, isCongested);
}

/** Updates `leader.congestion`. `stalledMs` is how long the process was just paused. */
export function trackCongestion(core: Core, leader: Leader, stalledMs: number): void {
  const { now, log, options } = core;
  const forwardsSlowly = (progress: Progress): boolean => now < progress.forwardsSlowlyUntil;
  const isCongested = (progress: Progress, id: NodeId): boolean =>
    forwardsSlowly(progress) || progress.mode === "snapshot" || options.isCongested?.(id) === true;
  if (hasQuorumWithout(core, leader, isCongested)) {
    leader.congestion = null;
    return;
  }
  leader.congestion ??= { since: now, forwardingSince: now, largestBytes: 0, scannedIndex: 0 };
  const { congestion } = leader;
  congestion.since = Math.min(congestion.since + stalledMs, now);
  congestion.forwardingSince = hasQuorumWithout(core, leader, forwardsSlowly)
    ? now
    : Math.min(congestion.forwardingSince + stalledMs, now);
  const firstIndex = Math.max(congestion.scannedIndex, log.committed) + 1;
  for (let index = firstIndex; index <= log.lastIndex; index++) {
    const { bytes } = log.entryAt(asIndex(index));
    congestion.largestBytes = Math.max(congestion.largestBytes, bytes.length);
  }
  congestion.scannedIndex = log.lastIndex;
}

/** The direction in which the leader's links make writes time out now, if any. */
export function slowLinkOf(core: Core, leader: Leader, congestion: Congestion): SlowLink | null {
  const { now } = core;
  const { peerMs, requestMs } = timeoutsFor(core.options.electionMs);
  if (now - congestion.forwardingSince >= SLOW_FORWARDING_TIMEOUTS * requestMs) return "downlink";
  if (now - congestion.since < requestMs / 2) return null;
  // Without further writes, the backlog ends by itself.
  if (now - leader.proposedAt >= peerMs) return null;
  // One more copy than the followers get allows for other traffic.
  const copies = leader.progress.size + 1;
  const transferMs = (copies * congestion.largestBytes) / SUFFICIENT_BYTES_PER_MS;
  return commitWaitMs(core, leader) >= requestMs + transferMs ? "uplink" : null;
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
