/** Planted bugs: membership changes. */
import type { Mutation } from "../mutation.ts";

const change = "src/core/raft/change.ts";
const core = "src/core/raft/core.ts";
const history = "src/core/raft/configuration-history.ts";
const leader = "src/core/raft/leader.ts";
const quorum = "src/core/raft/quorum.ts";
const raft = "src/core/raft/raft.ts";
const reconfigure = "src/core/raft/reconfigure.ts";

export const members: readonly Mutation[] = [
  {
    id: "M1-before-an-own-commit",
    breaks: "A new leader changes members before it has committed an entry of its own term.",
    edits: [
      {
        file: reconfigure,
        from: '  if (!hasCommittedInTerm(core)) return { refused: "not_ready" };\n',
        to: "",
      },
    ],
  },
  {
    id: "M1-voters-change-at-once",
    breaks: "Voters change without joint consensus, so old and new quorums can be disjoint.",
    edits: [
      { file: change, from: "if (isSame) return target;", to: "void isSame;\n  return target;" },
    ],
  },
  {
    id: "M2-two-changes-at-once",
    breaks: "A change begins while another one is not committed.",
    edits: [
      {
        file: reconfigure,
        from: '  if (!isSettled(core)) return { refused: "in_progress" };\n',
        to: "  void isSettled;\n",
      },
    ],
  },
  {
    id: "M3-only-who-began-ends-it",
    breaks: "A change never completes if its leader fails during the joint configuration.",
    edits: [
      {
        file: reconfigure,
        from: "if (isJoint(core.configuration)) {",
        to: `const isMine = core.log.termAt(core.configurations.index) === core.term;
  if (isJoint(core.configuration) && isMine) {`,
      },
    ],
  },
  {
    id: "M3-lost-change-is-called-done",
    breaks: "A change that was lost in a leader change is reported as successful.",
    edits: [
      {
        file: "src/core/driver/node.ts",
        from: 'return found === term ? "committed" : "lost";',
        to: 'return "committed";',
      },
    ],
    tests: ["test/service/members/members.slow.test.ts"],
  },
  {
    id: "M4-leaver-calls-all-done",
    breaks: "A removed node reports all its pending changes as successful.",
    edits: [
      {
        file: "src/service/members/members.ts",
        from: 'return status === "committed" ? "done" : "removed";',
        to: 'return "done";',
      },
    ],
    tests: ["test/service/members/members.slow.test.ts"],
  },
  {
    id: "M4-leaver-counts-itself",
    breaks: "A leader that is being removed counts itself toward a commit.",
    edits: [
      {
        file: leader,
        from: "const index = quorumReached(core.configuration, (id) =>",
        to: `const { voters, outgoing } = core.configuration;
  const all = { voters: [...new Set([...voters, core.id])], outgoing };
  const index = quorumReached(all, (id) =>`,
      },
    ],
  },
  {
    id: "M4-leaver-leads-on",
    breaks: "A removed leader does not step down.",
    edits: [
      {
        file: reconfigure,
        from: `  if (!isVoter(core.configuration, core.id)) return stepDown(core, leader);
`,
        to: "",
      },
    ],
  },
  {
    id: "M4-leaves-too-early",
    breaks: "A leader that is being removed steps down before the final entry is replicated.",
    edits: [
      {
        file: reconfigure,
        from: "return appendConfiguration(core, leader, leaveJoint(core.configuration));",
        to: `{
    appendConfiguration(core, leader, leaveJoint(core.configuration));
    return isVoter(core.configuration, core.id) ? undefined : stepDown(core, leader);
  }`,
      },
    ],
  },
  {
    id: "M5-cut-off-and-in-force",
    breaks: "A configuration stays in effect although its entry was truncated.",
    edits: [
      { file: core, from: "    this.configurations.truncateFrom(asIndex(index));\n", to: "" },
      // Also removes the assertion that would catch this bug.
      {
        file: history,
        from: "assert(index > this.last().index, () =>",
        to: "assert(index > 0, () =>",
      },
    ],
  },
  {
    id: "M6-installed-without-the-change",
    breaks: "A snapshot of a joint configuration is installed as if the change were complete.",
    edits: [
      {
        file: history,
        from: "const { index, configuration } = meta;",
        to: "const { index } = meta, configuration = { ...meta.configuration, outgoing: [] };",
      },
    ],
  },
  {
    id: "M6-snapshot-of-what-is-to-come",
    breaks: "A snapshot carries a configuration from after its last entry.",
    edits: [
      {
        file: raft,
        from: "configuration: current.configuration };",
        to: "configuration: configurations.current };",
      },
    ],
  },
  {
    id: "M6-begins-as-founded",
    breaks: "A node that starts from a snapshot uses the initial configuration.",
    edits: [
      {
        file: core,
        from: "saved.snapshot?.configuration ?? options.bootstrap,",
        to: "options.bootstrap,",
      },
    ],
  },
  {
    id: "M7-new-ones-decide-alone",
    breaks: "In a joint configuration, the new voters decide without the old ones.",
    edits: [
      {
        file: quorum,
        from: "majorityValue(config.outgoing, value))",
        to: "Infinity)",
      },
      {
        file: quorum,
        from: "[tallyOf(config.voters, votes), tallyOf(config.outgoing, votes)];",
        to: "[tallyOf(config.voters, votes)];",
      },
    ],
  },
  {
    id: "M7-demoted-decides-no-more",
    breaks: "A demoted voter is left out of the outgoing voters.",
    edits: [
      {
        file: change,
        from: "outgoing: config.voters,",
        to: "outgoing: config.voters.filter((id) => !target.learners.includes(id)),",
      },
    ],
  },
  {
    id: "M8-next-life-inherits",
    breaks: "A re-added member inherits what was known about the previous member of that name.",
    edits: [
      { file: reconfigure, from: "isSame ? before.get(id) : undefined", to: "before.get(id)" },
      { file: reconfigure, from: "const isSame = memberOf", to: "void memberOf" },
    ],
  },
  {
    id: "M8-earlier-life-is-taken-for-the-next",
    breaks: "A message to a removed member is accepted by a later member of the same name.",
    edits: [
      {
        file: "src/net/peer/wire/identity.ts",
        from: "if (toEpoch !== undefined && toEpoch !== String(self.epoch)) {",
        to: "if (toEpoch === null) {",
      },
    ],
    tests: ["test/net/peer/refusals.test.ts"],
  },
  {
    id: "M8-earlier-life-is-spoken-to",
    breaks: "Messages to a member are addressed to an earlier member of the same name.",
    edits: [
      {
        file: "src/service/peers/peers.ts",
        from: "this.epoch = Math.max(epoch, this.epoch ?? 0);",
        to: "this.epoch = Math.min(epoch, this.epoch ?? epoch);",
      },
    ],
    tests: ["test/service/peers/peers.test.ts"],
  },
  {
    id: "M11-new-address-is-not-tried",
    breaks: "A member is called only at its old address, although the operator gave a new one.",
    edits: [
      {
        file: "src/service/peers/peers.ts",
        from: "if (tried !== undefined) this.#setCandidates(id, [...others, tried]);",
        to: "void [tried, others];",
      },
    ],
    tests: ["test/service/peers/peers.test.ts"],
  },
  {
    id: "M11-old-list-hides-the-new-address",
    breaks: "A listed address overrides the new address that a member advertises.",
    edits: [
      {
        file: "src/service/peers/peers.ts",
        from: "    peer.candidates = [];\n    peer.advertised = peerUrl",
        to: "    peer.advertised = peerUrl",
      },
    ],
    tests: ["test/service/peers/peers.test.ts"],
  },
  {
    id: "M8-earlier-life-goes-on",
    breaks: "A removed node counts as a member when its name is reused.",
    edits: [
      {
        file: reconfigure,
        from: "return epoch < (member?.epoch ?? committed.index);",
        to: "return member === undefined && epoch < committed.index;",
      },
    ],
  },
  {
    id: "M8-decides-before-it-has-joined",
    breaks: "A new node acts on log entries about an earlier member of the same name.",
    edits: [
      {
        file: core,
        from: "return epoch <= (snapshot?.index ?? 0) ||",
        to: "return epoch >= 0 ||",
      },
    ],
  },
  {
    id: "M9-votes-though-behind",
    breaks: "A node that lacks most of the log becomes a voter, and delays commits.",
    edits: [{ file: reconfigure, from: "if (behind.length > 0) return", to: "if (false) return" }],
  },
  {
    id: "M9-votes-though-silent",
    breaks: "An unreachable node becomes a voter, because it was caught up at its last contact.",
    edits: [
      {
        file: reconfigure,
        from: "now - heardAt < options.electionMs && matchIndex > 0",
        to: "matchIndex > 0",
      },
    ],
  },
  {
    id: "M9-any-round-will-do",
    breaks: "A node counts as caught up, however long it has lacked committed entries.",
    edits: [
      {
        file: reconfigure,
        from: "<= electionTimer.timeoutMs(commitTimer.lagAllowanceMs)",
        to: "< Number.POSITIVE_INFINITY",
      },
    ],
  },
  {
    id: "M10-majority-is-away",
    breaks: "Members are removed although the remaining live voters are not a majority.",
    edits: [
      {
        file: reconfigure,
        from: "count - missing.length < majority(count)",
        to: "majority(count) < 1",
      },
    ],
  },
  {
    id: "M10-last-voter-goes",
    breaks: "All voters can be removed.",
    edits: [
      {
        file: change,
        from: '  if (next.voters.length === 0) return { problem: "no_voters", id: null };\n',
        to: "",
      },
    ],
  },
  {
    id: "M10-leaver-without-a-part",
    breaks: "Removing a learner together with a voter creates an undecodable configuration.",
    edits: [
      { file: change, from: "isVoter(config, member.id) && isGone(member)", to: "isGone(member)" },
    ],
  },
  {
    id: "M10-no-room-on-the-way",
    breaks: "A joint configuration has more members than can be decoded.",
    edits: [
      {
        file: change,
        from: "const memberCount = nextConfiguration(config, next).members.length;",
        to: "const memberCount = next.members.length;",
      },
    ],
  },
  {
    id: "M15-leaves-joint-without-acknowledgement",
    breaks: "A joint configuration ends once a commit is sent, although its entries may be lost.",
    edits: [
      {
        file: reconfigure,
        from: "Math.min(progress.commitSent, progress.matchIndex)",
        to: "progress.commitSent",
      },
    ],
  },
];
