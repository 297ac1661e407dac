/**
 * Replaces a leader that sends heartbeats but cannot commit, if the other voters could. Only they
 * can know that, because the leader may not reach them all. So a follower polls them with a
 * pre-vote, and then asks the leader for a transfer.
 *
 * 1. A follower is stalled if its disk works, and it has waited for a commit for two election
 *    timeouts plus four of its own writes. A large message that is still arriving from the leader
 *    counts as progress. A chunk of a snapshot does so for 20 further timeouts.
 * 2. A stalled follower sends pre-votes to the other voters, and keeps following. A voter grants
 *    one if it has no leader, or is stalled too.
 * 3. With a quorum that excludes the leader, the follower asks the leader for a transfer.
 * 4. The leader agrees if it has not committed what that follower has acknowledged, and nothing
 *    else for an election timeout.
 *
 * A follower that waits for a snapshot gets no entries, so it cannot take over. A hung disk may
 * never deliver that snapshot. Once a write of the leader has hung for 21 election timeouts, the
 * quorum check ignores such followers. A leader that needs them then steps down.
 *
 * Any two majorities overlap, so a stalled leader is in contact with a member of each majority that
 * could commit. A takeover is an ordinary transfer, so lease reads stay safe. Only a write reveals
 * a hung disk, so the leader of an idle cluster is never replaced.
 *
 * Nodes do not relay messages. A leader that can commit stays the leader, and a member that has no
 * link to it is not ready.
 */
import type { Core } from "./core.ts";
import type { MessageOf } from "./message.ts";
import { tally } from "./quorum.ts";
import type { Follower, Leader } from "./role.ts";
import { startTransfer } from "./transfer.ts";
import type { NodeId, Position } from "./types.ts";

/** Whether this follower has long waited for the commit of `last`, although its own disk works. */
export function isStalledBefore(core: Core, last: Position): boolean {
  const { role, log, now, commitTimer, options } = core;
  // A silent leader is replaced by an election, which polls would only delay.
  if (role.kind !== "follower" || !core.hasLiveLeader) return false;
  if (last.term !== core.term || last.index <= log.committed) return false;
  const allowedMs = core.electionTimer.timeoutMs(commitTimer.equalDiskMs);
  if (commitTimer.phase === "writing" || core.writingMs(now) >= allowedMs) return false;
  return commitTimer.stalledMs(now) >= allowedMs + options.electionMs;
}

/** A leader is not stalled while its entries are on their way. A takeover would send them again. */
export function onArriving(core: Core, from: NodeId): void {
  if (core.leader === from) core.commitTimer.expectProgressBy(core.now);
}

/** Polls once in each election timeout. The node keeps following, so reads continue. */
export function pollIfStalled(core: Core, role: Follower): void {
  const { lastIndex, lastTerm } = core.log;
  if (!isStalledBefore(core, { index: lastIndex, term: lastTerm }) || !core.mayCampaign) return;
  if (role.poll !== undefined && core.now - role.poll.at < core.electionTimer.timeoutMs()) return;
  core.round += 1;
  role.poll = { at: core.now, votes: new Map([[core.id, true]]) };
  for (const id of core.otherVoters.filter((voter) => voter !== role.leader)) {
    core.send(id, { type: "preVote", round: core.round, lastIndex, lastTerm });
  }
}

export function onPollResponse(core: Core, role: Follower, m: MessageOf<"preVoteResponse">): void {
  const { poll, leader } = role;
  if (poll === undefined || leader === null || m.round !== core.round) return;
  poll.votes.set(m.from, m.granted);
  if (tally(core.configuration, poll.votes) === "won") core.send(leader, { type: "timeoutNow" });
}

/** The leader must be stalled too. On a slow link, followers only learn of its commits late. */
export function onTakeoverRequest(core: Core, leader: Leader, from: NodeId): void {
  const isAhead = (leader.progress.get(from)?.ackedIndex ?? 0) > core.log.committed;
  const isStalled = core.commitTimer.stalledMs(core.now) >= core.options.electionMs;
  if (isAhead && isStalled) startTransfer(core, from);
}
