/** Planted bugs: authentication and authorization. */
import type { Mutation } from "../mutation.ts";

const needs = "src/kv/auth/authorize.ts";
const users = "src/kv/auth/users.ts";
const locks = "src/service/locks/locks.ts";
const judged = ["test/kv/auth.test.ts"];
const taken = ["test/service/revoked-permissions.test.ts"];

export const userRights: readonly Mutation[] = [
  {
    id: "X12-other-list-is-not-judged",
    breaks: "A transaction is judged by the list that it does if its compares hold.",
    edits: [
      {
        file: needs,
        from: "[...success, ...failure])",
        to: "success)",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-previous-value-is-for-all",
    breaks: "Who may write a key gets its old value, too.",
    edits: [{ file: needs, from: "|| operation.returnPrevious;", to: ";" }],
    tests: judged,
  },
  {
    id: "X12-condition-tells",
    breaks: "Who may write a key finds out its version by conditions.",
    edits: [{ file: needs, from: " || command.conditions.length > 0", to: "" }],
    tests: judged,
  },
  {
    id: "X12-anonymous-after-the-switch",
    breaks: "What was sent before users were needed is carried out afterwards.",
    edits: [
      {
        file: needs,
        from: "author === null && !isClientCommand(command.type)",
        to: "author === null",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-names-of-any-length",
    breaks:
      "User names have no limit of length, and a write by a user with a very long name ends nodes.",
    edits: [{ file: "src/kv/commands/validate.ts", from: "length <= USER_BYTES_MAX", to: "true" }],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "X13-old-password-still-counts",
    breaks: "Who has shown an old password goes on with it.",
    edits: [{ file: users, from: "user.authRevision > author.authRevision", to: "false" }],
    tests: judged,
  },
  {
    id: "X13-revoked-token-still-counts",
    breaks: "A write with a revoked token is carried out.",
    edits: [{ file: users, from: "this.tokens.any(author.token) === null", to: "false" }],
    tests: judged,
  },
  {
    id: "X13-token-has-children",
    breaks: "A leaked token makes another one, which outlives it.",
    edits: [
      {
        file: needs,
        from: "makesToken && author?.token !== undefined",
        to: "!author && makesToken",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-lack-of-room-tells",
    breaks: "Where space is short, anybody finds out how long the value of a key is.",
    edits: [
      {
        file: "src/kv/store.ts",
        from: "if (authorizeCommand(this.state, command, author) !== null) return true;",
        to: "",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-locks-from-anywhere",
    breaks: "Who may list locks learns names of other keys by a made-up cursor.",
    edits: [{ file: locks, from: "...ALL_LOCKS, key, right", to: "...ALL_LOCKS, right" }],
    tests: taken,
  },
  {
    id: "X14-judged-before-the-wait",
    breaks: "A read that waits for its turn shows what was written after its right was taken.",
    edits: [
      {
        file: "src/service/reads.ts",
        from: "await this.waitAndAuthorize(call);",
        to: "await this.waitAndAuthorize(call, ...needs);",
      },
      {
        file: "src/service/reads.ts",
        from: "    permissions.authorize(call, ...needs);\n    const storeRevision",
        to: "    const storeRevision",
      },
    ],
    tests: taken,
  },
  {
    id: "X14-holder-is-told-after-the-wait",
    breaks: "Who waits for a lock is told its holder, also without the right to know.",
    edits: [
      { file: "src/service/locks/acquisition.ts", from: "writer.authorizeRead(name);", to: "" },
    ],
    tests: taken,
  },
  {
    id: "X14-renewal-by-old-rights",
    breaks: "A node that is behind renews leases by the rights of the past.",
    edits: [
      {
        file: "src/service/kv-service.ts",
        from: "await this.#readBarrier.waitLinearizable(call);\n    this.permissions",
        to: "await this.#readBarrier.checkForwarding(call);\n    this.permissions",
      },
    ],
    tests: taken,
  },
  {
    id: "X14-strangers-at-the-start",
    breaks: "A node that starts or joins lets anybody read before it knows that there are users.",
    edits: [{ file: "src/server/open-gate.ts", from: "  probe.run();", to: "  open();" }],
    tests: ["test/server/open-gate.test.ts"],
  },
  {
    id: "K7-watch-outlives-the-right",
    breaks: "A watch goes on when its user may not see the keys any more.",
    edits: [{ file: "src/watch/hub.ts", from: "if (!watcher.isPermitted())", to: "if (!watcher)" }],
    tests: ["test/watch/hub.test.ts"],
  },
  {
    id: "B11-lines-of-any-length",
    breaks: "A range with a very long bound is not recorded, and stops a node that must record.",
    edits: [
      { file: "src/server/audit-log.ts", from: "bound.slice(0, BOUND_BYTES_MAX)", to: "bound" },
    ],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "X12-unknown-users-share-a-check",
    breaks: "One guess tells a stranger which of thousands of names are users.",
    edits: [
      { file: "src/service/auth/passwords.ts", from: "client, user, hash", to: "client, hash" },
    ],
    tests: ["test/service/passwords.test.ts"],
  },
  {
    id: "B8-gateway-misses-the-close",
    breaks: "A watch of the gateway stays if its client has gone before it began.",
    edits: [
      {
        file: "src/request/scope.ts",
        from: "if (this.#isClosed) queueMicrotask(() => this.#runClosers());",
        to: "",
      },
    ],
    tests: ["test/request/memory.test.ts"],
  },
  {
    id: "B9-decompression-is-free",
    breaks: "Some kilobytes of compressed requests hold up a node for seconds.",
    edits: [
      {
        file: "src/grpc/decompressor.ts",
        from: "isLimited = bytesMax > FREE_RATIO * message.length",
        to: "isLimited = false",
      },
    ],
    tests: ["test/grpc/gzip.test.ts"],
  },
  {
    id: "B9-observer-piles-up",
    breaks: "Each value of a leader is kept for an observer that reads nothing.",
    edits: [
      {
        file: "src/etcd/election.ts",
        from: "await exchange.sendInSlices(",
        to: "void exchange.sendInSlices(",
      },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "B9-watch-keeps-long-bounds",
    breaks: "Each watch keeps megabytes that no limit counts.",
    edits: [{ file: "src/etcd/watch.ts", from: "bound.subarray(0, BOUND_BYTES_MAX)", to: "bound" }],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "B9-fields-are-not-counted",
    breaks: "One request with a million fields holds up the event loop.",
    edits: [
      {
        file: "src/etcd/message-format.ts",
        from: "checkFieldCount(schema, bytes, fieldsMax);",
        to: "",
      },
    ],
    tests: ["test/grpc/bad-input.e2e.test.ts"],
  },
  {
    id: "B9-waiting-calls-are-not-counted",
    breaks: "Each call that waits for a lock or observes an election keeps megabytes.",
    edits: [
      { file: "src/etcd/call.ts", from: "OPEN_CALL_BYTES + 2 * bytes", to: "OPEN_CALL_BYTES" },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "X12-write-hides-from-the-audit",
    breaks: "A node that must record everything drops the line of a write behind many others.",
    edits: [{ file: "src/server/audit-log.ts", from: "sink.writeAlways(", to: "sink.write(" }],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "X12-cache-answers-guesses",
    breaks: "A password that somebody uses can be guessed from anywhere without a limit.",
    edits: [
      {
        file: "src/service/auth/credential-cache.ts",
        from: "[this.#secret, credential]",
        to: '[this.#secret, credential], ["user", "password"]',
      },
    ],
    tests: ["test/service/passwords.test.ts"],
  },
  {
    id: "X12-any-text-is-an-address",
    breaks: "What another node names as the address of a member is tried, even if it is no URL.",
    edits: [{ file: "src/cluster/peers.ts", from: " || !isPeerUrl(peerUrl)", to: "" }],
    tests: ["test/cluster/peers.test.ts"],
  },
];
