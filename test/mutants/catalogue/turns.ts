/** Planted bugs: work that delays heartbeats and other clients, and how it is reported. */
import type { Mutation } from "../mutation.ts";

const tests = ["test/http/large-work.test.ts", "test/process/event-loop-monitor.test.ts"];

export const turns: readonly Mutation[] = [
  {
    id: "T1-all-in-one-turn",
    breaks: "All large answers that are asked for are made before anything else is done.",
    edits: [{ file: "src/lib/scheduler.ts", from: "if (now >= this.slicesEndAt) return;", to: "" }],
    tests: ["test/request/scheduler.test.ts"],
  },
  {
    id: "T1-spaces-without-bound",
    breaks: "A body of 8 MiB of spaces holds the event loop while it is looked through.",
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
    breaks: "A character beyond the first 65,536 is escaped where two pieces of an answer meet.",
    edits: [{ file: "src/http/json-pieces.ts", from: "to += 1;", to: "to += 0;" }],
    tests,
  },
  {
    id: "T2-blames-for-pauses",
    breaks: "A node says that it held its event loop while the whole machine stood still.",
    edits: [
      {
        file: "src/lib/work-profiler.ts",
        from: "Math.min(now - this.#measuredAt, cpuTime - this.#cpuMs)",
        to: "Math.max(now - this.#measuredAt, cpuTime - this.#cpuMs)",
      },
    ],
    tests,
  },
  {
    id: "T2-last-is-blamed",
    breaks: "Who held the event loop last is named, and not who held it longest.",
    edits: [
      { file: "src/lib/work-profiler.ts", from: "if (ms > this.#longest.ms)", to: "if (ms > 0)" },
    ],
    tests,
  },
  {
    id: "T2-many-are-one",
    breaks: "Small requests that come together after a pause are taken for one that takes long.",
    edits: [
      {
        file: "src/process/event-loop-monitor.ts",
        from: "return ms >= this.#iterationLimitMs",
        to: "return ms >= LONG_TASK_MS",
      },
    ],
    tests,
  },
  {
    id: "T2-snapshot-parts-are-one",
    breaks: "The parts of a received snapshot are added up, and blamed on the request before them.",
    edits: [
      { file: "src/node/open-node.ts", from: 'runtime.labelWork("a received snapshot");', to: "" },
    ],
    tests: ["test/node/turns.test.ts"],
  },
  {
    id: "T2-iterations-add-up",
    breaks: "Short pieces of work in many iterations of the event loop are reported as a long one.",
    edits: [
      {
        file: "src/process/event-loop-monitor.ts",
        from: "next = setImmediate(again).unref();\n  };",
        to: "setTimeout(again, CHECK_INTERVAL_MS).unref();\n  };",
      },
    ],
    tests: ["test/process/event-loop-monitor.test.ts"],
  },
  {
    id: "T2-busy-is-held",
    breaks: "A busy node says that it held its event loop, although timers ran all the time.",
    edits: [{ file: "src/lib/work-profiler.ts", from: "this.#ms = 0;", to: "" }],
    tests: ["test/process/event-loop-monitor.test.ts"],
  },
  {
    id: "T1-watch-slices-stay-small",
    breaks: "A late watcher reads the history more slowly than it grows, and never catches up.",
    edits: [{ file: "src/watch/catch-up.ts", from: "changes: 4_000", to: "changes: Infinity" }],
    tests: ["test/watch/hub.test.ts"],
  },
  {
    id: "T1-whole-log-decoded",
    breaks: "A node without a leader decodes all commands of its log in one turn.",
    edits: [
      {
        file: "src/kv/commands/command.ts",
        from: 'if (type !== "as") return type;',
        to: 'if (type !== "as") return decodeCommand(bytes).type;',
      },
    ],
    tests: ["test/server/open-gate.test.ts"],
  },
  {
    id: "T1-large-batches",
    breaks: "The log encodes 16 MiB at once, which holds the event loop for a tenth of a second.",
    edits: [{ file: "src/storage/wal.ts", from: "_MAX = 2 * 1024", to: "_MAX = 16 * 1024" }],
    tests: ["test/storage/wal.test.ts"],
  },
  {
    id: "T1-bodies-copied-often",
    breaks: "A large body is copied again each time that its size doubles.",
    edits: [{ file: "src/http/body-receiver.ts", from: " || last.length >= SMALL_BYTES", to: "" }],
    tests: ["test/http/body-receiver.test.ts"],
  },
  {
    id: "T1-all-leases-end-at-once",
    breaks: "A thousand leases that are over end in one turn, however many keys they have.",
    edits: [
      {
        file: "src/kv/leases.ts",
        from: "count += Math.max(1, this.keys.count(id));",
        to: "count += 1;",
      },
    ],
    tests: ["test/kv/store.test.ts"],
  },
];
