/** Planted bugs: a cluster on slow disks. */
import type { Mutation } from "../mutation.ts";

const candidate = "src/core/raft/candidate.ts";
const core = "src/core/raft/core.ts";
const follower = "src/core/raft/follower.ts";
const leader = "src/core/raft/leader.ts";
const reconfigure = "src/core/raft/reconfigure.ts";
const transfer = "src/core/raft/transfer.ts";

export const slowDisks: readonly Mutation[] = [
  {
    id: "E17-equal-disks-hang",
    breaks: "A leader steps down for a slow disk, though no quorum is faster.",
    edits: [{ file: core, from: " && (lacksTerm || this.diskLagsAt(now, stuckMs));", to: ";" }],
  },
  {
    id: "E17-any-lag-hangs",
    breaks: "A disk counts as hung because it ends a write later than equally slow disks.",
    edits: [{ file: core, from: " && busyMs >= commitTimer.allowedMs(now)", to: "" }],
  },
  {
    id: "E17-candidate-gives-up",
    breaks: "A candidate begins a new campaign while a slow voter saves its vote.",
    edits: [
      {
        file: candidate,
        from: "else requestVotes(core, core.otherVoters, false);",
        to: "else startPreVote(core);",
      },
    ],
  },
  {
    id: "E17-slow-vote-same-timeout",
    breaks: "The election timeout ignores how long a vote takes to save.",
    edits: [
      {
        file: core,
        from: "this.electionTimer.reset(this.now, 2 * (this.now - at))",
        to: "this.electionTimer.reset(this.now)",
      },
    ],
  },
  {
    id: "E17-prevote-overtakes-vote",
    breaks: "A node grants a pre-vote while it saves its vote for another candidate.",
    edits: [
      {
        file: follower,
        from: "!core.isSavingTermOrVote && mayVote(core, false)",
        to: "mayVote(core, false)",
      },
    ],
  },
  {
    id: "E17-prevotes-cross",
    breaks: "Two nodes whose pre-votes cross both become candidates.",
    edits: [{ file: follower, from: "&& to < core.id", to: "&& to === core.id" }],
  },
  {
    id: "E17-campaigns-after-granting",
    breaks: "A node asks for pre-votes just after it has granted one.",
    edits: [
      {
        file: follower,
        from: "core.now, core.now + core.options.heartbeatMs",
        to: "core.now, core.now",
      },
    ],
  },
  {
    id: "E17-cpu-limit-ignored",
    breaks: "A pause that is normal under a CPU limit causes an election.",
    edits: [
      {
        file: "src/core/raft/election-timer.ts",
        from: "Math.max(electionMs, pauseMs?.() ?? 0)",
        to: "electionMs",
      },
    ],
  },
  {
    id: "E17-window-waits-for-disk",
    breaks: "A follower with a full window gets no entries until its disk has synced.",
    edits: [{ file: leader, from: "overdue && !sent", to: "false" }],
  },
  {
    id: "E17-batches-never-grow",
    breaks: "A follower with slow syncs writes 2 MiB for each, and stalls a failover.",
    edits: [{ file: "src/core/storage/batch-limit.ts", from: "ms < SLOW_BATCH_MS", to: "true" }],
    tests: ["test/core/driver/slow-follower.slow.test.ts"],
  },
  {
    id: "E17-received-entries-fill-window",
    breaks: "A follower with slow syncs gets 8 MiB for two syncs, and stalls a failover.",
    edits: [{ file: leader, from: "isExtra(), unackedBytesMax)", to: "isExtra())" }],
    tests: ["test/core/driver/slow-follower.slow.test.ts"],
  },
  {
    id: "E17-transfer-ignores-disks",
    breaks: "A transfer ends before slow disks can complete it.",
    edits: [
      {
        file: transfer,
        from: "core.electionTimer.timeoutMs(core.commitTimer.allowedMs(core.now))",
        to: "core.electionTimer.timeoutMs(0)",
      },
    ],
  },
  {
    id: "E17-learner-never-keeps-up",
    breaks: "No learner is promoted while every write takes longer than an election timeout.",
    edits: [
      {
        file: reconfigure,
        from: "timeoutMs(commitTimer.lagAllowanceMs)",
        to: "timeoutMs()",
      },
    ],
  },
];
