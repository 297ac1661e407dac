/** Planted bugs: watches. */
import type { Mutation } from "../mutation.ts";

const live = "src/watch/live.ts";

const tests = ["test/watch"];

export const watch: readonly Mutation[] = [
  {
    id: "K1-progress-ahead-of-events",
    breaks: "Progress is told up to what was applied, ahead of events that are still to be told.",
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
    breaks: "After a snapshot was installed, watchers go on as if they had seen all that is in it.",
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
    breaks: "What a slow watcher could not take in time is never told.",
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
    breaks: "Of a large revision only the first part is told.",
    edits: [
      {
        file: "src/watch/watcher.ts",
        from: "this.partial = to < batch.length ? { batch, from: to } : null;",
        to: "this.partial = null;",
      },
    ],
    tests,
  },
  {
    id: "K8-watches-hold-without-bound",
    breaks: "Watchers are told of changes while others leave no room for what they are told.",
    edits: [
      {
        file: "src/watch/watcher.ts",
        from: "if (!this.isFull) this.isPausedForMemory = !this.sink.hasRoom();",
        to: "",
      },
    ],
    tests,
  },
  {
    id: "K8-held-back-is-stalled",
    breaks: "A watcher for which others leave no room is closed as if it took nothing.",
    edits: [
      {
        file: "src/watch/watcher.ts",
        from: "this.isPausedForMemory = !this.sink.hasRoom();",
        to: "this.fullSince = this.sink.hasRoom() ? null : 0;",
      },
    ],
    tests,
  },
  {
    id: "K8-answers-without-bound",
    breaks: "Answers are made, however much of others their clients leave unread.",
    edits: [
      {
        file: "src/request/response-stream.ts",
        from: "await owner.reserve(body.memoryBytes);",
        to: "",
      },
    ],
    tests: ["test/http/client-memory.test.ts"],
  },
  {
    id: "K8-round-kept",
    breaks: "All that is told in a round stays in memory until the last watcher is told.",
    edits: [
      {
        file: live,
        from: "for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {",
        to: "for (const batch of batches) {",
      },
    ],
    tests: ["test/watch/bounds.test.ts"],
  },
  {
    id: "K9-cut-off-and-quiet",
    breaks: "Watches go on forever at a node that hears of nothing.",
    edits: [
      {
        file: "src/watch/hub.ts",
        from: "const isCutOff = now - this.#leaderSeenAt >= this.#limits.leaderlessMs;",
        to: "const isCutOff = false;",
      },
    ],
    tests,
  },
  {
    id: "K4-gap-at-the-compaction",
    breaks: "A watcher that needs the change right before the compaction goes on without it.",
    edits: [
      {
        file: "src/watch/hub.ts",
        from: "return revision + 1 < this.#deps.store.compactRevision;",
        to: "return revision + 2 < this.#deps.store.compactRevision;",
      },
    ],
    tests,
  },
  {
    id: "K6-told-twice",
    breaks: "A watcher is sent again what it got before it was synced.",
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
