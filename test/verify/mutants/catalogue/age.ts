/** Bugs that appear only after years, which `make soak` must find. */
import type { Mutation } from "../mutation.ts";

export const age: readonly Mutation[] = [
  {
    id: "Y1-version-wraps",
    breaks: "The version of a key is a 32-bit counter.",
    edits: [
      {
        file: "src/core/kv/mvcc/rows.ts",
        from: "this.versionOf(previous) + 1 : 1;",
        to: "(this.versionOf(previous) + 1) >>> 0 : 1;",
      },
    ],
    tests: ["test/verify/chaos/soak-counters.full.test.ts"],
  },
  {
    id: "Y2-connection-is-kept",
    breaks: "The listener keeps every socket after it has closed.",
    edits: [{ file: "src/net/listener/listener.ts", from: "this.#pending.delete(tcp);", to: "" }],
    tests: ["test/verify/chaos/soak-leaks.full.test.ts"],
  },
];
