/** Planted bugs: authentication and authorization. */
import type { Mutation } from "../mutation.ts";

const needs = "src/core/kv/auth/authorize.ts";
const users = "src/core/kv/auth/users.ts";
const locks = "src/service/locks/locks.ts";
const judged = ["test/core/kv/auth.test.ts"];
const taken = ["test/service/revoked-permissions.slow.test.ts"];

export const userRights: readonly Mutation[] = [
  {
    id: "X12-other-list-is-not-judged",
    breaks: "Only the success branch of a transaction is authorized.",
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
    breaks: "Write permission is enough to get a key's previous value.",
    edits: [{ file: needs, from: "|| operation.returnPrevious;", to: ";" }],
    tests: judged,
  },
  {
    id: "X12-condition-tells",
    breaks: "Write permission is enough to learn a key's version through conditions.",
    edits: [{ file: needs, from: " || command.conditions.length > 0", to: "" }],
    tests: judged,
  },
  {
    id: "X12-anonymous-after-the-switch",
    breaks: "An anonymous command proposed before auth was enabled is applied afterwards.",
    edits: [
      {
        file: needs,
        from: "author === null && isInternal(command)",
        to: "author === null",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-names-of-any-length",
    breaks: "User names have no length limit, and a write with a very long one crashes nodes.",
    edits: [
      { file: "src/core/kv/commands/validate.ts", from: "length <= USER_BYTES_MAX", to: "true" },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "X13-old-password-still-counts",
    breaks: "A login with an old password stays valid after the password changes.",
    edits: [{ file: users, from: "user.authRevision > author.authRevision", to: "false" }],
    tests: judged,
  },
  {
    id: "X13-revoked-token-still-counts",
    breaks: "A write with a revoked token is applied.",
    edits: [
      { file: users, from: "this.tokens.findIncludingExpired(author.token) === null", to: "false" },
    ],
    tests: judged,
  },
  {
    id: "X13-token-has-children",
    breaks: "A leaked token can create another token, which outlives it.",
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
    breaks: "Near the quota, errors reveal the size of a value to unauthorized clients.",
    edits: [
      {
        file: "src/core/kv/store.ts",
        from: "if (authorizeCommand(this.state, command, author) !== null) return true;",
        to: "",
      },
    ],
    tests: judged,
  },
  {
    id: "X12-locks-from-anywhere",
    breaks: "A forged cursor in a lock listing reveals the names of other keys.",
    edits: [{ file: locks, from: "...ALL_LOCKS, key, right", to: "...ALL_LOCKS, right" }],
    tests: taken,
  },
  {
    id: "X14-judged-before-the-wait",
    breaks: "A queued read returns data written after its permission was revoked.",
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
    breaks: "A lock waiter learns the holder after its permission was revoked.",
    edits: [
      { file: "src/service/locks/acquisition.ts", from: " writer.authorizeRead(name);", to: "" },
      {
        file: "src/service/locks/acquisition.ts",
        from: "if (refusal !== null) await this.#signInAgain(refusal);",
        to: "",
      },
    ],
    tests: taken,
  },
  {
    id: "X14-renewal-by-old-rights",
    breaks: "A deposed or lagging leader renews leases with outdated permissions.",
    edits: [
      {
        file: "src/service/renewals/local-renewals.ts",
        from: "await this.#catchUp()",
        to: "true",
      },
    ],
    tests: ["test/service/renewals.slow.test.ts"],
  },
  {
    id: "X14-strangers-at-the-start",
    breaks: "A starting or joining node serves anonymous reads before it has loaded the users.",
    edits: [
      { file: "src/server/bootstrap/stages/open-gate.ts", from: "  probe.run();", to: "  open();" },
    ],
    tests: ["test/server/bootstrap/stages/open-gate.test.ts"],
  },
  {
    id: "K7-watch-outlives-the-right",
    breaks: "A watch continues after its user has lost read permission.",
    edits: [
      { file: "src/core/watch/hub.ts", from: "if (code === null) continue;", to: "continue;" },
    ],
    tests: ["test/core/watch/hub.test.ts"],
  },
  {
    id: "B11-lines-of-any-length",
    breaks: "A range with a very long bound cannot be audited, and blocks a node in strict mode.",
    edits: [{ file: "src/server/audit-log.ts", from: "bound.slice(0, bytesMax)", to: "bound" }],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "X12-unknown-users-share-a-check",
    breaks: "One password guess reveals which of thousands of names are users.",
    edits: [
      { file: "src/service/auth/passwords.ts", from: "client, user, hash", to: "client, hash" },
    ],
    tests: ["test/service/passwords.slow.test.ts"],
  },
  {
    id: "B8-gateway-misses-the-close",
    breaks: "A gateway watch stays open if its client disconnects before it starts.",
    edits: [
      {
        file: "src/net/request/scope.ts",
        from: "if (this.#isClosed) queueMicrotask(() => this.#runClosers());",
        to: "",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B9-decompression-is-free",
    breaks: "A few kilobytes of compressed requests block a node for seconds.",
    edits: [
      {
        file: "src/net/grpc/decompressor.ts",
        from: "isLimited = bytesMax > FREE_RATIO * message.length",
        to: "isLimited = false",
      },
    ],
    tests: ["test/net/grpc/gzip.test.ts"],
  },
  {
    id: "B9-observer-piles-up",
    breaks: "Every leader value is queued for an election observer that does not read.",
    edits: [
      {
        file: "src/etcd/api/election.ts",
        from: "await exchange.sendInSlices(",
        to: "void exchange.sendInSlices(",
      },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "B9-watch-keeps-long-bounds",
    breaks: "Each watch retains megabytes of range bounds that no limit counts.",
    edits: [
      { file: "src/etcd/api/watch.ts", from: "bound.subarray(0, BOUND_BYTES_MAX)", to: "bound" },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "B9-fields-are-not-counted",
    breaks: "One request with a million fields blocks the event loop.",
    edits: [
      {
        file: "src/etcd/api/message-format.ts",
        from: "checkFieldCount(schema, bytes, fieldsMax);",
        to: "",
      },
    ],
    tests: ["test/net/grpc/bad-input.e2e.test.ts"],
  },
  {
    id: "B9-waiting-calls-are-not-counted",
    breaks: "Each call that waits for a lock or observes an election retains megabytes.",
    edits: [
      { file: "src/etcd/api/call.ts", from: "OPEN_CALL_BYTES + 2 * bytes", to: "OPEN_CALL_BYTES" },
    ],
    tests: ["test/integration/hostile-users.e2e.test.ts"],
  },
  {
    id: "X12-write-hides-from-the-audit",
    breaks: "In strict audit mode, the line of a write is dropped when the buffer is full.",
    edits: [{ file: "src/server/audit-log.ts", from: "sink.writeAlways(", to: "sink.write(" }],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "X12-cache-answers-guesses",
    breaks: "A cached password can be guessed from any address without a rate limit.",
    edits: [
      {
        file: "src/service/auth/credential-cache.ts",
        from: "[this.#secret, credential]",
        to: '[this.#secret, credential], ["user", "password"]',
      },
    ],
    tests: ["test/service/passwords.slow.test.ts"],
  },
  {
    id: "X12-any-text-is-an-address",
    breaks: "A member address from another node is used even if it is not a URL.",
    edits: [{ file: "src/service/peers/peers.ts", from: " || !isPeerUrl(peerUrl)", to: "" }],
    tests: ["test/service/peers/peers.test.ts"],
  },
];
