/** Planted bugs: a leader with a slow link. */
import type { Mutation } from "../mutation.ts";

const congestion = "src/core/raft/congestion.ts";
const slowLeader = "src/core/raft/slow-leader.ts";
const tests = ["test/net/peer/slow-leader.slow.test.ts"];

export const slowLinks: readonly Mutation[] = [
  {
    id: "E20-slow-link-leads",
    breaks: "A leader stays although its link makes all writes time out.",
    edits: [
      {
        file: slowLeader,
        from: "if (!isOverloaded(core, leader, congestion)) return;",
        to: "return;",
      },
    ],
    tests,
  },
  {
    id: "E20-leadership-goes-round",
    breaks: "Equally slow members keep handing over to each other.",
    edits: [{ file: slowLeader, from: "if (now - at >= backoffMs)", to: "if (now >= at)" }],
    tests,
  },
  {
    id: "E20-burst-deposes-leader",
    breaks: "A leader resigns for a backlog that ends by itself.",
    edits: [{ file: congestion, from: "now - leader.proposedAt < peerMs && ", to: "" }],
    tests,
  },
];
