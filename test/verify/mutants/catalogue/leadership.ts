/** Planted bugs: leadership transfers and leader leases. */
import type { Mutation } from "../mutation.ts";

const core = "src/core/raft/core.ts";
const follower = "src/core/raft/follower.ts";
const leader = "src/core/raft/leader.ts";
const raft = "src/core/raft/raft.ts";
const transfer = "src/core/raft/transfer.ts";

export const leadership: readonly Mutation[] = [
  {
    id: "R6-lease-from-the-answer",
    breaks: "A lease starts when the response arrives, instead of when the heartbeat was sent.",
    edits: [
      {
        file: leader,
        from: "renewLease(core, leader, sentAt)",
        to: "renewLease(core, leader, core.now)",
      },
    ],
  },
  {
    id: "R6-lease-by-an-old-clock",
    breaks: "The lease is checked against the time of the last event, instead of the read's time.",
    edits: [{ file: raft, from: "    if (lease !== null) this.core.now = lease.now;\n", to: "" }],
  },
  {
    id: "R15-slow-leader-never-ready",
    breaks: "A starting node times out repeatedly before a slow leader can respond.",
    edits: [
      {
        file: "src/service/kv-service.ts",
        from: "const tryMs = 3 * limits.callTimeoutMs;",
        to: "const tryMs = 1_000;",
      },
    ],
    tests: ["test/service/reads.test.ts"],
  },
  {
    id: "R10-lease-over-a-sleep",
    breaks: "A leader uses a lease that expired while its machine was suspended.",
    edits: [
      {
        file: "src/core/driver/read-batches.ts",
        from: " && !this.suspend.mayHaveSuspended(now) ?",
        to: " ?",
      },
    ],
    tests: ["test/service/lease-reads.test.ts"],
  },
  {
    id: "R6-term-ends-loyalty",
    breaks: "A new term from a response lets a node vote while a leader's lease depends on it.",
    edits: [
      {
        file: core,
        from: "      this.forgetLeader();\n",
        to: "      this.heardLeaderAt = null;\n",
      },
    ],
  },
  {
    id: "R7-lease-while-it-hands-over",
    breaks: "A leader keeps using its lease after it has asked another node to campaign.",
    edits: [{ file: transfer, from: "  dropLease(role);\n", to: "  void dropLease;\n" }],
  },
  {
    id: "R7-lease-after-it-handed-over",
    breaks: "A leader regains its lease in the same term after asking another node to campaign.",
    edits: [{ file: transfer, from: "  leader.mayLease = false;\n", to: "" }],
  },
  {
    id: "E16-hands-over-for-ever",
    breaks: "A leader refuses proposals forever after a transfer to a node that is down.",
    edits: [
      {
        file: "src/core/raft/transfer.ts",
        from: "core.now >= transfer.until || !canTakeOver(core, leader, transfer.target)",
        to: "false",
      },
    ],
  },
  {
    id: "E16-asked-too-early",
    breaks:
      "The target of a transfer is asked to campaign before it has the whole log, and cannot win.",
    edits: [
      {
        file: "src/core/raft/transfer.ts",
        from: "?.ackedIndex ?? 0) < core.log.lastIndex",
        to: "?.ackedIndex ?? 0) < 0",
      },
    ],
  },
  {
    id: "R15-confirmed-by-the-founders",
    breaks: "Reads are confirmed by a quorum of the initial members.",
    edits: [
      {
        file: leader,
        from: "const confirmed = quorumReached(core.configuration, (id) =>",
        to: "const confirmed = quorumReached(core.options.bootstrap, (id) =>",
      },
    ],
  },
  {
    id: "E8-removed-node-stands",
    breaks: "A node that is not a voter campaigns.",
    edits: [
      {
        file: core,
        from: "return index > this.log.committed &&",
        to: "if (index >= 0) return true;\n    return",
      },
    ],
  },
  {
    id: "M4-leaver-never-stands",
    breaks: "A removed voter does not campaign, although only its log has the final configuration.",
    edits: [
      {
        file: core,
        from: "return index > this.log.committed &&",
        to: "return index < 0 &&",
      },
    ],
  },
  {
    id: "E9-learner-refuses-its-vote",
    breaks: "A node that has not yet learned of its promotion refuses to vote.",
    edits: [
      {
        file: follower,
        from: "isFree && isUpToDate(core, m))",
        to: "isFree && core.mayCampaign && isUpToDate(core, m))",
      },
    ],
  },
  {
    id: "E12-vote-in-the-same-term",
    breaks: "A restarted node delays voting only for a new term, and not in its current term.",
    edits: [
      {
        file: follower,
        from: "const mustWait = core.now < core.mayVoteAt && !m.isTransfer;",
        to: "const mustWait = false;",
      },
    ],
  },
];
