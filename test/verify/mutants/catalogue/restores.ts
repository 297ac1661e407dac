/** Planted bugs: after a restore, clients have seen newer data than the restored state. */
import type { Mutation } from "../mutation.ts";

const apply = "src/core/kv/commands/apply.ts";

const tests = ["test/http/after-restore.test.ts", "test/core/watch/hub.test.ts"];

export const restores: readonly Mutation[] = [
  {
    id: "K5-restore-reuses-revisions",
    breaks: "A restored cluster continues from the backup's revision, without a bump.",
    edits: [
      {
        file: "src/server/offline/restore.ts",
        from: "const revision = Math.max(from + FIXED_RULES.bumpMin, byClock);",
        to: "const revision = 0;",
      },
    ],
    tests: ["test/server/offline/restore.e2e.test.ts"],
  },
  {
    id: "K5-old-place-fits",
    breaks: "After a restore, a long poll accepts the revision of a lost write.",
    edits: [
      {
        file: "src/net/request/revisions.ts",
        from: "if (revision <= FIRST_REVISION || revision >= store.bumpRevision) return;",
        to: "return;",
      },
    ],
    tests,
  },
  {
    id: "K5-future-is-awaited",
    breaks: "A client that waits for changes after a revision that no node has gets no error.",
    edits: [
      {
        file: "src/net/request/revisions.ts",
        from: "if (revision > store.revision) throw futureRevisionError(store, revision);\n",
        to: "",
      },
    ],
    tests: ["test/http/bad-input-revisions.test.ts"],
  },
  {
    id: "K2-bump-is-a-change",
    breaks: "Synced watchers continue across a revision bump as if it were a normal change.",
    edits: [
      {
        file: "src/core/kv/store.ts",
        from: 'this.notify(isBumped ? "restored" : "applied")',
        to: 'this.notify(isBumped ? "applied" : "applied")',
      },
    ],
    tests,
  },
  {
    id: "X8-lease-ids-come-again",
    breaks: "After a restore, new leases reuse ids that clients still hold.",
    edits: [
      {
        file: apply,
        from: "  leases.nextId = Math.max(leases.nextId, keyspace.revision);\n",
        to: "",
      },
    ],
    tests,
  },
  {
    id: "S7-bump-is-forgotten",
    breaks: "A node that starts from a snapshot loses the revision of the last bump.",
    edits: [
      {
        file: "src/core/kv/snapshot/reader.ts",
        from: "    this.keyspace.bumpRevision = bumpRevision;\n",
        to: "",
      },
    ],
    tests: ["test/core/kv/full-model.test.ts"],
  },
];
