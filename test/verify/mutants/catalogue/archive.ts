/** Planted bugs: the log archive, its replay, and the times of revisions. */
import type { Mutation } from "../mutation.ts";

export const archive: readonly Mutation[] = [
  {
    id: "A1-wrong-clock-is-trusted",
    breaks: "A clock that was wrong for a while is taken at its word.",
    edits: [
      {
        file: "src/core/kv/mvcc/wall-clocks.ts",
        from: "if (!isWrong) trusted = offset;",
        to: "trusted = offset;",
      },
    ],
    tests: ["test/core/kv/mvcc/revision-times.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A1-time-shown-twice",
    breaks: "A time that the clock has shown twice selects one of its two states.",
    edits: [
      {
        file: "src/core/kv/mvcc/wall-clocks.ts",
        from: "if (shown < since || shown >= until) continue;",
        to: "continue;",
      },
    ],
    tests: ["test/core/kv/mvcc/revision-times.test.ts"],
  },
  {
    id: "A1-later-clocks-are-ignored",
    breaks: "A replay does not read the clocks that were logged after its backup.",
    edits: [
      {
        file: "src/backup/reading/archive-clocks.ts",
        from: "if (clock !== null) clocks.push(clock);",
        to: "",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A1-replay-overshoots",
    breaks: "A replay includes the write at the requested time.",
    edits: [
      {
        file: "src/backup/reading/replay.ts",
        from: "|| time >= range.to;",
        to: "|| time > range.to;",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts"],
  },
  {
    id: "A2-backups-by-date",
    breaks: "Backups are ordered by their dates.",
    edits: [
      {
        file: "src/backup/layout/backup-order.ts",
        from: "comparePoints(one, other) || one.at - other.at",
        to: "one.at - other.at",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts"],
  },
  {
    id: "A2-twin-cluster",
    breaks: "A named backup leads to another cluster with the same id.",
    edits: [
      {
        file: "src/backup/reading/replay.ts",
        from: "return this.#foreign.has(generation);",
        to: "return false;",
      },
    ],
    tests: ["test/backup/timelines.slow.test.ts"],
  },
  {
    id: "A2-foreign-log-is-continued",
    breaks: "A node continues the archive of a different log.",
    edits: [
      {
        file: "src/backup/writing/archive-writer.ts",
        from: "return isForeign;",
        to: "return false;",
      },
    ],
    tests: ["test/backup/archiver.slow.test.ts"],
  },
  {
    id: "A3-hole-is-skipped",
    breaks: "A replay jumps over a missing part.",
    edits: [
      {
        file: "src/backup/reading/log-replay.ts",
        from: "part.first > state.meta.index + 1 || part.index",
        to: "part.index",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A3-gap-is-the-end",
    breaks: "A replay that ends at a gap reports success.",
    edits: [
      {
        file: "src/backup/reading/replay.ts",
        from: "state.problem?.message ?? this.#describeGap(state, here)",
        to: "state.problem?.message ?? null",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A3-digest-is-ignored",
    breaks: "A replay does not compare its digest with that of each part.",
    edits: [
      {
        file: "src/backup/reading/log-replay.ts",
        from: "store.digest === read.digest",
        to: "true",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts"],
  },
  {
    id: "A4-hole-is-healthy",
    breaks: "A node does not notice a missing part.",
    edits: [
      {
        file: "src/backup/layout/archive-survey.ts",
        from: "isWholePart && part.first <= reached + 1",
        to: "isWholePart",
      },
    ],
    tests: ["test/backup/archiver.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A4-truncated-backup-is-healthy",
    breaks: "A node does not compare a backup with its seal.",
    edits: [
      {
        file: "src/backup/layout/archive-survey.ts",
        from: "own.some((seal) => seal.bytes === bytes)",
        to: "true",
      },
    ],
    tests: ["test/backup/archiver.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A4-keys-are-mixed",
    breaks: "A node appends parts for other recipients than those of the backup.",
    edits: [
      {
        file: "src/backup/writing/archive-steps.ts",
        from: ' && (!survey.hasOtherRecipients || task === "backUp")',
        to: "",
      },
    ],
    tests: ["test/backup/archive-steps.test.ts", "test/backup/archiver.slow.test.ts"],
  },
  {
    id: "A4-divergence-is-ignored",
    breaks: "A diverged member causes no full backup.",
    edits: [
      {
        file: "src/backup/writing/archive-steps.ts",
        from: '  if (situation.hasDivergence) return "divergence";\n',
        to: "",
      },
    ],
    tests: ["test/backup/archiver.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
  {
    id: "A5-prune-goes-too-far",
    breaks: "Pruning removes the part that continues the oldest backup.",
    edits: [
      {
        file: "src/backup/writing/archive-pruning.ts",
        from: "if (comparePoints(part, kept) > 0) break;",
        to: "if (part.first > kept.index) break;",
      },
    ],
    tests: ["test/backup/replay.slow.test.ts", "test/verify/sim/archive.slow.test.ts"],
  },
];
