/** Planted bugs: work that delays heartbeats and other clients, and how it is reported. */
import type { Mutation } from "../mutation.ts";

const tests = [
  "test/http/large-payloads.test.ts",
  "test/server/process/event-loop-monitor.slow.test.ts",
];

export const eventLoop: readonly Mutation[] = [
  {
    id: "T1-all-in-one-turn",
    breaks: "All pending large responses are built before any other work runs.",
    edits: [{ file: "src/lib/scheduler.ts", from: "if (!this.slices.hasTime()) return;", to: "" }],
    tests: ["test/net/request/scheduler.test.ts"],
  },
  {
    id: "T1-spaces-without-bound",
    breaks: "Scanning a body with 8 MiB of whitespace blocks the event loop.",
    edits: [
      {
        file: "src/lib/json-scanner.ts",
        from: "measureShape(text, limits.outside)",
        to: "{ ...measureShape(text, Infinity), outside: 0 }",
      },
    ],
    tests,
  },
  {
    id: "T1-pairs-cut",
    breaks: "A surrogate pair is escaped if it spans two pieces of a response.",
    edits: [{ file: "src/http/incremental-json.ts", from: "to += 1;", to: "to += 0;" }],
    tests,
  },
  {
    id: "T2-blames-for-pauses",
    breaks: "A pause of the whole machine is reported as a blocked event loop.",
    edits: [
      {
        file: "src/server/process/work-profiler.ts",
        from: "Math.min(now - this.#measuredAt, cpuTime - this.#cpuMs)",
        to: "Math.max(now - this.#measuredAt, cpuTime - this.#cpuMs)",
      },
    ],
    tests,
  },
  {
    id: "T2-last-is-blamed",
    breaks: "The last task of a long turn is reported instead of the longest.",
    edits: [
      {
        file: "src/server/process/work-profiler.ts",
        from: "if (ms > this.#longest.ms)",
        to: "if (ms > 0)",
      },
    ],
    tests,
  },
  {
    id: "T2-many-are-one",
    breaks: "Many small requests after a pause are reported as one long task.",
    edits: [
      {
        file: "src/server/process/event-loop-monitor.ts",
        from: "return ms >= this.#iterationLimitMs",
        to: "return ms >= LONG_TASK_MS",
      },
    ],
    tests,
  },
  {
    id: "T2-snapshot-parts-are-one",
    breaks: "The slices of a received snapshot are added up, and attributed to an earlier request.",
    edits: [
      {
        file: "src/core/driver/open-node.ts",
        from: 'runtime.labelWork("a received snapshot");',
        to: "",
      },
    ],
    tests: ["test/core/driver/turns.test.ts"],
  },
  {
    id: "T2-iterations-add-up",
    breaks: "Short pieces of work in many iterations of the event loop are reported as a long one.",
    edits: [
      {
        file: "src/server/process/event-loop-monitor.ts",
        from: "next = setImmediate(again).unref();\n  };",
        to: "setTimeout(again, CHECK_INTERVAL_MS).unref();\n  };",
      },
    ],
    tests: ["test/server/process/event-loop-monitor.slow.test.ts"],
  },
  {
    id: "T2-busy-is-held",
    breaks: "A busy node reports a blocked event loop, although its timers ran on time.",
    edits: [{ file: "src/server/process/work-profiler.ts", from: "this.#ms = 0;", to: "" }],
    tests: ["test/server/process/event-loop-monitor.slow.test.ts"],
  },
  {
    id: "T1-watch-slices-stay-small",
    breaks: "A lagging watcher reads the history more slowly than it grows, and never catches up.",
    edits: [
      { file: "src/core/watch/catch-up.ts", from: "changes: 4_000", to: "changes: Infinity" },
    ],
    tests: ["test/core/watch/hub.test.ts"],
  },
  {
    id: "T1-whole-log-decoded",
    breaks: "A node without a leader decodes all commands of its log in one turn.",
    edits: [
      {
        file: "src/core/kv/commands/command.ts",
        from: 'if (type !== "as") return type;',
        to: 'if (type !== "as") return decodeCommand(bytes).type;',
      },
    ],
    tests: ["test/server/bootstrap/stages/open-gate.test.ts"],
  },
  {
    id: "T1-large-batches",
    breaks: "The log encodes 16 MiB at once, which blocks the event loop for 100 ms.",
    edits: [
      { file: "src/core/storage/batch.ts", from: "SLICE_BYTES = 2 *", to: "SLICE_BYTES = 16 *" },
    ],
    tests: ["test/core/storage/large-batches.test.ts"],
  },
  {
    id: "T1-bodies-copied-often",
    breaks: "A large body is copied again each time that its size doubles.",
    edits: [
      { file: "src/http/body-receiver.ts", from: " || last.length >= INLINE_WORK_BYTES", to: "" },
    ],
    tests: ["test/http/body-receiver.test.ts"],
  },
  {
    id: "T1-all-leases-end-at-once",
    breaks: "A thousand overdue leases expire in one turn, however many keys they have.",
    edits: [
      {
        file: "src/core/kv/leases.ts",
        from: "count += Math.max(1, this.keys.count(id));",
        to: "count += 1;",
      },
    ],
    tests: ["test/core/kv/store.test.ts"],
  },
];
