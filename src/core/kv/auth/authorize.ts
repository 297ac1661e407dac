/** Authorizes commands. All required permissions are checked before any part of a command runs. */
import { unreachable } from "../../../lib/assert.ts";
import type { IdempotentCommand, PlainCommand } from "../commands/command.ts";
import { isInternal } from "../commands/traits.ts";
import { type Key, keyAfter } from "../mvcc/key.ts";
import { type Operation, type Txn, flattenTxns } from "../commands/operation.ts";
import type { ReplicatedState } from "../state.ts";
import type { LeaseId } from "../mvcc/version.ts";
import type { KeyRange } from "../mvcc/query.ts";
import type { AuthChange } from "./change.ts";
import {
  type AccessRefusal,
  type AuthInfo,
  type AccessRequirement,
  ROOT,
  type Users,
} from "./users.ts";

/** The part of the state that permissions depend on. */
interface AccessState {
  readonly users: Pick<Users, "refusalOf" | "tokens">;
  readonly leases: Pick<ReplicatedState["leases"], "keyFrom" | "spanOf">;
}

/** Requires the permission for every key in the range. */
export function rangeRequirement(
  { key, end }: KeyRange,
  right: "read" | "write",
): AccessRequirement {
  return end === undefined ? { key, right } : { key, end, right };
}

/** Returns an error code if the author may not run the command, otherwise null. */
export function authorizeCommand(
  state: ReplicatedState,
  command: PlainCommand | IdempotentCommand,
  author: AuthInfo | null,
): AccessRefusal | null {
  const { users } = state;
  const isOfNode = author === null && isInternal(command);
  if (!users.isEnabled || isOfNode) return null;
  // A token cannot create tokens, because they could outlive it.
  const makesToken = command.type === "auth" && command.change.type === "addToken";
  if (makesToken && author?.token !== undefined) return "PERMISSION_DENIED";
  for (const need of requirementsOf(state, command)) {
    const refusal = users.refusalOf(author, need);
    if (refusal !== null) return refusal;
  }
  return null;
}

/** Returns the first requirement of the command that the author does not meet, if any. */
export function unmetRequirement(
  state: AccessState,
  command: PlainCommand,
  author: AuthInfo | null,
): AccessRequirement | undefined {
  for (const need of requirementsOf(state, command)) {
    if (state.users.refusalOf(author, need) !== null) return need;
  }
  return undefined;
}

function* requirementsOf(
  state: AccessState,
  command: PlainCommand | IdempotentCommand,
): Generator<AccessRequirement> {
  yield "user";
  switch (command.type) {
    case "once":
      return yield* requirementsOf(state, command.command);
    case "put":
    case "delete":
      yield { key: command.key, right: "write" };
      // A failed condition reveals information about the key.
      if (command.returnPrevious || command.conditions.length > 0) {
        yield { key: command.key, right: "read" };
      }
      if (command.type === "put" && command.lease?.kind === "lease") {
        yield* leaseKeyRequirements(state, command.lease.id);
      }
      return;
    case "txn":
      return yield* txnRequirements(state, command);
    case "revoke":
      return yield* leaseKeyRequirements(state, command.id);
    case "compact":
    case "prefixQuota":
      return yield "operator";
    case "import":
      return yield "root";
    case "auth":
      return yield authChangeRequirement(state.users, command.change);
    case "grant":
    case "renew":
    case "expire":
    case "clock":
    case "time":
    case "bump":
    case "quota":
    case "format":
    case "alarm":
      return;
    default:
      unreachable(command);
  }
}

/** Users may manage their own tokens. All other changes require root. */
function authChangeRequirement(
  { tokens }: AccessState["users"],
  change: AuthChange,
): AccessRequirement {
  if (change.type === "addBcrypt") return { user: change.user };
  if (!("hash" in change)) return "root";
  return {
    user:
      change.type === "addToken"
        ? change.user
        : (tokens.findIncludingExpired(change.hash)?.user ?? ROOT),
  };
}

/** Checks both branches, because otherwise an error would reveal the result of the compares. */
function* txnRequirements(state: AccessState, txn: Txn): Generator<AccessRequirement> {
  const leases = new Set<LeaseId>();
  for (const { compares, success, failure } of flattenTxns(txn)) {
    for (const compare of compares) yield rangeRequirement(compare, "read");
    for (const operation of [...success, ...failure])
      yield* operationRequirements(operation, leases);
  }
  for (const id of leases) yield* leaseKeyRequirements(state, id);
}

/** Adds the lease of a put to `leases`, so that the keys of each lease are checked once. */
function* operationRequirements(
  operation: Operation,
  leases: Set<LeaseId>,
): Generator<AccessRequirement> {
  if (operation.type === "txn") return;
  const { type } = operation;
  const isRead = type === "get" || type === "increment" || operation.returnPrevious;
  if (type !== "get") yield rangeRequirement(operation, "write");
  if (isRead) yield rangeRequirement(operation, "read");
  if (type === "put" && operation.lease.kind === "lease") leases.add(operation.lease.id);
}

/**
 * Requires the permission for every key of a lease. Clients need it to revoke or renew the lease or
 * to attach a key, because they then control the lifetime of those keys.
 */
export function* leaseKeyRequirements(
  { leases }: Pick<AccessState, "leases">,
  id: LeaseId,
  right: "read" | "write" = "write",
): Generator<AccessRequirement> {
  const span = leases.spanOf(id);
  if (span === null) return;
  const { first: key, last } = span;
  if (key === last) return yield { key, right, isOfLease: true };
  // A lease can have very many keys, so the check seeks through them instead of listing them.
  const firstFrom = (start: Key) => leases.keyFrom(id, start);
  yield { key, end: keyAfter(last), right, firstFrom, isOfLease: true };
}
