/** Planted bugs: snapshots, and lost data directories. */
import type { Mutation } from "../mutation.ts";

const files = "src/core/storage/snapshot-files.ts";
const follower = "src/core/raft/follower.ts";
const format = "src/core/storage/snapshot-format.ts";
const identity = "src/core/driver/identity.ts";
const repair = "src/core/driver/repair.ts";
const leader = "src/core/raft/leader.ts";
const log = "src/core/raft/log.ts";
const open = "src/core/storage/open.ts";
const raft = "src/core/raft/raft.ts";
const sending = "src/core/driver/snapshots.ts";
const store = "src/core/storage/snapshots.ts";
const wal = "src/core/storage/wal.ts";

const identityTests = ["test/core/driver", "test/server/bootstrap/first-start.test.ts"];
const repairTests = ["test/core/repair/crash.test.ts"];

export const snapshots: readonly Mutation[] = [
  {
    id: "S1-counts-before-it-is-whole",
    breaks: "A snapshot gets its final name when only its first part is on disk.",
    edits: [
      {
        file: store,
        from: "else if (isLast) done(this.bytes);",
        to: "else if (isLast || this.bytes > 0) done(this.bytes);",
      },
    ],
  },
  {
    id: "S1-taken-before-it-has-its-name",
    breaks: "Raft installs a received snapshot before its rename is durable.",
    edits: [
      {
        file: sending,
        from: `    store.adopt(incoming.fileName, { meta, bytes }, () => {
      onEvent({ type: "received", index: meta.index, from });`,
        to: `    store.adopt(incoming.fileName, { meta, bytes }, () => {});
    const atOnce = (run: () => void) => run();
    atOnce(() => {
      onEvent({ type: "received", index: meta.index, from });`,
      },
    ],
    tests: ["test/core/driver"],
  },
  {
    id: "S2-log-goes-before-the-snapshot",
    breaks: "The log is removed when a snapshot starts, before the snapshot is durable.",
    edits: [
      {
        file: sending,
        from: "    let frozen: FrozenState | null = machine.freeze();\n",
        to:
          "    let frozen: FrozenState | null = machine.freeze();\n" +
          "    wal.release(meta.index);\n",
      },
    ],
  },
  {
    id: "S2-log-only-behind-the-newest",
    breaks: "The log is kept only from the newest snapshot, so the older one is no fallback.",
    edits: [
      {
        file: store,
        from: "return this.kept[this.count - 1]?.index ?? asIndex(0);",
        to: "return this.kept[0]?.index ?? asIndex(0);",
      },
    ],
  },
  {
    id: "S2-one-entry-too-many",
    breaks: "A segment is removed whose last entry no snapshot covers.",
    edits: [
      {
        file: wal,
        from: "this.segmentsUpTo(this.released);",
        to: "this.segmentsUpTo(this.released + 1);",
      },
    ],
  },
  {
    id: "S2-gap-is-not-noticed",
    breaks: "A node starts though entries are missing between its snapshot and its log.",
    edits: [
      { file: open, from: "if (base.index <= reached) return;", to: "if (reached >= 0) return;" },
    ],
  },
  {
    id: "S2-replaced-log-stays",
    breaks: "A log that a snapshot has replaced is appended to without a reset record.",
    edits: [{ file: open, from: "reset: isReplaced ? base : null,", to: "reset: null," }],
  },
  {
    id: "S3-conflicting-suffix-stays",
    breaks: "A follower that installs a snapshot keeps entries that conflict with it.",
    edits: [
      {
        file: follower,
        from: "if (log.has(m.meta.index, m.meta.term)) {",
        to: "if (log.lastIndex >= m.meta.index) {",
      },
    ],
  },
  {
    id: "S3-matching-suffix-is-dropped",
    breaks: "A follower that installs a snapshot drops the acknowledged entries after it.",
    edits: [
      {
        file: follower,
        from: "if (log.has(m.meta.index, m.meta.term)) {",
        to: "if (log.has(m.meta.index, m.meta.term) && log.lastIndex === m.meta.index) {",
      },
    ],
  },
  {
    id: "S4-older-snapshot-is-taken",
    breaks: "A late snapshot replaces a newer state.",
    edits: [
      {
        file: follower,
        from: "if (m.meta.index <= log.committed) return",
        to: "if (m.meta.index < 0) return",
      },
      {
        file: log,
        from: "assert(meta.index > this.committed,",
        to: "assert(meta.index >= 0,",
      },
    ],
  },
  {
    id: "S4-own-snapshot-goes-back",
    breaks: "A local snapshot that completes late replaces a newer received one.",
    edits: [
      {
        file: raft,
        from: "  if (core.snapshot !== null && meta.index < core.snapshot.index) return;\n",
        to: "",
      },
    ],
  },
  {
    id: "S8-read-twice",
    breaks: "A chunk that is resent while it is being decoded is decoded twice.",
    edits: [
      {
        file: "src/core/driver/snapshots.ts",
        from: "!incoming.isReading && ",
        to: "",
      },
    ],
    tests: ["test/core/driver/snapshots.test.ts"],
  },
  {
    id: "S5-failed-transfer-is-for-ever",
    breaks: "After a failed snapshot transfer, the leader never replicates to that follower again.",
    edits: [
      {
        file: leader,
        from: 'if (progress?.mode !== "snapshot" || progress.transfer !== result.transfer) return;',
        to: 'if (progress?.mode !== "snapshot" || !result.ok) return;',
      },
    ],
  },
  {
    id: "S5-any-transfer-ends-the-newest",
    breaks: "The cancellation of an older transfer is treated as a failure of the newer one.",
    edits: [
      {
        file: leader,
        from: 'if (progress?.mode !== "snapshot" || progress.transfer !== result.transfer) return;',
        to: 'if (progress?.mode !== "snapshot") return;',
      },
    ],
  },
  {
    id: "S5-log-runs-away",
    breaks: "The leader compacts entries that a follower needs right after a snapshot.",
    edits: [
      {
        file: "src/core/raft/raft.ts",
        from: 'const keeps = role.kind === "leader" && !isUrgent;',
        to: 'const keeps = role.kind === "leader" && !isUrgent && core.transfers < 0;',
      },
    ],
  },
  {
    id: "S5-large-log-runs-away",
    breaks:
      "With large values, the leader compacts entries that a follower needs after a snapshot.",
    edits: [
      {
        file: "src/core/driver/snapshots.ts",
        from: "    if (this.isRetainedForFollower(core)) return false;\n    const compactTo",
        to: "    const compactTo",
      },
    ],
    tests: ["test/core/driver"],
  },
  {
    id: "S8-chunk-is-not-checked",
    breaks: "The checksums of snapshot chunks are not verified.",
    edits: [
      {
        file: format,
        from: "if (crc32c(bytes) !== this.crc) {\n      throw new MalformedError(`the checksum",
        to: "if (crc32c(bytes) === -1) {\n      throw new MalformedError(`the checksum",
      },
    ],
  },
  {
    id: "S8-cut-off-snapshot-counts",
    breaks: "A truncated snapshot file is accepted as complete.",
    edits: [
      {
        file: format,
        from: 'if (this.next !== "nothing" || this.found === null) {',
        to: "if (this.found === null) {",
      },
    ],
  },
  {
    id: "S8-name-is-not-checked",
    breaks: "A snapshot is accepted although its file name does not match its content.",
    edits: [
      {
        file: files,
        from: "if (snapshotName(meta) !== name) throw",
        to: 'if (snapshotName(meta) === "") throw',
      },
    ],
  },
  {
    id: "M13-lost-disk-starts-again",
    breaks: "A node with an empty directory starts, although peers know an earlier incarnation.",
    edits: [
      {
        file: identity,
        from: "if ([...responses.values()].some(({ knowsAnother }) => knowsAnother)) return",
        to: "if ([...responses.values()].every(({ knowsAnother }) => knowsAnother)) return",
      },
    ],
    tests: [...identityTests, "test/integration/data.full.test.ts"],
  },
  {
    id: "M13-too-few-are-asked",
    breaks: "A node with an empty directory starts as soon as one peer does not know it.",
    edits: [
      {
        file: identity,
        from: "Math.min(majority(voters.length), voters.length - 1)",
        to: "Math.min(1, majority(voters.length))",
      },
    ],
    tests: identityTests,
  },
  {
    id: "M13-other-directory-is-heard",
    breaks: "A peer is accepted although its incarnation has changed.",
    edits: [
      {
        file: identity,
        from: 'if (known.incarnation !== incarnation) return "no";',
        to: "void incarnation;",
      },
    ],
    tests: identityTests,
  },
  {
    id: "M13-heard-before-written-down",
    breaks: "A peer is accepted before its incarnation is durable.",
    edits: [
      {
        file: identity,
        from: 'return this.durable.get(from)?.since === since ? "yes" : "later";',
        to: 'return this.known.has(from) ? "yes" : "later";',
      },
    ],
    tests: identityTests,
  },
  {
    id: "M13-missing-log-starts-again",
    breaks: "A node that has lost its log starts normally with an empty one.",
    edits: [
      {
        file: repair,
        from: "if (needsLog) requireLog(disk, identity.incarnation);",
        to: "if (needsLog && disk.list().length === 0) requireLog(disk, identity.incarnation);",
      },
    ],
    tests: repairTests,
  },
  {
    id: "M13-older-incarnation-is-heard",
    breaks: "An incarnation that was replaced is accepted again.",
    edits: [
      {
        file: identity,
        from: "if (known === undefined || since > known.since ||",
        to: "if (known === undefined || (since > 0 && since !== known.since) ||",
      },
    ],
    tests: identityTests,
  },
  {
    id: "M13-older-start-is-heard",
    breaks: "A peer whose data directory was rolled back is accepted.",
    edits: [
      {
        file: identity,
        from: 'if (isSame && isOlderCopy(start, known.start)) return "older";',
        to: "void isOlderCopy;",
      },
    ],
    tests: identityTests,
  },
  {
    id: "M13-recovery-is-forgotten",
    breaks: "A recovering node loses that status when it restarts.",
    edits: [
      {
        file: repair,
        from: "recoveringAs: recoveringAs(identity)",
        to: "recoveringAs: null",
      },
    ],
    tests: repairTests,
  },
  {
    id: "W2-set-aside-before-the-recovery",
    breaks: "A damaged log is set aside before the recovering status is durable.",
    edits: [
      {
        file: repair,
        from: `      writeIdentity(disk, recovering, () =>
        setAsideDamagedFiles(disk, "log", () => attempt(recovering, opened.message)),
      );`,
        to: `      setAsideDamagedFiles(disk, "log", () =>
        writeIdentity(disk, recovering, () => attempt(recovering, opened.message)),
      );`,
      },
    ],
    tests: repairTests,
  },
];
