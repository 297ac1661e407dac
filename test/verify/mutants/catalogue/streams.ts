/** Planted bugs: peer streams and request batching. */
import type { Mutation } from "../mutation.ts";

export const streams: readonly Mutation[] = [
  {
    id: "E15-removed-node-keeps-its-stream",
    breaks: "A removed node's messages are still accepted on its open stream.",
    edits: [
      {
        file: "src/net/peer/serving/stream-server.ts",
        from: "checkMember(this.#sender, admission) === null",
        to: "checkMember(this.#sender, admission) !== undefined",
      },
    ],
    tests: ["test/net/peer/streams.test.ts"],
  },
  {
    id: "L16-hung-peer-is-not-noticed",
    breaks: "A peer that has stopped reading is not reported as unreachable.",
    edits: [
      {
        file: "src/net/peer/sending/peer-stream.ts",
        from: "if (isLate || this.#written - this.#pinged >= PING_BYTES)",
        to: "if (isLate && this.#written - this.#pinged >= PING_BYTES)",
      },
    ],
    tests: ["test/net/peer/streams.test.ts"],
  },
  {
    id: "M13-recovered-node-speaks-as-before",
    breaks: "A node that has recovered keeps sending its identity from during recovery.",
    edits: [
      {
        file: "src/net/peer/sending/peer-link.ts",
        from: "return isCurrent && this.#stream?.isClosed === false",
        to: "return this.#stream?.isClosed === false",
      },
    ],
    tests: ["test/net/peer/streams.test.ts"],
  },
  {
    id: "E14-slow-disk-holds-up-requests",
    breaks: "Requests wait for the disk of the leader, however long it takes.",
    edits: [
      {
        file: "src/core/driver/node.ts",
        from: "BATCH_DELAY_MS = 5;",
        to: "BATCH_DELAY_MS = 20_000;",
      },
    ],
    tests: ["test/core/driver/turns.test.ts"],
  },
];
