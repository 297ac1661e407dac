/** Planted bugs: a node that lost its log must not count toward a quorum until it has recovered. */
import type { Mutation } from "../mutation.ts";

const core = "src/core/raft/core.ts";
const recovering = "src/core/raft/recovering.ts";
const follower = "src/core/raft/follower.ts";
const leader = "src/core/raft/leader.ts";
const progress = "src/core/raft/progress.ts";

export const recoveringNodes: readonly Mutation[] = [
  {
    id: "M13-recovering-acknowledges",
    breaks: "A recovering node acknowledges entries as if it had lost nothing.",
    edits: [
      {
        file: follower,
        from: "const type = core.isParticipating ?",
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
        from: "!core.isParticipating || !mayGrant",
        to: "!core.hasJoined || !mayGrant",
      },
      {
        file: follower,
        from: "!core.isParticipating) return false",
        to: "!core.hasJoined) return false",
      },
    ],
  },
  {
    id: "M13-recovering-campaigns",
    breaks: "A recovering node campaigns.",
    edits: [{ file: core, from: "!this.isParticipating", to: "!this.hasJoined" }],
  },
  {
    id: "M13-recovering-confirms-reads",
    breaks: "The response of a recovering node confirms a read.",
    edits: [
      {
        file: follower,
        from: "const state =",
        to: `const { readSeq } = m;
  if (recovering !== null) core.reply(m.from, { type: "heartbeatResponse", readSeq });
  const state =`,
      },
    ],
  },
  {
    id: "M13-recovering-commits-unverified",
    breaks: "A node commits entries based on the leader's match index from before its data loss.",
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
    breaks: "A commit index past the end of a rolled-back log does not reveal the rollback.",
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
    breaks: "A rolled-back node silently replaces entries that it acknowledged, and keeps voting.",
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
    breaks: "Recovery ends when its request is in the node's log, before it is committed.",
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
    breaks: "A recovered node votes again in the term of a leader that it may have elected.",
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
    breaks: "A leader that missed the end of a recovery never probes the follower again.",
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
    breaks: "A leader counts a recovering node toward commits.",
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
    breaks: "An acknowledgement from before a data loss makes the node's later entries count too.",
    edits: [
      {
        file: progress,
        from: "if (matchIndex > this.ackedIndex) {",
        to: `this.ackedIndex = asIndex(Math.max(this.ackedIndex, this.matchIndex));
    if (matchIndex > this.ackedIndex) {`,
      },
    ],
  },
  {
    id: "M13-leader-does-not-forget",
    breaks: "A leader keeps a follower's match index from before it lost its log.",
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
    breaks: "A rolled-back node exits without recording that, and then restarts as if intact.",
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
    breaks: "A copy of a data directory displaces the original node, which is still running.",
    edits: [
      {
        file: "src/service/peers/admission.ts",
        from: ' || (known === "yes" && isRecovering(sender))',
        to: "",
      },
    ],
    tests: ["test/service/peers/admission.test.ts"],
  },
  {
    id: "M13-copy-in-use-forgets",
    breaks: "A node that learns of newer data under its name forgets that after a restart.",
    edits: [
      {
        file: "src/server/damage.ts",
        from: ' || (code === "NAME_IN_USE" && !isRecovering(self))',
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
        from: `    if (hasLostData(opened.node.status())) return;
`,
        to: "",
      },
    ],
    tests: ["test/server/damage.test.ts"],
  },
  {
    id: "M13-hello-hides-the-older-copy",
    breaks: "A rolled-back node gets a hello reply, and votes before it detects the rollback.",
    edits: [
      {
        file: "src/net/peer/serving/peer-server.ts",
        from: ' || (code === "NAME_IN_USE" && !isRecovering(sender))',
        to: "",
      },
    ],
    tests: ["test/net/peer/refusals.test.ts"],
  },
  {
    id: "M13-first-words-are-lost",
    breaks: "Messages sent while peers persist a node's start number are lost, including votes.",
    edits: [
      {
        file: "src/net/peer/sending/message-sender.ts",
        from: '      if (error.refusal === "INCARNATION_PENDING") return false;\n',
        to: "",
      },
    ],
    tests: ["test/net/peer/refusals.test.ts"],
  },
  {
    id: "M8-recovery-is-always-heard",
    breaks: "A recovering node is admitted, although another member now has its name.",
    edits: [
      {
        file: "src/service/peers/admission.ts",
        from: "  if (wasRemoved(committed",
        to: '  if (since === null && member) return "yes";\n  if (wasRemoved(committed',
      },
    ],
    tests: ["test/service/peers/admission.test.ts"],
  },
  {
    id: "M8-rescued-as-before",
    breaks: "A force-recovered node claims to be a founder, so new members see it as removed.",
    edits: [
      {
        file: "src/server/offline/recover.ts",
        from: "const member = { id, peerUrl, incarnation, epoch: at, isJoining: false };",
        to: "const member = { id, peerUrl, incarnation, epoch: asIndex(0), isJoining: false };",
      },
    ],
    tests: ["test/server/offline/recover.slow.test.ts", "test/integration/backup.full.test.ts"],
  },
  {
    id: "M12-alone-by-the-same-name",
    breaks: "A single founder that lost its data founds a cluster with the same id again.",
    edits: [
      {
        file: "src/server/bootstrap/cluster-ids.ts",
        from: "  if (founders.size === 1) return newClusterId();\n",
        to: "",
      },
    ],
    tests: ["test/server/bootstrap/first-start.test.ts"],
  },
  {
    id: "M14-learner-is-ignored",
    breaks: "The only voter is told to recover, although its learner has more data.",
    edits: [
      {
        file: "src/server/bootstrap/diagnosis/decision.ts",
        from: "others.length > 0 || voterCount > 1",
        to: "voterCount > 1",
      },
    ],
    tests: ["test/server/diagnosis/table.e2e.test.ts"],
  },
  {
    id: "M14-lost-segment-is-unnoticed",
    breaks: "A node starts without its newest segment.",
    edits: [
      {
        file: "src/core/storage/end-marker.ts",
        from: "marked < last",
        to: "marked !== last",
      },
    ],
    tests: ["test/server/diagnosis/table.e2e.test.ts"],
  },
  {
    id: "M14-removed-peers-are-kept",
    breaks: "A node without its log relies on members that were removed.",
    edits: [
      {
        file: "src/server/members/member-records.ts",
        from: "  peerRegistry.forgetRemoved(configuration, index);\n",
        to: "",
      },
    ],
    tests: ["test/server/diagnosis/table.e2e.test.ts"],
  },
  {
    id: "M14-gap-joins-two-logs",
    breaks: "Entries after a lost batch continue those that the batch had replaced.",
    edits: [
      {
        file: "src/core/storage/salvage.ts",
        from: 'kind === "noop" && isFinal(saved, committed)',
        to: 'kind === "noop"',
      },
    ],
    tests: ["test/core/storage/salvage.test.ts"],
  },
  {
    id: "M14-overwritten-entries-are-read",
    breaks: "`quorate recover` reads entries that a later leader has overwritten.",
    edits: [
      { file: "src/core/storage/entry-ranges.ts", from: " || entry.term !== range.term", to: "" },
    ],
    tests: ["test/core/storage/entry-ranges.test.ts"],
  },
];
