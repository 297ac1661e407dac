/** Planted bugs in the reads that a follower's own request confirms. */
import type { Mutation } from "../mutation.ts";

const rules = "src/core/raft/follower-reads.ts";
const driver = "src/core/driver/forwarded-reads.ts";
const calls = "src/service/leader/leader-calls.ts";
const grant = "return core.log.committed;";

export const followerReads: readonly Mutation[] = [
  {
    id: "R17-any-term",
    breaks: "A deposed leader accepts the confirmation of a follower in a later term.",
    edits: [{ file: rules, from: "term !== core.term || !hasC", to: "!hasC" }],
  },
  {
    id: "R17-any-role",
    breaks: "A follower grants a read index.",
    edits: [
      { file: rules, from: 'core.role.kind !== "leader" || ', to: "" },
      { file: rules, from: "progress.get", to: "progress?.get" },
    ],
  },
  {
    id: "R17-before-first-commit",
    breaks: "A new leader grants a read index before it has committed an entry of its term.",
    edits: [{ file: rules, from: " || !hasCommittedInTerm(core)", to: "" }],
  },
  {
    id: "R17-grants-last-index",
    breaks:
      "The read index includes entries that are not committed, and the follower applies them.",
    edits: [{ file: rules, from: grant, to: "return core.log.lastIndex;" }],
  },
  {
    id: "R17-short-log-needs-no-first-commit",
    breaks: "A new leader grants a read index once it has committed all of the sender's log.",
    edits: [
      {
        file: rules,
        from: "!hasCommittedInTerm(core)",
        to: "(!hasCommittedInTerm(core) && core.log.committed < lastIndex)",
      },
    ],
  },
  {
    id: "R17-without-quorum",
    breaks: "The leader and any one member confirm a read.",
    edits: [{ file: rules, from: "id === core.id || id === from", to: "true" }],
  },
  {
    id: "R17-only-new-voters",
    breaks: "In a joint configuration, a majority of the new voters confirms a read.",
    edits: [
      {
        file: rules,
        from: "isQuorum(configuration,",
        to: "isQuorum({ ...configuration, outgoing: [] },",
      },
    ],
  },
  {
    id: "R17-only-old-voters",
    breaks: "In a joint configuration, a majority of the old voters confirms a read.",
    edits: [
      {
        file: rules,
        from: "isQuorum(configuration,",
        to: "isQuorum({ ...configuration, ...(configuration.outgoing[0] && { voters: [] }) },",
      },
    ],
  },
  {
    id: "R17-learner-counts",
    breaks: "With three voters, the request of a learner confirms a read.",
    edits: [
      {
        file: rules,
        from: "if (!isQuorum(",
        to: "if (configuration.voters.length !== 3 && !isQuorum(",
      },
    ],
  },
  {
    id: "R17-replaced-member-counts",
    breaks: "The request of a removed member counts for the member that has taken its name.",
    edits: [{ file: rules, from: "?.epoch !== epoch", to: " === undefined" }],
  },
  {
    id: "R17-recovering-counts",
    breaks: "A node that has lost its votes confirms the leader.",
    edits: [{ file: rules, from: "!core.isParticipating", to: "!core.hasJoined" }],
  },
  {
    id: "R17-rolled-back-counts",
    breaks: "A node with an older copy of its disk confirms the leader.",
    edits: [{ file: rules, from: "core.isRolledBack || !core", to: "!core" }],
  },
  {
    id: "R17-unnoticed-rollback-counts",
    breaks: "A node that has lost acknowledged entries confirms the leader until it notices that.",
    edits: [{ file: rules, from: "if (lastIndex <", to: "if (Infinity <" }],
  },
  {
    id: "R17-joining-counts",
    breaks: "A node confirms the leader before it has joined.",
    edits: [{ file: rules, from: "!core.isParticipating", to: "core.recovering !== null" }],
  },
  {
    id: "R17-quarantined-counts",
    breaks: "A quarantined node confirms the leader.",
    edits: [{ file: driver, from: "isRetired() ? null : ", to: "" }],
    tests: ["test/service/follower-reads.test.ts"],
  },
  {
    id: "R18-confirmation-is-reused",
    breaks: "A request carries a confirmation from before its reads arrived.",
    edits: [
      {
        file: calls,
        from: "reads.request(mayLease)",
        to: "(this.first ??= reads.request(mayLease))",
      },
    ],
    tests: ["test/service/leader/leader-calls.test.ts"],
  },
  {
    id: "R18-response-serves-later-reads",
    breaks: "A response also serves the reads that arrived after its request left.",
    edits: [
      {
        file: calls,
        from: "    replies.forEach(",
        to: "for (const { done } of this.#takeBatch()) done(replies[0]); replies.forEach(",
      },
    ],
    tests: ["test/service/leader/leader-calls.test.ts"],
  },
  {
    id: "R18-confirms-other-reads",
    breaks: "A delayed request confirms the leader's newest round.",
    edits: [
      {
        file: rules,
        from: grant,
        to: `core.role.progress.get(from).readAcked = core.reads.seq; ${grant}`,
      },
    ],
  },
  {
    id: "R18-renews-lease",
    breaks: "A delayed request renews the leader's lease.",
    edits: [
      {
        file: rules,
        from: grant,
        to: `core.role.leaseUntil = core.now + core.options.leaseMs; ${grant}`,
      },
    ],
  },
  {
    id: "R18-counts-as-contact",
    breaks: "Requests keep a leader in office that reaches no follower.",
    edits: [
      {
        file: rules,
        from: grant,
        to: `core.role.progress.get(from).heardAt = core.now; ${grant}`,
      },
    ],
  },
  {
    id: "R18-response-is-heartbeat",
    breaks: "Responses keep a follower from noticing that it gets no messages.",
    edits: [
      {
        file: rules,
        from: "  commitToReadIndex(core);",
        to: "  core.electionTimer.reset(core.now);\n  commitToReadIndex(core);",
      },
    ],
  },
  {
    id: "R19-commits-unverified",
    breaks: "A read index commits entries that may differ from the leader's.",
    edits: [{ file: rules, from: "core.verified", to: "core.log.lastIndex" }],
  },
  {
    id: "R19-commits-one-unverified",
    breaks: "A read index commits the entry after the verified ones, if the log has one.",
    edits: [{ file: rules, from: "core.verified", to: "core.verified + 1, core.log.lastIndex" }],
  },
  {
    id: "R19-commits-across-terms",
    breaks: "A later leader's read index commits the entries of an earlier one.",
    edits: [{ file: rules, from: "term !== core.term || core.isR", to: "core.isR" }],
  },
  {
    id: "R19-response-commits-nothing",
    breaks: "A read after a write waits for the delayed commit notification.",
    edits: [
      { file: calls, from: "if (isConfirmed) reads.onResponse(reply.term, reply.index);", to: "" },
    ],
    tests: ["test/service/follower-reads.test.ts"],
  },
  {
    id: "R19-early-response-is-forgotten",
    breaks: "A read whose response overtakes its entries waits for the follower's disk.",
    edits: [{ file: "src/core/raft/follower.ts", from: "  commitToReadIndex(core);\n", to: "" }],
  },
  {
    id: "R19-full-window-delays-read",
    breaks: "With a full window, the entries for a read wait for the next heartbeat interval.",
    edits: [
      {
        file: "src/service/leader/leader-rpc.ts",
        from: "node.forwardedReads.onGranted(from, index);",
        to: "",
      },
    ],
    tests: ["test/service/follower-reads.test.ts"],
  },
  {
    id: "R19-unlimited-window",
    breaks: "Reads at a follower with a hung disk lift the limit on messages in flight.",
    edits: [
      {
        file: "src/core/raft/progress.ts",
        from: " && this.inflight.length < AWAITED_WINDOWS * window.messages",
        to: "",
      },
    ],
  },
];
