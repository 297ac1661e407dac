/** Planted bugs: replication, commits and linearizable reads. */
import type { Mutation } from "../mutation.ts";

const core = "src/core/raft/core.ts";
const follower = "src/core/raft/follower.ts";
const leader = "src/core/raft/leader.ts";
const proposals = "src/core/raft/proposals.ts";
const log = "src/core/raft/log.ts";
const node = "src/core/driver/node.ts";
const progress = "src/core/raft/progress.ts";
const raft = "src/core/raft/raft.ts";
const readIndex = "src/core/raft/read-index.ts";

export const replication: readonly Mutation[] = [
  {
    id: "L1-older-term-by-counting",
    breaks: "An entry of an older term is committed by counting replicas (figure 8).",
    edits: [
      {
        file: leader,
        from: "if (index > log.committed && log.termAt(index) === core.term) log.commitTo",
        to: "if (index > log.committed) log.commitTo",
      },
    ],
  },
  {
    id: "L1-no-entry-of-its-own",
    breaks: "A new leader does not append an entry of its own term.",
    edits: [{ file: leader, from: '  core.appendNew("noop", NO_DATA);\n', to: "" }],
  },
  {
    id: "L2-late-append-truncates",
    breaks: "A delayed append truncates later entries that were already acknowledged.",
    edits: [
      {
        file: follower,
        from: "const matchIndex = asIndex(m.prevIndex + m.entries.length);",
        to: `const matchIndex = asIndex(m.prevIndex + m.entries.length);
  const end = Math.max(matchIndex, log.committed);
  if (end < log.lastIndex) core.truncateFrom(end + 1);`,
      },
    ],
  },
  {
    id: "L3-commit-beyond-the-append",
    breaks: "A follower commits entries that the append did not verify.",
    edits: [
      {
        file: follower,
        from: "log.commitTo(asIndex(Math.min(m.commit, matchIndex)));",
        to: "log.commitTo(asIndex(Math.min(m.commit, log.lastIndex)));",
      },
    ],
  },
  {
    id: "L3-heartbeat-commits-unmatched",
    breaks: "A heartbeat carries a commit index beyond the follower's match index.",
    edits: [
      {
        file: leader,
        from: "commitFor(core, progress);\n  const time",
        to: "core.log.committed;\n  const time",
      },
    ],
  },
  {
    id: "L3-notification-commits-unmatched",
    breaks: "A commit beyond the acknowledged entries is sent without the entry's term.",
    edits: [
      {
        file: "src/core/raft/commit-notification.ts",
        from: "if (commit <= progress.matchIndex) return core.send",
        to: "if (commit > 0) return core.send",
      },
    ],
  },
  {
    id: "L3-notification-is-not-compared",
    breaks: "A follower commits the entry that a notification names, whatever its term is.",
    edits: [
      {
        file: follower,
        from: "  if (!log.has(m.prevIndex, m.prevTerm)) {",
        to: `  if (m.prevIndex === m.commit)
    log.commitTo(asIndex(Math.min(m.commit, log.lastIndex)));
  if (!log.has(m.prevIndex, m.prevTerm)) {`,
      },
    ],
  },
  {
    id: "L4-matches-all-it-has",
    breaks: "A follower acknowledges its whole log, not what the append verified.",
    edits: [
      {
        file: follower,
        from: ") acknowledge(core, m.from, matchIndex);",
        to: ") acknowledge(core, m.from, log.lastIndex);",
      },
    ],
  },
  {
    id: "L4-match-goes-back",
    breaks: "A delayed acknowledgement lowers the follower's match index.",
    edits: [
      {
        file: progress,
        from: "if (matchIndex > this.matchIndex) this.matchIndex = matchIndex;",
        to: "this.matchIndex = matchIndex;",
      },
    ],
  },
  {
    id: "L5-stale-refusal",
    breaks: "A late rejection makes the leader send acknowledged entries again.",
    edits: [
      {
        file: leader,
        from: `  if (isProbe && m.prevIndex !== progress.nextIndex - 1) return;
`,
        to: "",
      },
      { file: leader, from: "    if (!isProbe) return;\n", to: "" },
    ],
  },
  {
    id: "L5-any-answer-ends-a-probe",
    breaks: "A heartbeat response ends a probe, and the whole log is sent again.",
    edits: [
      {
        file: progress,
        from: 'if (this.mode === "probe" && isProbeAcked) this.replicate();',
        to: 'void isProbeAcked;\n    if (this.mode === "probe") this.replicate();',
      },
    ],
  },
  {
    id: "L6-back-one-by-one",
    breaks: "A leader backtracks over a conflict by only one entry per round trip.",
    edits: [
      {
        file: leader,
        from: "progress.probeFrom(Math.min(m.prevIndex, agree.index + 1));",
        to: "void agree;\n  progress.probeFrom(m.prevIndex);",
      },
    ],
  },
  {
    id: "L7-leader-counts-memory",
    breaks: "A leader counts itself for entries that are not durable on its own disk.",
    edits: [
      {
        file: leader,
        from: "id === core.id ? log.durable :",
        to: "id === core.id ? log.lastIndex :",
      },
    ],
  },
  {
    id: "L7-acknowledged-before-disk",
    breaks: "A follower acknowledges entries before they are durable.",
    edits: [
      {
        file: follower,
        from: "core.sendAfterPersist(leader, { type, matchIndex, ...waiters });",
        to: "core.send(leader, { type, matchIndex, ...waiters });",
      },
    ],
  },
  {
    id: "L7-minority-commits",
    breaks: "Half of the nodes count as a majority.",
    edits: [
      {
        file: "src/core/raft/quorum.ts",
        from: "return Math.floor(count / 2) + 1;",
        to: "return Math.ceil(count / 2);",
      },
    ],
  },
  {
    id: "L11-write-of-replaced-entry",
    breaks:
      "A completed write of since replaced entries makes their replacements count as durable.",
    edits: [
      {
        file: core,
        from: "write.lastIndex = Math.min(write.lastIndex, index - 1);",
        to: "write.lastIndex = Math.max(write.lastIndex, 0);",
      },
    ],
  },
  {
    id: "L11-replaced-still-durable",
    breaks: "Entries that replace durable entries count as durable without a write.",
    edits: [
      {
        file: log,
        from: "    this.durable = Math.min(this.durable, index - 1) as Index;\n",
        to: "",
      },
    ],
  },
  {
    id: "L13-follower-takes-proposals",
    breaks: "A follower appends proposals to its log.",
    edits: [
      {
        file: proposals,
        from: 'core.role.kind !== "leader" || core.role.transfer !== null',
        to: "core.leader === null",
      },
    ],
  },
  {
    id: "L14-tail-without-bound",
    breaks: "A leader without a quorum accepts proposals without limit.",
    edits: [
      {
        file: proposals,
        from: 'if (isBusy(core, core.role, proposal)) return "busy";',
        to: "void isBusy;",
      },
    ],
  },
  {
    id: "L15-message-without-bound",
    breaks: "All entries that a follower lacks are sent in one message.",
    edits: [{ file: log, from: "full && batch", to: "false && batch" }],
  },
  {
    id: "L18-numbers-beyond-exact",
    breaks: "A peer may send an integer beyond 2^53, which loses precision.",
    edits: [
      {
        file: "src/net/peer/wire/msgpack.ts",
        from: "if (!Number.isSafeInteger(value)) throw",
        to: "if (Number.isNaN(value)) throw",
      },
    ],
    tests: ["test/net/peer"],
  },
  {
    id: "R1-read-without-round",
    breaks: "A leader serves reads without confirming its leadership.",
    edits: [
      {
        file: leader,
        from: "id === core.id ? reads.seq : (leader.progress.get(id)?.readAcked ?? 0)",
        to: "reads.seq",
      },
    ],
  },
  {
    id: "R1-earlier-round-confirms-later",
    breaks: "The response to one round also confirms the rounds that overlap it.",
    edits: [
      {
        file: readIndex,
        from: "this.rounds[0].seq <= seq",
        to: "(this.rounds[0].seq <= seq || reads.length > 0)",
      },
    ],
    tests: ["test/core/raft/read-overlap.test.ts"],
  },
  {
    id: "R1-read-joins-a-sent-round",
    breaks: "A read round confirms reads that arrived after it was sent.",
    edits: [
      {
        file: readIndex,
        from: "this.waiting.push({ token, byLease });",
        to: `const tokens = this.rounds.at(-1)?.tokens as number[] | undefined;
    if (tokens === undefined) this.waiting.push({ token, byLease });
    else tokens.push(token);`,
      },
    ],
  },
  {
    id: "R1-heartbeat-answer-confirms",
    breaks: "Any heartbeat response confirms the newest read round, regardless of its number.",
    edits: [
      {
        file: leader,
        from: "progress.readAcked = Math.max(progress.readAcked, m.readSeq);",
        to: "progress.readAcked = core.reads.seq;",
      },
    ],
  },
  {
    id: "R2-read-before-own-commit",
    breaks: "A new leader serves reads before it has committed an entry of its own term.",
    edits: [
      {
        file: leader,
        from: "if (core.reads.hasWaiting && hasCommittedInTerm(core)) startReads",
        to: "if (core.reads.hasWaiting) startReads",
      },
    ],
  },
  {
    id: "R2-index-of-what-is-applied",
    breaks: "A read gets the leader's applied index instead of its commit index.",
    edits: [
      {
        file: leader,
        from: "reads.startRound(core.now, log.committed);",
        to: "reads.startRound(core.now, log.applied);",
      },
    ],
  },
  {
    id: "R3-round-number-used-again",
    breaks: "Read round numbers restart with each leadership, so old responses count.",
    edits: [
      {
        file: readIndex,
        from: "    this.waiting = [];\n    return lost;",
        to: "    this.waiting = [];\n    this.seq = 0;\n    return lost;",
      },
      {
        file: raft,
        from: "if (m.term < core.term) return this.onStaleMessage(m);",
        to: 'if (m.term < core.term && m.type !== "heard") return this.onStaleMessage(m);',
      },
      {
        file: leader,
        from: "  if (m.readSeq > core.reads.seq) return;\n",
        to: "",
      },
    ],
  },
  {
    id: "R4-read-before-applied",
    breaks: "A read is served when its index is committed, but not yet applied.",
    edits: [
      {
        file: node,
        from: `    if (index <= this.deps.raft.core.log.applied) {
      done();`,
        to: `    if (index <= this.deps.raft.core.log.committed) {
      done();`,
      },
    ],
  },
];
