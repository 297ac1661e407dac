/** Planted bugs: transactions, leases, and the response cache for retries. */
import type { Mutation } from "../mutation.ts";

const apply = "src/core/kv/commands/apply.ts";
const leader = "src/core/raft/leader.ts";
const leases = "src/core/kv/leases.ts";
const lockQueues = "src/service/locks/queues.ts";
const acquisition = "src/service/locks/acquisition.ts";
const snapshotReader = "src/core/kv/snapshot/reader.ts";
const txn = "src/core/kv/commands/txn.ts";

export const sessions: readonly Mutation[] = [
  {
    id: "X1-retry-counts-again",
    breaks: "A retry with the same idempotency key is applied again.",
    edits: [
      {
        file: apply,
        from: "if (known !== null) return known;",
        to: "if (known !== null && !known.ok) return known;",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X1-other-request-is-answered",
    breaks: "A different request with a used idempotency key gets the first request's response.",
    edits: [
      {
        file: "src/core/kv/idempotency.ts",
        from: 'if (!isSame) return "conflict";',
        to: "",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X2-replies-are-not-restored",
    breaks: "A restored state lacks the cached responses of idempotency keys.",
    edits: [
      {
        file: snapshotReader,
        from: "this.responses.load({ label, fingerprint, time, result });",
        to: "this.responses.load({ label, fingerprint, time: 0 * time, result });",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X8-renewed-and-ended",
    breaks: "A lease expires although it was renewed after its expiry was proposed.",
    edits: [{ file: apply, from: " || leases.of(id).deadline > time", to: "" }],
    tests: ["test/core/kv"],
  },
  {
    id: "X8-renewal-counts-for-nothing",
    breaks: "A renewal is acknowledged, but does not extend the lease.",
    edits: [
      {
        file: leases,
        from: "Math.max(lease.deadline, deadlineAfter(time, lease.ttlMs))",
        to: "Math.max(lease.deadline, time - lease.ttlMs)",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X8-leases-begin-anew",
    breaks: "A restore restarts the TTL of every lease.",
    edits: [
      {
        file: snapshotReader,
        from: "this.leases.load(lease);",
        to: "this.leases.load({ ...lease, deadline: lease.deadline + lease.ttlMs });",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X8-stall-counts",
    breaks: "A leader's pause counts toward lease TTLs, although no client could renew.",
    edits: [
      {
        file: leader,
        from: "leader.startedAt = Math.min(leader.startedAt + stalledMs, core.now) as Millis;",
        to: "",
      },
    ],
    tests: ["test/core/raft"],
  },
  {
    id: "X11-half-a-transaction",
    breaks: "A transaction with a missing lease is partially applied.",
    edits: [
      {
        file: txn,
        from: "    problemIn(keys, plan) ??\n",
        to: "",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X11-reads-without-end",
    breaks: "A transaction that exceeds the read budget is applied anyway.",
    edits: [{ file: txn, from: 'if (budget.isSpent) return "TXN_TOO_LARGE";', to: "" }],
    tests: ["test/core/kv"],
  },
  {
    id: "X11-purged-keys-count",
    breaks: "Whether a transaction exceeds the read budget depends on what a node has purged.",
    edits: [
      {
        file: "src/core/kv/commands/read-budget.ts",
        from: "1 : this.countIn(range);",
        to: "1 : [...this.keyspace.index.allAt(0)].length;",
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X2-reply-is-larger-than-a-chunk",
    breaks: "A transaction's read values are cached, and exceed the size of a snapshot chunk.",
    edits: [
      {
        file: "src/core/kv/idempotency.ts",
        from: "return { ...result, items: [], more: result.more || result.items.length > 0 };",
        to: "return result;",
      },
      {
        file: "src/core/kv/idempotency.ts",
        from: 'assert(out.length <= RESPONSE_BYTES_MAX, "a response is too large");',
        to: 'assert(out.length >= 0 * RESPONSE_BYTES_MAX, "never");',
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X1-values-drive-keys-out",
    breaks: "Previous values are cached, and large ones evict the responses of other clients.",
    edits: [
      {
        file: "src/core/kv/idempotency.ts",
        from: "return { ...result, previous: null, ...(txn !== undefined",
        to: "return { ...result, ...(txn !== undefined",
      },
      {
        file: "src/core/kv/idempotency.ts",
        from: 'assert(out.length <= RESPONSE_BYTES_MAX, "a response is too large");',
        to: 'assert(out.length >= 0 * RESPONSE_BYTES_MAX, "never");',
      },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "X7-place-is-old",
    breaks: "A repeated request by the lock holder succeeds without restarting the TTL.",
    edits: [
      {
        file: acquisition,
        from: "const isLonger = !mayShorten && this.#leftMs(own) >= ttlMs;",
        to: "const isLonger = !mayShorten;",
      },
    ],
    tests: ["test/http/locks.test.ts"],
  },
  {
    id: "X7-gone-waiter-takes-all-with-it",
    breaks: "An abandoned lock request removes the queue key of the same owner's later request.",
    edits: [
      {
        file: acquisition,
        from: 'const isSame = keyCompare(this.#key, "modRevision", this.#revision);',
        to:
          "const last = this.#deps.store.get(this.#key)?.modRevision ?? 0;" +
          'const isSame = keyCompare(this.#key, "modRevision", last);',
      },
    ],
    tests: ["test/http/locks.test.ts"],
  },
  {
    id: "X7-late-request-removes-the-lock",
    breaks: "A delayed request of the holder releases the lock when its client disconnects.",
    edits: [{ file: acquisition, from: "if (this.#ownsKey) {", to: "{" }],
    tests: ["test/http/locks.test.ts"],
  },
  {
    id: "X7-late-request-shortens",
    breaks: "A delayed request of the holder with a shorter TTL shortens the lock's TTL.",
    edits: [
      {
        file: acquisition,
        from: "const isLonger = !mayShorten && this.#leftMs(own) >= ttlMs;",
        to: "const isLonger = false;",
      },
    ],
    tests: ["test/http/locks.test.ts"],
  },
  {
    id: "X7-dead-waiter-outlasts-its-wait",
    breaks: "A waiter whose node has failed blocks the lock until its whole wait is over.",
    edits: [
      {
        file: acquisition,
        from: "waitMs === 0 ? ttlMs : leases.ttlMs(ttlMs);",
        to: "ttlMs + waitMs;",
      },
      { file: acquisition, from: "lease.ttlMs > ttlMs && this.#mayShorten(own)", to: "ttlMs < 0" },
    ],
    tests: ["test/verify/sim/lock-handover.test.ts"],
  },
  {
    id: "X7-waiter-is-not-renewed",
    breaks: "A live waiter loses its place in the queue after one TTL.",
    edits: [
      {
        file: acquisition,
        from: "leases.keepAlive(lease, this.#renewAt);",
        to: "leases.keepAlive(lease, until);",
      },
    ],
    tests: ["test/verify/sim/lock-handover.test.ts"],
  },
  {
    id: "X7-dead-waiter-is-named-as-holder",
    breaks: "A dead waiter at the head of the queue is reported as the holder.",
    edits: [
      { file: "src/service/locks/holder.ts", from: "isClaimed ? oldest : null", to: "oldest" },
    ],
    tests: ["test/verify/sim/lock-handover.test.ts"],
  },
  {
    id: "X7-all-wait-for-any-change",
    breaks: "Every change in the store makes all lock waiters read their queues.",
    edits: [
      {
        file: lockQueues,
        from: "if (from < store.compactRevision) return",
        to: "if (from > 0) return",
      },
    ],
    tests: ["test/service/lock-queues.slow.test.ts"],
  },
  {
    id: "X7-snapshot-wakes-nobody",
    breaks: "A waiter is not woken if the release is covered by an installed snapshot.",
    edits: [
      {
        file: lockQueues,
        from: "if (from < store.compactRevision) return this.wakeAll();",
        to: "if (from < store.compactRevision) return;",
      },
    ],
    tests: ["test/service/lock-queues.slow.test.ts"],
  },
  {
    id: "X7-each-looks-for-itself",
    breaks: "Waiters that wake together each read the whole queue.",
    edits: [
      {
        file: lockQueues,
        from: "if (this.#last?.prefix !== prefix) {",
        to: "if (this.#last?.prefix !== prefix || prefix.length > 0) {",
      },
    ],
    tests: ["test/service/lock-queues.slow.test.ts"],
  },
  {
    id: "X7-row-is-of-the-past",
    breaks: "A node's cached lock queue is never invalidated.",
    edits: [{ file: lockQueues, from: "      this.#last = null;\n", to: "" }],
    tests: ["test/service/lock-queues.slow.test.ts"],
  },
  {
    id: "B8-token-zero-ends-the-node",
    breaks: "Releasing a lock with the token 0 and an idempotency key crashes the node.",
    edits: [
      { file: "src/service/locks/layout.ts", from: "Math.max(0, token - 1)", to: "token - 1" },
    ],
    tests: ["test/http/unusual-requests.test.ts"],
  },
  {
    id: "B8-wait-ends-the-node",
    breaks: "A sub-millisecond wait for a lock crashes the node.",
    edits: [{ file: "src/http/routes/locks.ts", from: ".transform(Math.ceil)", to: "" }],
    tests: ["test/http/unusual-requests.test.ts"],
  },
  {
    id: "B8-owner-has-any-length",
    breaks: "Large values under `locks/` make a list of locks so long that it crashes the node.",
    edits: [
      {
        file: "src/service/locks/layout.ts",
        from: "value.subarray(0, OWNER_BYTES_MAX)",
        to: "value",
      },
    ],
    tests: ["test/http/unusual-requests.test.ts"],
  },
  {
    id: "B8-replay-ends-the-node",
    breaks: "A request with another request's idempotency key and checksum crashes the node.",
    edits: [
      {
        file: "src/service/idempotent-replay.ts",
        from: " || fits(command, result)) return result;",
        to: " || result.ok) return result;",
      },
    ],
    tests: ["test/http/unusual-requests.test.ts"],
  },
];
