/** Planted bugs: what a node serves after a restart. */
import type { Mutation } from "../mutation.ts";

const recorder = "src/core/driver/commit-recorder.ts";
const tests = ["test/core/driver/restart.test.ts"];

export const restarts: readonly Mutation[] = [
  {
    id: "R16-no-final-record",
    breaks: "A clean shutdown does not save the commit index, so the last writes disappear.",
    edits: [{ file: recorder, from: "if (current === null) return", to: "if (true) return" }],
    tests,
  },
  {
    id: "R16-serves-during-replay",
    breaks: "A restarted node serves before it has applied its log up to the commit record.",
    edits: [{ file: "src/core/driver/restart.ts", from: " && !isReplaying(node)", to: "" }],
  },
  {
    id: "R16-records-too-early",
    breaks: "A node saves a commit index below what it served under an earlier release.",
    edits: [{ file: recorder, from: "#isRecording = false;", to: "#isRecording = true;" }],
    tests,
  },
  {
    id: "R16-record-outlives-another-writer",
    breaks: "A commit record stays valid after an earlier release has continued the log.",
    edits: [
      { file: "src/core/storage/commit-record.ts", from: " || batch.hardState !== null", to: "" },
    ],
    tests,
  },
];
