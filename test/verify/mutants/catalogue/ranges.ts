/** Planted bugs: bulk deletions, which record a range of keys as one change. */
import type { Mutation } from "../mutation.ts";

const newest = "src/core/kv/mvcc/key-index.ts";
const tests = ["test/core/kv/full-model.test.ts", "test/core/kv/mvcc/deleted-range.slow.test.ts"];

export const ranges: readonly Mutation[] = [
  {
    id: "D6-first-bound-stays",
    breaks: "Keys inserted before the first key are not found, and listing them never ends.",
    edits: [
      {
        file: "src/core/kv/mvcc/version-tree.ts",
        from: "    if (at === 0) node.keys[0] = FIRST_KEY;\n",
        to: "",
      },
    ],
    tests: ["test/core/kv/mvcc/version-tree.slow.test.ts"],
  },
  {
    id: "D6-key-has-a-node",
    breaks: "Keys inserted in reverse order take one tree node each, far more than is counted.",
    edits: [
      {
        file: "src/core/kv/mvcc/version-tree.ts",
        from: "if (isNearEnd && next && next.size < ENTRIES_MAX / 2)",
        to: "if (isNearEnd && next && node.size < 0)",
      },
    ],
    tests: ["test/core/kv/mvcc/version-tree.slow.test.ts"],
  },
  {
    id: "D6-newer-range-counts",
    breaks: "For a key in two bulk deletions, historical reads use the newer one.",
    edits: [
      {
        file: newest,
        from: "found = range.of(key) ?? found;",
        to: "found ??= range.of(key);",
      },
    ],
    tests,
  },
  {
    id: "D6-list-has-newer-range",
    breaks: "For a key that was deleted twice, historical lists show its latest version.",
    edits: [
      {
        file: newest,
        from: "if (isBefore(two.value.key, one.value.key)) {",
        to: "if (!isBefore(one.value.key, two.value.key)) {",
      },
    ],
    tests,
  },
  {
    id: "D6-write-looks-into-all-ranges",
    breaks: "Reading a key takes longer with each bulk deletion.",
    edits: [
      {
        file: newest,
        from: "if (range.modRevision <= revision) break;",
        to: "if (range.of(key) === null || range.modRevision <= revision) continue;",
      },
    ],
    tests,
  },
  {
    id: "D6-restored-range-spans-revisions",
    breaks: "A restore merges the deletions of several revisions into one range.",
    edits: [
      {
        file: "src/core/kv/mvcc/bulk-load.ts",
        from: " && run.revision === revision",
        to: "",
      },
    ],
    tests,
  },
  {
    id: "X8-range-keeps-its-leases",
    breaks: "Keys removed by a bulk deletion stay attached to their leases.",
    edits: [
      {
        file: "src/core/kv/commands/changes.ts",
        from: "  leases.detachLater(deleted.leased());\n  return count;",
        to: "  return count;",
      },
    ],
    tests,
  },
  {
    id: "K8-small-events-count-nothing",
    breaks: "A fragment may hold any number of events if their keys are small.",
    edits: [
      {
        file: "src/core/watch/batch.ts",
        from: "const EVENT_BYTES = 128;",
        to: "const EVENT_BYTES = 0;",
      },
    ],
    tests: ["test/core/watch/bounds.slow.test.ts"],
  },
  {
    id: "T1-turn-applies-all",
    breaks: "A turn applies all committed entries, however long that takes.",
    edits: [
      {
        file: "src/core/driver/node.ts",
        from: "const isOver = () => runtime.now() - start >= APPLY_MS;",
        to: "const isOver = () => runtime.now() - start >= 100 * APPLY_MS;",
      },
    ],
    tests: ["test/core/driver/turns.test.ts"],
  },
  {
    id: "T1-snapshot-does-all-at-once",
    breaks: "A snapshot right after a large delete does all the deferred work in one turn.",
    edits: [
      {
        file: "src/core/driver/snapshots.ts",
        from: "    if (!machine.settle()) return;\n",
        to: "",
      },
    ],
    tests: ["test/core/driver/turns.test.ts"],
  },
  {
    id: "X8-lease-takes-others",
    breaks: "Ending a large lease also deletes interleaved keys of other leases.",
    edits: [
      {
        file: "src/core/kv/mvcc/version-tree.ts",
        from: "this.table.leaseOf(row) === lease)",
        to: "this.table.hasLease(row))",
      },
    ],
    tests,
  },
];
