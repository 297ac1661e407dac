/** Planted bugs: membership changes. */
import type { Mutation } from "../mutation.ts";

const change = "src/raft/change.ts";
const core = "src/raft/core.ts";
const history = "src/raft/configuration-history.ts";
const leader = "src/raft/leader.ts";
const progress = "src/raft/progress.ts";
const quorum = "src/raft/quorum.ts";
const raft = "src/raft/raft.ts";
const reconfigure = "src/raft/reconfigure.ts";

export const members: readonly Mutation[] = [
  {
    id: "M1-before-an-own-commit",
    breaks: "A new leader changes members before it has committed an entry of its own.",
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
    breaks: "Voters change in one step, so that old and new ones can decide without each other.",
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
    breaks: "A change whose leader is lost in the middle of it never ends.",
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
    breaks: "A change that was lost with its leader is answered as done.",
    edits: [
      {
        file: "src/node/node.ts",
        from: 'return found === term ? "committed" : "lost";',
        to: 'return "committed";',
      },
    ],
    tests: ["test/cluster/members.test.ts"],
  },
  {
    id: "M4-leaver-calls-all-done",
    breaks: "A node that was removed answers every change as done that it had asked for.",
    edits: [
      {
        file: "src/cluster/members.ts",
        from: 'return status === "committed" ? "done" : "removed";',
        to: 'return "done";',
      },
    ],
    tests: ["test/cluster/members.test.ts"],
  },
  {
    id: "M4-leaver-counts-itself",
    breaks: "A leader that is to leave counts itself for a commit.",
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
    breaks: "A leader that was removed goes on leading.",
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
    breaks: "A leader that is to leave does so before anybody else has the last step.",
    edits: [
      {
        file: reconfigure,
        from: "return appendConfiguration(core, leader, withoutOutgoing(core.configuration));",
        to: `{
    appendConfiguration(core, leader, withoutOutgoing(core.configuration));
    return isVoter(core.configuration, core.id) ? undefined : stepDown(core, leader);
  }`,
      },
    ],
  },
  {
    id: "M5-cut-off-and-in-force",
    breaks: "A configuration stays in force though its entry was cut off.",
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
    breaks: "Who gets a snapshot from the middle of a change believes that the change is through.",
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
    breaks: "A snapshot carries a configuration that was not committed where it ends.",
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
    breaks: "A node that begins with a snapshot believes in the founders.",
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
    breaks: "In the middle of a change the new members decide without the old ones.",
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
    breaks: "A voter that becomes a learner is none of the old members any more.",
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
    breaks: "What was known of a name's earlier directory is believed of its new one.",
    edits: [
      { file: reconfigure, from: "isSame ? before.get(id) : undefined", to: "before.get(id)" },
      { file: reconfigure, from: "const isSame = memberOf", to: "void memberOf" },
    ],
  },
  {
    id: "M8-earlier-life-is-taken-for-the-next",
    breaks: "A message to a removed machine reaches the next one with its name.",
    edits: [
      {
        file: "src/transport/identity.ts",
        from: "if (toEpoch !== undefined && toEpoch !== String(self.epoch)) {",
        to: "if (toEpoch === null) {",
      },
    ],
    tests: ["test/transport/refusals.test.ts"],
  },
  {
    id: "M8-earlier-life-is-spoken-to",
    breaks: "A message to a member is addressed to an earlier machine with its name.",
    edits: [
      {
        file: "src/cluster/peers.ts",
        from: "this.epoch = Math.max(epoch, this.epoch ?? 0);",
        to: "this.epoch = Math.min(epoch, this.epoch ?? epoch);",
      },
    ],
    tests: ["test/cluster/peers.test.ts"],
  },
  {
    id: "M11-new-address-is-not-tried",
    breaks: "A member is asked at its old address only, whatever the operator says.",
    edits: [
      {
        file: "src/cluster/peers.ts",
        from: "if (tried !== undefined) this.#setCandidates(id, [...others, tried]);",
        to: "void [tried, others];",
      },
    ],
    tests: ["test/cluster/peers.test.ts"],
  },
  {
    id: "M11-old-list-hides-the-new-address",
    breaks: "A member that speaks from its new address is still asked where a list has it.",
    edits: [
      {
        file: "src/cluster/peers.ts",
        from: "    peer.candidates = [];\n    peer.advertised = peerUrl",
        to: "    peer.advertised = peerUrl",
      },
    ],
    tests: ["test/cluster/peers.test.ts"],
  },
  {
    id: "M8-earlier-life-goes-on",
    breaks: "A node that was removed counts as a member when its name is used again.",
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
    breaks: "A new machine decides by what the log says of an earlier one of its name.",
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
    breaks: "A node that lacks most of the log becomes a voter, and commits wait for it.",
    edits: [{ file: reconfigure, from: "if (behind.length > 0) return", to: "if (false) return" }],
  },
  {
    id: "M9-votes-though-silent",
    breaks:
      "A node that is not there becomes a voter, as it had everything when it was last heard.",
    edits: [
      {
        file: reconfigure,
        from: "keepsUp(leader, id) && isActive(core, leader, id);\n  const behind",
        to: "keepsUp(leader, id);\n  const behind",
      },
    ],
  },
  {
    id: "M9-any-round-will-do",
    breaks: "A node keeps up with the log, however long it takes.",
    edits: [
      {
        file: progress,
        from: "this.keepsUp = isOver && took <= limitMs;",
        to: "this.keepsUp = isOver;",
      },
    ],
  },
  {
    id: "M10-majority-is-away",
    breaks: "Members are removed though those who are left are no majority.",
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
    breaks:
      "A learner that leaves together with a voter makes a configuration that nobody can read.",
    edits: [
      { file: change, from: "isVoter(config, member.id) && isGone(member)", to: "isGone(member)" },
    ],
  },
  {
    id: "M10-no-room-on-the-way",
    breaks: "The members of a change, with those who leave, are more than can be read.",
    edits: [
      {
        file: change,
        from: "const memberCount = firstStep(config, next).members.length;",
        to: "const memberCount = next.members.length;",
      },
    ],
  },
];
