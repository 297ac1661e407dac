/**
 * The candidate role: pre-vote, election and vote counting.
 *
 * An election needs two syncs in a row, and these rules let it finish at any speed:
 * - A node campaigns only while it has no pending write. It grants no pre-vote while it saves a
 *   term or a vote.
 * - A candidate repeats its request until a quorum has responded.
 * - After saving a vote, a node extends its election timeout by twice the time of that write, up to
 *   20 timeouts.
 * - To avoid a split vote, a node that grants a pre-vote delays its own by a heartbeat interval. If
 *   two cross, the node with the later name gives way.
 */
import type { Core } from "./core.ts";
import { becomeLeader } from "./leader.ts";
import type { LeaderLoss } from "./leader-loss.ts";
import { isVoter } from "./membership.ts";
import type { MessageOf } from "./message.ts";
import { isQuorum, tally } from "./quorum.ts";
import type { Candidate } from "./role.ts";
import { onPollResponse } from "./takeover.ts";
import { asTerm, type NodeId } from "./types.ts";

/**
 * Starts a new campaign, unless this node is a candidate to which no quorum has responded yet. Any
 * election needs one of the silent voters, whose disk may still be saving its vote. So the
 * candidate repeats its request, however long that takes.
 */
export function onElectionTimeout(core: Core): void {
  const { role, configuration } = core;
  core.leaderLoss = null;
  core.electionTimer.reset(core.now);
  if (role.kind !== "candidate") return startPreVote(core);
  if (isQuorum(configuration, (id) => role.votes.has(id))) startPreVote(core);
  else requestVotes(core, core.otherVoters, false);
}

/** Sends the requests of an early election when they are due. See leader-loss.ts. */
export function advanceEarlyElection(core: Core, loss: LeaderLoss): void {
  if (!core.mayCampaign || core.isWriting) return;
  // The node's own vote must not break a promise either.
  loss.postpone(core.mayVoteAt);
  if (core.now >= loss.askAt) {
    loss.scheduleRetry(core.now, core.options.random);
    askEarly(core, loss);
  }
  core.requestTick(loss.askAt);
}

/**
 * A voter refuses a pre-vote, and ignores a vote, until it has lost the leader too. A repeated
 * pre-vote keeps its round, so that slow responses still count. It also goes to those that have
 * granted it, because they may have heard from the leader since.
 */
function askEarly(core: Core, loss: LeaderLoss): void {
  const { role } = core;
  if (role.kind === "candidate") {
    const silent = core.otherVoters.filter((id) => !role.votes.has(id));
    return requestVotes(core, silent, false);
  }
  if (loss.preVotes === null) core.round += 1;
  loss.preVotes ??= new Map();
  requestPreVotes(core);
  countEarlyPreVote(core, loss, { from: core.id, granted: true });
}

function countEarlyPreVote(
  core: Core,
  loss: LeaderLoss,
  { from, granted }: Pick<MessageOf<"preVoteResponse">, "from" | "granted">,
): void {
  const { preVotes } = loss;
  if (preVotes === null || !core.mayCampaign) return;
  preVotes.set(from, granted);
  if (tally(core.configuration, preVotes) !== "won") return;
  loss.preVotes = null;
  campaign(core, false);
}

/**
 * Starts a campaign with a pre-vote (§9.6 of the thesis), so that only a node that could win starts
 * a new term. A pre-vote changes no state, so the node's own pre-vote needs no disk write.
 */
function startPreVote(core: Core): void {
  core.round += 1;
  const votes = new Map([[core.id, true]]);
  core.role = { kind: "precandidate", round: core.round, votes };
  requestPreVotes(core);
  countPreVotes(core, votes);
}

function requestPreVotes(core: Core): void {
  const { lastIndex, lastTerm } = core.log;
  for (const peer of core.otherVoters) {
    core.send(peer, { type: "preVote", round: core.round, lastIndex, lastTerm });
  }
}

export function onPreVoteResponse(core: Core, m: MessageOf<"preVoteResponse">): void {
  if (core.leaderLoss !== null && m.round === core.round)
    return countEarlyPreVote(core, core.leaderLoss, m);
  if (core.role.kind === "follower") return onPollResponse(core, core.role, m);
  if (core.role.kind !== "precandidate" || core.role.round !== m.round) return;
  if (!isVoter(core.configuration, m.from)) return;
  core.role.votes.set(m.from, m.granted);
  countPreVotes(core, core.role.votes);
}

export function onVoteResponse(core: Core, m: MessageOf<"voteResponse">): void {
  if (core.role.kind !== "candidate" || !isVoter(core.configuration, m.from)) return;
  core.role.votes.set(m.from, m.granted);
  core.times.note(core.log.lastTerm, m.time, core.log);
  countVotes(core, core.role);
}

/** Like any other vote, the candidate's own vote counts only once it is durable. */
export function countOwnVote(core: Core): void {
  if (core.role.kind !== "candidate" || !core.termIsDurable) return;
  core.role.votes.set(core.id, true);
  countVotes(core, core.role);
}

function countPreVotes(core: Core, votes: ReadonlyMap<NodeId, boolean>): void {
  const result = tally(core.configuration, votes);
  if (result === "won") campaign(core, false);
  else if (result === "lost") core.becomeFollower(core.term);
}

/**
 * Starts an election (§5.2). The requests are sent when the new term and the node's own vote are on
 * disk. `isTransfer` is true if the leader has asked this node to campaign.
 */
export function campaign(core: Core, isTransfer: boolean): void {
  core.setHardState(asTerm(core.term + 1), core.id);
  core.role = { kind: "candidate", votes: new Map() };
  core.heardLeaderAt = null;
  core.electionTimer.reset(core.now);
  requestVotes(core, core.otherVoters, isTransfer);
}

function requestVotes(core: Core, voters: readonly NodeId[], isTransfer: boolean): void {
  const { lastIndex, lastTerm } = core.log;
  for (const peer of voters) {
    core.sendAfterPersist(peer, { type: "vote", lastIndex, lastTerm, isTransfer });
  }
}

function countVotes(core: Core, role: Candidate): void {
  const result = tally(core.configuration, role.votes);
  if (result === "won" && core.termIsDurable) becomeLeader(core);
  else if (core.leaderLoss !== null) retryIfSplit(core, role, core.leaderLoss);
  else if (result === "lost") core.becomeFollower(core.term);
}

/**
 * Ends an early election that this node has not won, once all reachable voters have responded. An
 * earlier retry could depose a rival that is still waiting for its last vote.
 */
function retryIfSplit(core: Core, { votes }: Candidate, loss: LeaderLoss): void {
  const isAwaited = (id: NodeId): boolean => !votes.has(id) && loss.mayRespond(id);
  if (isAwaited(core.id) || core.otherVoters.some(isAwaited)) return;
  core.becomeFollower(core.term);
  loss.scheduleRetry(core.now, core.options.random);
}
