/** Planted bugs: request isolation, the memory budget, and command validation. */
import type { Mutation } from "../mutation.ts";

export const requests: readonly Mutation[] = [
  {
    id: "B8-rejection-is-not-handled",
    breaks: "A request whose handler rejects gets no response.",
    edits: [
      {
        file: "src/net/request/scope.ts",
        from: "this.fail(error);\n          this.#onDone();",
        to: "this.#onDone();",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B8-core-failure-is-hidden",
    breaks: "A request catches an exception that has left the leases partially changed.",
    edits: [
      {
        file: "src/core/kv/store.ts",
        from: "this.guard.critical(() => this.state.leases.detachPending(DETACH_BATCH))",
        to: "this.state.leases.detachPending(DETACH_BATCH)",
      },
    ],
    tests: ["test/net/request/reservations.test.ts"],
  },
  {
    id: "B8-gate-is-open",
    breaks: "A client's command is encoded although it is invalid.",
    edits: [
      {
        file: "src/service/writes.ts",
        from: "if (problem !== null) throw new ServiceError(problem.code",
        to: "if (false) throw new ServiceError(problem.code",
      },
    ],
    tests: ["test/net/request/reservations.test.ts"],
  },
  {
    id: "B2-nobody-waits-for-memory",
    breaks: "Every large request gets its memory at once.",
    edits: [
      {
        file: "src/net/request/memory.ts",
        from: 'this.#working.size === 0 || this.hasRoom("work", client)',
        to: "true",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B2-past-is-not-reserved",
    breaks: "A read of deleted keys reserves no memory.",
    edits: [
      {
        file: "src/service/estimates.ts",
        from: "if ((read.revision ?? store.revision) >= store.revision) return present;",
        to: "return present;",
      },
    ],
    tests: ["test/net/request/reservations.test.ts"],
  },
  {
    id: "B2-next-request-is-not-counted",
    breaks: "A stream releases the memory of a request that is still arriving.",
    edits: [
      {
        file: "src/etcd/api/inbound-queue.ts",
        from: "bytes !== queued) this.releaseReservation();",
        to: "bytes !== queued) this.#owner.scope.release();",
      },
    ],
    tests: ["test/net/request/reservations.test.ts"],
  },
  {
    id: "B2-watches-take-all-requests",
    breaks: "The watches of an address leave no request slots for its writes.",
    edits: [
      {
        file: "src/net/request/scope.ts",
        from: "const SHORT_REQUEST_SHARE = 1 / 16;",
        to: "const SHORT_REQUEST_SHARE = 0;",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B2-events-are-collected-at-once",
    breaks: "One revision creates the events of all overlapping watches at once.",
    edits: [
      {
        file: "src/core/watch/live.ts",
        from: "this.#pendingCount > limits.eventsMax",
        to: "false",
      },
    ],
    tests: ["test/core/watch/bounds.slow.test.ts"],
  },
  {
    id: "B2-history-is-read-for-all",
    breaks: "Watches that catch up create all events of a large revision at once.",
    edits: [
      {
        file: "src/core/watch/catch-up.ts",
        from: "count > limits.eventsMax && some?.size !== 1",
        to: "false",
      },
    ],
    tests: ["test/core/watch/bounds.slow.test.ts"],
  },
];
