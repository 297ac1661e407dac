/** Planted bugs: the etcd API. */
import type { Mutation } from "../mutation.ts";

const tests = ["test/etcd/api", "test/net/grpc"];

export const etcd: readonly Mutation[] = [
  {
    id: "I1-format-stays-old",
    breaks: "A leader does not raise the format with its first command.",
    edits: [
      {
        file: "src/server/assemble.ts",
        from: "raiseToBaseFormat(raft, now);",
        to: "",
      },
    ],
    tests: ["test/golden/golden.e2e.test.ts"],
  },
  {
    id: "I3-etcd-clients-come-too-early",
    breaks: "etcd clients that connect during startup are refused, and give up.",
    edits: [
      {
        file: "src/http/server.ts",
        from: "whenStarted: (run) => gate.whenStarted(run),",
        to: "whenStarted: (run) => run(),",
      },
    ],
    tests: ["test/integration/start-and-stop.e2e.test.ts"],
  },
  {
    id: "I2-watches-cancelled-too-fast",
    breaks: "A gRPC connection is closed after it cancels a thousand calls.",
    edits: [
      {
        file: "src/net/http2/flood-guard.ts",
        from: "ALLOWANCE_MAX = 10_000",
        to: "ALLOWANCE_MAX = 1_000",
      },
    ],
    tests: ["test/net/http2/connection.test.ts"],
  },
  {
    id: "R1-etcd-reads-are-stale",
    breaks: "Linearizable reads through the etcd API return the node's local state.",
    edits: [
      {
        file: "src/etcd/api/kv.ts",
        from: 'const consistency = isSerializable ? "stale" : "linearizable";',
        to: 'const consistency = isSerializable ? "stale" : "stale";',
      },
    ],
    tests,
  },
  {
    id: "X3-etcd-write-was-not-made",
    breaks: "etcd clients get a no-leader error when the outcome of their write is unknown.",
    edits: [
      {
        file: "src/etcd/api/errors.ts",
        from: '  COMMIT_TIMEOUT: "timeout",\n',
        to: '  COMMIT_TIMEOUT: "noLeader",\n',
      },
    ],
    tests,
  },
  {
    id: "K1-etcd-progress-is-ahead",
    breaks: "A stream's progress is reported for its first watch instead of its slowest.",
    edits: [
      {
        file: "src/etcd/api/watch.ts",
        from: "if (this.#progress === null || this.#progress.unconfirmed.size > 0) return;",
        to: "if (this.#progress === null) return;",
      },
    ],
    tests,
  },
  {
    id: "X5-etcd-compare-of-a-range",
    breaks: "An etcd transaction compares only one key of a range.",
    edits: [
      {
        file: "src/etcd/api/txn.ts",
        from: "return numberCompare(range, { relation, target, number: toStoreLeaseId(number) });",
        to: "return { key: range.key, relation, target, number: toStoreLeaseId(number) };",
      },
    ],
    tests,
  },
  {
    id: "B8-compare-ends-the-node",
    breaks: "A transaction that compares an oversized key crashes the node.",
    edits: [
      {
        file: "src/core/kv/commands/validate.ts",
        from: "(each) => checkKey(each) ?? (",
        to: "(each) => (",
      },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "B8-gateway-writes-after-the-end",
    breaks: "The gateway writes a response to a stream that has ended.",
    edits: [{ file: "src/etcd/api/call.ts", from: "    if (this.isOver) return true;\n", to: "" }],
    tests: ["test/net/grpc/server.test.ts"],
  },
  {
    id: "B8-snapshot-is-read-after-the-end",
    breaks: "An etcd client that cancels a snapshot crashes the node.",
    edits: [{ file: "src/service/backups.ts", from: "if (!isOpen) throw cancelled();", to: "" }],
    tests: ["test/etcd/api/snapshot.slow.test.ts"],
  },
  {
    id: "B8-gateway-body-counts-once",
    breaks: "A hundred messages in one gateway body count as one request.",
    edits: [
      {
        file: "src/etcd/api/inbound-queue.ts",
        from: "    this.#hasAskedForTurn = false;\n",
        to: "",
      },
    ],
    tests: ["test/etcd/api/rate-limit.slow.test.ts"],
  },
  {
    id: "B8-gateway-begins-every-message",
    breaks: "The gateway handles every message of a body for a single-request method.",
    edits: [
      {
        file: "src/etcd/api/json-transport.ts",
        from: 'served.method.methodKind === "bidi_streaming"',
        to: "served.unary === null",
      },
    ],
    tests: ["test/etcd/api/gateway-bounds.test.ts"],
  },
];
