/** Planted bugs: elections and timers. */
import type { Mutation } from "../mutation.ts";

const candidate = "src/core/raft/candidate.ts";
const core = "src/core/raft/core.ts";
const follower = "src/core/raft/follower.ts";
const leader = "src/core/raft/leader.ts";
const raft = "src/core/raft/raft.ts";
const identity = "src/net/peer/wire/identity.ts";
const early = ["test/verify/sim/early-election.slow.test.ts"];

export const elections: readonly Mutation[] = [
  {
    id: "E1-vote-before-disk",
    breaks: "A vote is sent before it is durable.",
    edits: [
      {
        file: follower,
        from: 'core.sendAfterPersist(m.from, { type: "voteResponse", granted: true, time });',
        to: 'core.send(m.from, { type: "voteResponse", granted: true, time });',
      },
    ],
  },
  {
    id: "E1-vote-never-saved",
    breaks: "A vote is kept in memory only.",
    edits: [
      {
        file: follower,
        from: "core.setHardState(core.term, m.from);",
        to: "core.vote = m.from;",
      },
    ],
  },
  {
    id: "E1-two-votes",
    breaks: "A node grants a second vote in the same term.",
    edits: [
      {
        file: follower,
        from: "const mayGrant = core.vote === m.from || isFree;",
        to: "const mayGrant = true;",
      },
    ],
  },
  {
    id: "E1-promises-pass-writes",
    breaks: "A response that needs no write of its own is sent before earlier writes are durable.",
    edits: [
      {
        file: "src/core/driver/node.ts",
        from: "if (write === null && promises.length === 0) return;",
        to: "if (write === null) return this.send(promises);",
      },
    ],
  },
  {
    id: "E2-own-vote-before-disk",
    breaks: "A candidate counts its own vote and becomes the leader before that vote is durable.",
    edits: [
      {
        file: candidate,
        from: 'core.role = { kind: "candidate", votes: new Map() };',
        to: 'core.role = { kind: "candidate", votes: new Map([[core.id, true]]) };',
      },
      {
        file: candidate,
        from: 'core.sendAfterPersist(peer, { type: "vote", lastIndex, lastTerm, isTransfer });',
        to: 'core.send(peer, { type: "vote", lastIndex, lastTerm, isTransfer });',
      },
      {
        file: candidate,
        from: 'if (result === "won" && core.termIsDurable) becomeLeader(core);',
        to: 'if (result === "won") becomeLeader(core);',
      },
      {
        file: leader,
        from: '  assert(core.termIsDurable, "cannot lead a term that is not on disk");\n',
        to: "",
      },
    ],
  },
  {
    id: "E2-request-before-disk",
    breaks: "A candidate asks for votes before its own term and vote are on disk.",
    edits: [
      {
        file: candidate,
        from: 'core.sendAfterPersist(peer, { type: "vote", lastIndex, lastTerm, isTransfer });',
        to: 'core.send(peer, { type: "vote", lastIndex, lastTerm, isTransfer });',
      },
    ],
  },
  {
    id: "E3-late-vote",
    breaks: "A vote from an older term counts in the current one.",
    edits: [
      {
        file: raft,
        from: "if (m.term < core.term) return this.onStaleMessage(m);",
        to: 'if (m.term < core.term && m.type !== "voteResponse") return this.onStaleMessage(m);',
      },
    ],
  },
  {
    id: "E3-late-prevote",
    breaks: "A response to an older pre-vote round counts in the current one.",
    edits: [
      {
        file: candidate,
        from: 'core.role.kind !== "precandidate" || core.role.round !== m.round',
        to: 'core.role.kind !== "precandidate"',
      },
    ],
  },
  {
    id: "E4-length-before-term",
    breaks: "The longer log wins, although its last entry has an older term.",
    edits: [
      {
        file: follower,
        from: "if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;",
        to: "if (candidate.lastIndex !== lastIndex) return candidate.lastIndex > lastIndex;",
      },
      {
        file: follower,
        from: "return candidate.lastIndex >= lastIndex;",
        to: "return candidate.lastTerm >= lastTerm;",
      },
    ],
  },
  {
    id: "E4-any-log-wins",
    breaks: "Votes and pre-votes are granted without comparing logs.",
    edits: [
      {
        file: follower,
        from: "if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;",
        to: "void lastTerm;",
      },
      {
        file: follower,
        from: "return candidate.lastIndex >= lastIndex;",
        to: "return lastIndex >= 0;",
      },
    ],
  },
  {
    id: "E5-no-prevote",
    breaks: "A partitioned node increments its term without a pre-vote.",
    edits: [
      {
        file: candidate,
        from: `  countPreVotes(core, votes);
`,
        to: "  campaign(core, false);\n",
      },
    ],
    tests: ["test/integration/partition.e2e.test.ts"],
  },
  {
    id: "E6-prevote-despite-leader",
    breaks: "A node with a live leader grants a pre-vote.",
    edits: [
      {
        file: follower,
        from: "!core.isSavingTermOrVote && mayVote(core, false)",
        to: "core.termIsDurable",
      },
    ],
  },
  {
    id: "E6-vote-despite-leader",
    breaks: "A vote request raises the term of a node with a live leader.",
    edits: [
      {
        file: raft,
        from: "m.term > core.term && !mayVote(core, m.isTransfer)) return;",
        to: "m.term < 0 && !mayVote(core, m.isTransfer)) return;",
      },
    ],
  },
  {
    id: "E6-resigned-leader-is-heard",
    breaks: "Duplicate messages from a leader that stepped down keep its followers from voting.",
    edits: [
      {
        file: follower,
        from: `  if (core.steppedDown.has(leader)) return true;
`,
        to: "",
      },
    ],
  },
  {
    id: "E7-no-check-of-quorum",
    breaks: "A leader without contact to a quorum does not step down.",
    edits: [
      {
        file: leader,
        from: "silence >= core.electionTimer.timeoutMs()",
        to: "silence < 0",
      },
    ],
    tests: ["test/integration/partition.e2e.test.ts"],
  },
  {
    id: "E10-refusal-resets-timer",
    breaks: "Denying a vote resets the node's election timer.",
    edits: [
      {
        file: follower,
        from: "!mayGrant || !isUpToDate(core, m)) {\n",
        to: `!mayGrant || !isUpToDate(core, m)) {
    core.electionTimer.reset(core.now);
`,
      },
    ],
  },
  {
    id: "E10-old-leader-resets-timer",
    breaks: "A leader of an older term keeps the node from campaigning.",
    edits: [
      {
        file: raft,
        from: '      core.reply(m.from, { type: "higherTerm" });\n',
        to: `      core.electionTimer.reset(core.now);
      core.reply(m.from, { type: "higherTerm" });
`,
      },
    ],
  },
  {
    id: "E11-equal-timers",
    breaks: "Election timeouts are not randomized.",
    edits: [
      {
        file: "src/core/raft/election-timer.ts",
        from: " + random.below(electionMs)",
        to: "",
      },
    ],
  },
  {
    id: "E12-restarted-voter-forgets",
    breaks: "A restarted node votes at once, although it may have just heard from the leader.",
    edits: [
      {
        file: core,
        from: "(restarted ? now + options.electionMs : now) as Millis",
        to: "(restarted ? now : now) as Millis",
      },
    ],
  },
  {
    id: "E13-timers-before-sockets",
    breaks: "After a pause, the election timer fires before queued heartbeats are read.",
    edits: [
      {
        file: "src/core/driver/node.ts",
        from: "for (const input of inputs) raft.step(input, now);\n    this.ticker.step(now);",
        to: "this.ticker.step(now);\n    for (const input of inputs) raft.step(input, now);",
      },
    ],
    tests: ["test/core/driver/ticker.test.ts"],
  },
  {
    id: "E13-pause-is-others-fault",
    breaks: "A paused process counts its own pause toward the election timeout.",
    edits: [
      {
        file: core,
        from: "if (gap <= STALL_TICKS * tickMs) return 0;",
        to: "if (gap <= Number.POSITIVE_INFINITY) return 0;",
      },
    ],
  },
  {
    id: "E13-slow-process-waits-for-ever",
    breaks: "A process that pauses repeatedly never campaigns.",
    edits: [{ file: core, from: "gap - heartbeatMs)", to: "gap - tickMs)" }],
  },
  {
    id: "E14-hung-disk-leads",
    breaks: "A leader whose disk hangs does not step down.",
    edits: [
      {
        file: leader,
        from: `  if (core.diskHangsAt(core.now)) return stepDown(core, leader);
`,
        to: "",
      },
    ],
  },
  {
    id: "E14-hung-disk-keeps-it-to-itself",
    breaks: "A leader whose disk hangs steps down without asking another node to campaign.",
    edits: [
      {
        file: leader,
        from: "return stepDown(core, leader);",
        to: "return core.becomeFollower(core.term);",
      },
    ],
  },
  {
    id: "E14-hung-disk-campaigns",
    breaks: "A node whose disk hangs campaigns.",
    edits: [
      {
        file: follower,
        from: "core.mayCampaign && !core.isWriting",
        to: "core.mayCampaign",
      },
    ],
  },
  {
    id: "E21-id-waits-for-replay",
    breaks: "A restarted node meets its peers before it knows the drawn id of its cluster.",
    edits: [
      { file: "src/server/members/cluster-id.ts", from: " ?? idsInCommittedLog(parts)", to: "" },
    ],
    tests: ["test/integration/separate-clusters.e2e.test.ts"],
  },
  {
    id: "E15-other-cluster-is-heard",
    breaks: "A node accepts messages from another cluster.",
    edits: [
      {
        file: identity,
        from: "if (cluster !== self.cluster) {",
        to: 'if (cluster === "") {',
      },
    ],
    tests: ["test/net/peer", "test/integration/start-and-stop.full.test.ts"],
  },
  {
    id: "E15-meant-for-another",
    breaks: "A node accepts messages that are addressed to another node.",
    edits: [{ file: identity, from: "if (to !== self.id) return", to: 'if (to === "") return' }],
    tests: ["test/net/peer"],
  },
  {
    id: "E22-early-despite-a-lease",
    breaks: "A node that has promised a lease takes part in an early election.",
    edits: [{ file: follower, from: "if (ownPromise(core) === undefined) ", to: "" }],
    tests: early,
  },
  {
    id: "E22-early-after-a-restart",
    breaks: "A restarted node votes for itself while a lease may still depend on it.",
    edits: [{ file: candidate, from: "  loss.postpone(core.mayVoteAt);\n", to: "" }],
    tests: early,
  },
  {
    id: "E22-loss-outlasts-a-message",
    breaks: "A node keeps asking for pre-votes although the leader has responded to it.",
    edits: [{ file: raft, from: "        onContact(core, input.message.from);\n", to: "" }],
    tests: early,
  },
];
