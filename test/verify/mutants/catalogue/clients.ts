/** Planted bugs: the store, and the outcomes reported to clients. */
import type { Mutation } from "../mutation.ts";

const chain = "src/core/kv/state-hash.ts";
const compare = "src/core/kv/commands/compare.ts";
const errors = "src/net/request/errors.ts";
const forward = "src/service/leader/leader-calls.ts";
const keyspace = "src/core/kv/mvcc/keyspace.ts";
const kvSnapshot = "src/core/kv/snapshot/writer.ts";
const snapshotReader = "src/core/kv/snapshot/reader.ts";
const waiters = "src/core/driver/waiters.ts";
const writes = "src/service/writes.ts";

export const clients: readonly Mutation[] = [
  {
    id: "X1-sent-twice",
    breaks: "A write is forwarded again although the first call may have arrived.",
    edits: [
      {
        file: writes,
        from: "if (!reply.sent) return this.#request.retry();",
        to: "if (reply.sent || !reply.sent) return this.#request.retry();",
      },
    ],
    tests: ["test/service"],
  },
  {
    id: "X1-again-after-unknown",
    breaks: "A write whose outcome is unknown because of a snapshot is proposed again.",
    edits: [
      {
        file: writes,
        from: '      case "unknown": {\n',
        to: '      case "unknown": {\n        if (outcome) return this.#request.attempt();\n',
      },
    ],
    tests: ["test/service"],
  },
  {
    id: "X3-late-is-not-applied",
    breaks: "A write that was sent to a leader is reported as not applied at the deadline.",
    edits: [
      {
        file: "src/service/writes.ts",
        from: "return this.#lane.queue.withdraw(this.#ticket);",
        to: "return this.#lane.queue.withdraw(this.#ticket) || !this.#isAppended;",
      },
    ],
    tests: ["test/service"],
  },
  {
    id: "X3-refused-and-done",
    breaks: "A write that a leader refuses as overloaded still enters the log.",
    edits: [
      {
        file: "src/core/raft/proposals.ts",
        from: 'proposal)) return "busy";',
        to: 'proposal)) return data.map((item) => core.appendNew("command", item)) && "busy";',
      },
    ],
    tests: ["test/core/raft"],
  },
  {
    id: "X3-taken-is-not-applied",
    breaks: "A write that is in a leader's log is reported as not applied at the deadline.",
    edits: [
      {
        file: writes,
        from: "if (this.#request.isWaiting ||",
        to: "if (this.#request.isWaiting || this.#isAppended ||",
      },
    ],
    tests: ["test/service"],
  },
  {
    id: "X3-unanswered-is-not-applied",
    breaks: "A write whose leader never responded is reported as not applied.",
    edits: [{ file: errors, from: "FORWARD_FAILED: unknown(", to: "FORWARD_FAILED: transient(" }],
    tests: ["test/service"],
  },
  {
    id: "X3-skipped-is-lost",
    breaks: "A write whose index is covered by an installed snapshot is reported as lost.",
    edits: [
      {
        file: waiters,
        from: 'for (const { done } of list) done({ kind: "unknown" });',
        to: 'for (const { done } of list) done({ kind: "lost" });',
      },
    ],
    tests: ["test/core/driver"],
  },
  {
    id: "X3-refused-yet-proposed",
    breaks: "A proposal that was refused as too large a backlog still enters the log.",
    edits: [
      {
        file: "src/core/raft/proposals.ts",
        from: 'if (isBusy(core, core.role, proposal)) return "busy";\n',
        to: `if (isBusy(core, core.role, proposal)) {
    for (const item of data) core.appendNew("command", item);
    return "busy";
  }
`,
      },
    ],
  },
  {
    id: "X9-answer-of-another-term",
    breaks: "A write gets the result of the entry that replaced it.",
    edits: [
      {
        file: waiters,
        from: 'if (term !== position.term || result === null) done({ kind: "lost" });',
        to: 'if (result === null) done({ kind: "lost" });',
      },
    ],
    tests: ["test/core/driver"],
  },
  {
    id: "X9-first-waiter-gets-all",
    breaks: "Writes that were appended together all get the result of the first.",
    edits: [
      {
        file: forward,
        from: "taken[at]?.done(reply)",
        to: "taken[at]?.done(replies[0])",
      },
    ],
    tests: ["test/service"],
  },
  {
    id: "X9-old-answer-remembered",
    breaks: "A proposal that was already applied gets the result of a neighboring entry.",
    edits: [
      {
        file: waiters,
        from: `this.recent[position.index % RECENT_MAX];
    if (recent?.position.index !== position.index)`,
        to: `this.recent[(position.index - 1) % RECENT_MAX];
    if (recent === undefined)`,
      },
    ],
    tests: ["test/core/driver", "test/service"],
  },
  {
    id: "X5-compare-an-older-revision",
    breaks: "A write conditional on one revision is applied though the key has a newer one.",
    edits: [
      {
        file: compare,
        from: "return a === b;",
        to: "return a >= b;",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X5-conditions-are-ignored",
    breaks: "Only the first of several conditions is checked.",
    edits: [
      {
        file: compare,
        from: "conditions.find((condition)",
        to: "conditions.slice(0, 1).find((condition)",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X6-version-survives-a-delete",
    breaks: "A key that was deleted and recreated continues its old version numbers.",
    edits: [
      {
        file: "src/core/kv/mvcc/rows.ts",
        from: "this.versionOf(previous) + 1 : 1;",
        to: "this.versionOf(previous) + 1 : previous === NO_ROW ? 1 : 2;",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X6-revision-used-again",
    breaks: "After a restore, the revision continues from the newest key, so revisions repeat.",
    edits: [
      {
        file: snapshotReader,
        from: "    this.done(state, header);",
        to: `    const all = [...keyspace.liveFrom("" as Key)];
    const found = all.map(({ modRevision }) => modRevision);
    keyspace.revision = found.reduce((max, each) => Math.max(max, each), 1);
    this.done(state, header);`,
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "R13-compacted-is-read",
    breaks: "A compacted revision can be read, with incomplete results.",
    edits: [
      {
        file: keyspace,
        from: 'return revision < this.compactRevision ? "REVISION_COMPACTED" : null;',
        to: "return null;",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "D1-wall-clock-in-the-state",
    breaks: "The state depends on each node's own clock.",
    edits: [
      {
        file: chain,
        from: "digest.number(time);",
        to: "digest.number(time + Date.now());",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "D1-restored-state-differs",
    breaks: "A restored state resets the versions of its keys.",
    edits: [
      {
        file: kvSnapshot,
        from: "  out.varint(base.version);\n",
        to: "  out.varint(1);\n",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "L10-applied-twice",
    breaks: "Every command is applied twice when a restart replays the log.",
    edits: [
      {
        file: "src/core/raft/log.ts",
        from: "this.applied = this.committed;\n",
        to: "this.applied = asIndex(Math.max(this.base.index, this.committed - 1));\n",
      },
    ],
  },
  {
    id: "R1-lost-read-is-answered",
    breaks: "Reads that were pending when leadership was lost are served from local state.",
    edits: [
      {
        file: "src/core/driver/read-batches.ts",
        from: 'for (const token of ready.readsLost) this.completeRead(token, null, "quorum");',
        to: `const { committed } = this.deps.raft.core.log;
    for (const token of ready.readsLost) this.completeRead(token, committed, "quorum");`,
      },
    ],
  },
  {
    id: "L14-busy-is-final",
    breaks: "A write that finds the leader's log full fails instead of being retried.",
    edits: [
      {
        file: writes,
        from: 'if (reply === "busy") return this.#backOff();',
        to: 'if (reply === "busy") return this.#finish(overloaded());',
      },
    ],
    tests: ["test/service"],
  },
];
