/** Planted bugs: watches. */
import type { Mutation } from "../mutation.ts";

const live = "src/core/watch/live.ts";
const measures = "src/service/lag/lag-measures.ts";

const lagTests = ["test/service/lag/lag-monitor.slow.test.ts"];
const tests = ["test/core/watch"];

export const watch: readonly Mutation[] = [
  {
    id: "K1-progress-ahead-of-events",
    breaks: "Progress reports the applied revision, ahead of events that are still unsent.",
    edits: [
      {
        file: live,
        from: "const revision = Math.max(watcher.cursor, this.#sentTo);",
        to: "const revision = Math.max(watcher.cursor, this.#appliedTo);",
      },
    ],
    tests,
  },
  {
    id: "K2-synced-with-another-state",
    breaks: "After a snapshot is installed, watchers skip the changes that it covers.",
    edits: [
      {
        file: live,
        from: "      for (const watcher of group.synced) this.#remove(watcher);\n",
        to: "",
      },
    ],
    tests,
  },
  {
    id: "K3-full-and-forgotten",
    breaks: "Events that a slow watcher could not accept are never sent.",
    edits: [
      {
        file: live,
        from: "if (watcher.cursor < batch.last || watcher.partial !== null) this.#remove(watcher);",
        to: "if (watcher.partial !== null) this.#remove(watcher);",
      },
    ],
    tests,
  },
  {
    id: "K3-half-a-revision",
    breaks: "Only the first fragment of a large revision is sent.",
    edits: [
      {
        file: "src/core/watch/watcher.ts",
        from: "this.partial = to < batch.length ? { batch, from: to } : null;",
        to: "this.partial = null;",
      },
    ],
    tests,
  },
  {
    id: "K8-watches-hold-without-bound",
    breaks: "Events are sent although the memory for unread events is used up.",
    edits: [
      {
        file: "src/core/watch/watcher.ts",
        from: "if (!this.isFull) this.isPausedForMemory = !this.sink.hasRoom();",
        to: "",
      },
    ],
    tests,
  },
  {
    id: "K8-held-back-is-stalled",
    breaks: "A watcher that is paused by memory pressure is closed as stalled.",
    edits: [
      {
        file: "src/core/watch/watcher.ts",
        from: "this.isPausedForMemory = !this.sink.hasRoom();",
        to: "this.fullSince = this.sink.hasRoom() ? null : 0;",
      },
    ],
    tests,
  },
  {
    id: "K8-answers-without-bound",
    breaks: "Responses are built regardless of how much memory unread responses use.",
    edits: [
      {
        file: "src/net/request/response-stream.ts",
        from: "await owner.reserve(body.memoryBytes);",
        to: "",
      },
    ],
    tests: ["test/http/client-memory.test.ts"],
  },
  {
    id: "K8-round-kept",
    breaks: "All events of a round stay in memory until the last watcher is served.",
    edits: [
      {
        file: live,
        from: "for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {",
        to: "for (const batch of batches) {",
      },
    ],
    tests: ["test/core/watch/bounds.slow.test.ts"],
  },
  {
    id: "K9-late-heartbeats-count",
    breaks: "A node on a slow link takes old heartbeats for recent ones.",
    edits: [{ file: measures, from: "waitedMs > timeouts.peerMs", to: "waitedMs < 0" }],
    tests: lagTests,
  },
  {
    id: "K9-slow-reads-end-watches",
    breaks: "Watches end when reads time out on all members.",
    edits: [{ file: measures, from: "confirm(askedAt)", to: "confirm(since)" }],
    tests: lagTests,
  },
  {
    id: "K9-pause-ends-watches",
    breaks: "Watches end after a pause of all members.",
    edits: [{ file: measures, from: "Math.min(elapsedMs, timeouts.peerMs)", to: "elapsedMs" }],
    tests: lagTests,
  },
  {
    id: "K9-cut-off-and-quiet",
    breaks: "Watches never end on a partitioned node.",
    edits: [
      {
        file: "src/core/watch/hub.ts",
        from: 'const isBehind = this.#deps.lag.hasReached("behind");',
        to: "const isBehind = false;",
      },
    ],
    tests,
  },
  {
    id: "K4-gap-at-the-compaction",
    breaks: "A watcher that needs the last compacted change continues without it.",
    edits: [
      {
        file: "src/core/watch/hub.ts",
        from: "return revision + 1 < this.#deps.store.compactRevision;",
        to: "return revision + 2 < this.#deps.store.compactRevision;",
      },
    ],
    tests,
  },
  {
    id: "K6-told-twice",
    breaks: "A watcher gets events again that it received before it was synced.",
    edits: [
      {
        file: live,
        from: "const unsent = batch.after(watcher.cursor);",
        to: "const unsent = batch;",
      },
    ],
    tests,
  },
];
