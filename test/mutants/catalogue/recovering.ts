/** Planted bugs: a node that lost its log must not count toward a quorum until it has recovered. */
import type { Mutation } from "../mutation.ts";

const core = "src/raft/core.ts";
const recovering = "src/raft/recovering.ts";
const follower = "src/raft/follower.ts";
const leader = "src/raft/leader.ts";
const progress = "src/raft/progress.ts";

export const recoveringNodes: readonly Mutation[] = [
  {
    id: "M13-recovering-acknowledges",
    breaks: "A recovering node acknowledges entries as if it had lost nothing.",
    edits: [
      {
        file: follower,
        from: "const type = core.recovering === null && core.hasJoined ?",
        to: "const type = core.hasJoined ?",
      },
    ],
  },
  {
    id: "M13-recovering-votes",
    breaks: "A recovering node votes, though it may have voted already.",
    edits: [
      {
        file: follower,
        from: "core.recovering !== null || !core.hasJoined || !mayGrant",
        to: "!core.hasJoined || !mayGrant",
      },
      {
        file: follower,
        from: "core.recovering !== null || !core.hasJoined || core.diskHangs",
        to: "!core.hasJoined || core.diskHangs",
      },
    ],
  },
  {
    id: "M13-recovering-campaigns",
    breaks: "A recovering node campaigns.",
    edits: [
      { file: core, from: "this.recovering !== null || !this.hasJoined", to: "!this.hasJoined" },
    ],
  },
  {
    id: "M13-recovering-confirms-reads",
    breaks: "The response of a recovering node confirms a read.",
    edits: [
      {
        file: follower,
        from: `if (recovering === null && core.hasJoined)
    core.reply(m.from,`,
        to: `const { readSeq } = m;
  if (recovering !== null) core.reply(m.from, { type: "heartbeatResponse", readSeq });
  if (recovering === null && core.hasJoined) core.reply(m.from,`,
      },
    ],
  },
  {
    id: "M13-recovering-commits-unverified",
    breaks: "A node commits what its leader took it to have before a loss.",
    edits: [
      {
        file: follower,
        from: "asIndex(Math.min(commit, verified))",
        to: "asIndex(Math.min(commit, log.lastIndex))",
      },
    ],
  },
  {
    id: "M13-copy-outlives-a-commit",
    breaks:
      "A commit past the end of an older log does not tell the node that it has lost something.",
    edits: [
      {
        file: follower,
        from: `  if (commit > log.lastIndex) return core.markRolledBack();
`,
        to: "",
      },
    ],
  },
  {
    id: "M13-copy-is-mended-in-silence",
    breaks: "A node takes in place of its own what it had acknowledged, and goes on voting.",
    edits: [
      {
        file: follower,
        from: `    if (entry.index <= core.acknowledged) return core.markRolledBack();
`,
        to: "",
      },
    ],
  },
  {
    id: "M13-copy-stops-replication",
    breaks: "A leader ignores the rejection by a follower that has lost acknowledged entries.",
    edits: [
      {
        file: leader,
        from: `    progress.reset();
`,
        to: "    return;\n",
      },
    ],
  },
  {
    id: "M13-recovery-ends-too-early",
    breaks: "A recovery ends when the request is in the node's log, though it is not committed.",
    edits: [
      {
        file: follower,
        from: "requestIndex > log.committed || requestIndex > log.durable",
        to: "requestIndex > log.lastIndex",
      },
    ],
  },
  {
    id: "M13-recovery-ends-by-an-old-answer",
    breaks: "The request of an earlier recovery ends the next one.",
    edits: [
      {
        file: recovering,
        from: "id === this.request.id && incarnation === this.request.incarnation",
        to: "id === this.request.id",
      },
    ],
  },
  {
    id: "M13-recovery-outlives-its-entry",
    breaks: "A recovery request that was truncated with the log still counts.",
    edits: [
      {
        file: recovering,
        from: "if (this.requestIndex !== null && this.requestIndex >= index)",
        to: "if (index < 0)",
      },
    ],
  },
  {
    id: "M13-recovery-ends-before-it-is-saved",
    breaks:
      "A recovery ends when the request is committed, though it is not on the node's own disk.",
    edits: [{ file: follower, from: " || requestIndex > log.durable", to: "" }],
  },
  {
    id: "M13-forgotten-vote-is-given-again",
    breaks: "A node that has recovered votes again in the term of the leader that it has elected.",
    edits: [
      {
        file: follower,
        from: "  if (core.vote === null) core.setHardState(core.term, leader);\n",
        to: "",
      },
    ],
  },
  {
    id: "M13-end-of-recovery-is-told-once",
    breaks: "A leader that has missed the end of a recovery does not ask for it again.",
    edits: [
      {
        file: leader,
        from: 'progress.recoveringAs !== null && progress.mode === "replicate"',
        to: "false",
      },
    ],
  },
  {
    id: "M13-recovering-counts",
    breaks: "A leader counts the entries that a recovering node has.",
    edits: [
      {
        file: leader,
        from: "leader.progress.get(id)?.ackedIndex ?? 0",
        to: "leader.progress.get(id)?.matchIndex ?? 0",
      },
    ],
  },
  {
    id: "M13-late-promise-counts-for-copies",
    breaks: "An acknowledgement from before a loss makes later entries of the node count too.",
    edits: [
      {
        file: progress,
        from: "if (matchIndex > this.ackedIndex) this.ackedIndex = matchIndex;",
        to: "this.ackedIndex = asIndex(Math.max(matchIndex, this.matchIndex));",
      },
    ],
  },
  {
    id: "M13-leader-does-not-forget",
    breaks: "A leader goes on counting what a follower had before it lost its log.",
    edits: [
      {
        file: progress,
        from: `    this.matchIndex = asIndex(0);
    this.ackedIndex = asIndex(0);
`,
        to: "",
      },
    ],
  },
  {
    id: "M13-older-copy-ends-as-it-was",
    breaks: "A node with an older copy ends, and its next start passes for one that has it all.",
    edits: [
      {
        file: "src/server/damage.ts",
        from: "self.change(disk, { incarnation, since: null }",
        to: "self.change(disk, {}",
      },
    ],
    tests: ["test/server/damage.test.ts"],
  },
  {
    id: "M13-copy-beside-the-node-takes-its-name",
    breaks: "A copy of a data directory takes the place of the node that still runs with its own.",
    edits: [
      {
        file: "src/cluster/admission.ts",
        from: ' || (known === "yes" && sender.since === null)',
        to: "",
      },
    ],
    tests: ["test/cluster/admission.test.ts"],
  },
  {
    id: "M13-copy-in-use-forgets",
    breaks:
      "A node that is told of newer data under its name goes on as before when started again.",
    edits: [
      {
        file: "src/server/damage.ts",
        from: ' || (code === "NAME_IN_USE" && since !== null)',
        to: "",
      },
    ],
    tests: ["test/server/damage.test.ts"],
  },
  {
    id: "M13-end-of-recovery-outlives-the-next",
    breaks: "A recovery that starts while the end of the last one is being saved is forgotten.",
    edits: [
      {
        file: "src/server/damage.ts",
        from: `    if (isRecovering || isRolledBack) return;
`,
        to: "",
      },
    ],
    tests: ["test/server/damage.test.ts"],
  },
  {
    id: "M13-hello-hides-the-older-copy",
    breaks: "A node with an older copy is greeted, and votes before it learns what it has lost.",
    edits: [
      {
        file: "src/transport/peer-server.ts",
        from: ' || (code === "NAME_IN_USE" && since !== null)',
        to: "",
      },
    ],
    tests: ["test/transport/refusals.test.ts"],
  },
  {
    id: "M13-first-words-are-lost",
    breaks: "What a node says while its peers write down its start is lost, elections among it.",
    edits: [
      {
        file: "src/transport/message-sender.ts",
        from: '      if (error.refusal === "INCARNATION_PENDING") return false;\n',
        to: "",
      },
    ],
    tests: ["test/transport/refusals.test.ts"],
  },
  {
    id: "M8-recovery-is-always-heard",
    breaks: "A recovering node is admitted, though another machine has its name now.",
    edits: [
      {
        file: "src/cluster/admission.ts",
        from: "  if (wasRemoved(committed",
        to: '  if (since === null && member) return "yes";\n  if (wasRemoved(committed',
      },
    ],
    tests: ["test/cluster/admission.test.ts"],
  },
  {
    id: "M8-rescued-as-before",
    breaks: "Who is rescued alone says it is a founder, and new members read that it was removed.",
    edits: [
      {
        file: "src/bootstrap/recover.ts",
        from: "const member = { id, peerUrl, incarnation, epoch: at, isJoining: false };",
        to: "const member = { id, peerUrl, incarnation, epoch: asIndex(0), isJoining: false };",
      },
    ],
    tests: ["test/bootstrap/recover.test.ts", "test/integration/backup.full.test.ts"],
  },
  {
    id: "M12-alone-by-the-same-name",
    breaks: "Who founds alone, and again after it has lost all, founds the same cluster again.",
    edits: [
      {
        file: "src/bootstrap/first-start.ts",
        from: "  if (founders.size === 1) return newClusterId();\n",
        to: "",
      },
    ],
    tests: ["test/bootstrap/first-start.test.ts"],
  },
];
