/** Planted bugs: a leader with a slow link, and writes that fill the links. */
import type { Mutation } from "../mutation.ts";

const congestion = "src/core/raft/congestion.ts";
const slowLeader = "src/core/raft/slow-leader.ts";
const tests = ["test/net/peer/slow-leader.slow.test.ts"];
const queue = "src/service/write-queue.ts";
const renewalTests = ["test/service/write-queue.test.ts", "test/service/renewals.slow.test.ts"];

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
  {
    id: "E20-usual-load-passes-trial",
    breaks: "A successor counts as faster without having carried more, so bursts keep electing.",
    edits: [
      { file: slowLeader, from: "const FASTER_RATIO = 1.25;", to: "const FASTER_RATIO = 0;" },
    ],
  },
  {
    id: "E20-slow-successor-stays",
    breaks: "Leadership does not return to a much faster predecessor.",
    edits: [
      {
        file: slowLeader,
        from: "isMuchSlower ? series.members.at(-1) :",
        to: "isMuchSlower ? undefined :",
      },
    ],
  },
  {
    id: "X16-window-without-bound",
    breaks: "A node sends all writes at once, so that renewals wait behind them in the log.",
    edits: [{ file: queue, from: "this.#sentBytes < this.#windowBytes(now)", to: "now >= 0" }],
    tests: renewalTests,
  },
  {
    id: "X16-renewals-wait-in-line",
    breaks: "Renewals share the queue and the limits of other writes.",
    edits: [
      {
        file: "src/service/writes.ts",
        from: "isUrgent ? lanes.renewals : lanes.writes",
        to: "lanes.writes",
      },
    ],
    tests: renewalTests,
  },
  {
    id: "X3-refused-yet-queued",
    breaks: "A write that has failed in the queue as not applied is sent later.",
    edits: [
      {
        file: queue,
        from: "if (!this.#waiting.delete(ticket))",
        to: "if (!this.#waiting.has(ticket))",
      },
      { file: queue, from: "if (leftMs <= 0) return true;", to: "if (leftMs <= 0) return false;" },
    ],
    tests: renewalTests,
  },
];
