/** Planted bugs: rows that are freed too early or never, and the load that sorts them. */
import type { Mutation } from "../mutation.ts";

const reclaimer = "src/core/kv/mvcc/reclaimer.ts";
const hub = "src/core/watch/hub.ts";
const load = "src/core/kv/mvcc/bulk-load.ts";
const tests = ["test/core/kv/mvcc/reclaimer.slow.test.ts"];

export const rows: readonly Mutation[] = [
  {
    id: "D7-view-holds-nothing",
    breaks: "A purged tombstone is freed while a snapshot can still visit it.",
    edits: [
      { file: "src/core/kv/mvcc/keyspace.ts", from: "    this.reclaimer.hold(view);\n", to: "" },
    ],
    tests,
  },
  {
    id: "D7-newer-view-frees",
    breaks: "Releasing a view frees the rows that an older view can still visit.",
    edits: [
      { file: reclaimer, from: "if (older === undefined) this", to: "if (list.length > 0) this" },
    ],
    tests,
  },
  {
    id: "D7-moved-row-is-freed",
    breaks: "A row that was moved is freed while a view refers to it.",
    edits: [{ file: reclaimer, from: "    this.retire(row);", to: "    rows.free(row);" }],
    tests,
  },
  {
    id: "D7-partial-batch-holds-nothing",
    breaks: "The rows of a bulk deletion are freed while a slow watcher is receiving its events.",
    edits: [
      { file: hub, from: "partial.batch.first <= revision", to: "partial.batch.first < revision" },
    ],
    tests,
  },
  {
    id: "D7-pending-events-hold-nothing",
    breaks: "The rows of a bulk deletion are freed before its events are sent.",
    edits: [{ file: hub, from: "return this.#live.isUnsent(revision);", to: "return false;" }],
    tests,
  },
  {
    id: "D7-copy-follows-reused-row",
    breaks: "A copy whose row was used again reports a version of another key as its predecessor.",
    edits: [
      {
        file: "src/core/kv/mvcc/rows.ts",
        from: "rows.modRevisionOf(row) === version.modRevision ?",
        to: "row > 0 ?",
      },
    ],
    tests,
  },
  {
    id: "D8-tombstone-stays",
    breaks: "The row of a purged tombstone is never freed.",
    edits: [{ file: reclaimer, from: "    if (isUnlisted) this.retire(change);\n", to: "" }],
    tests,
  },
  {
    id: "D8-range-stays",
    breaks: "The rows of a purged bulk deletion are never freed.",
    edits: [{ file: reclaimer, from: "      this.unreachable.push(range.rows());\n", to: "" }],
    tests,
  },
  {
    id: "D8-loaded-tombstones-stay",
    breaks: "A load keeps a tombstone for each key of a bulk deletion.",
    edits: [{ file: load, from: "    rows.free(row);\n", to: "" }],
    tests,
  },
  {
    id: "D8-rows-never-move",
    breaks: "A few surviving keys keep all pages of rows in memory.",
    edits: [{ file: reclaimer, from: "row >= this.movedFrom &&", to: "row < 0 &&" }],
    tests,
  },
  {
    id: "D6-sort-is-unstable",
    breaks: "A load links the versions of a key in the wrong order.",
    edits: [
      {
        file: "src/core/kv/mvcc/row-sort.ts",
        from: "return leftCode >= rightCode;",
        to: "return leftCode > rightCode;",
      },
    ],
    tests: ["test/core/kv/mvcc/row-sort.test.ts"],
  },
];
