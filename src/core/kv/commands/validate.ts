/**
 * Validates commands before they enter the log. Every node can decode a valid command, and apply it
 * in bounded time and memory. The encoders do no validation of their own.
 */
import { unreachable } from "../../../lib/assert.ts";
import type { Uint64 } from "../../../lib/bytes.ts";
import { validateAlarm } from "../alarms.ts";
import type { AuthChange } from "../auth/change.ts";
import { type AuthInfo, USER_BYTES_MAX } from "../auth/users.ts";
import type { Command, IdempotentCommand, PlainCommand } from "./command-types.ts";
import { type Condition, CONDITIONS_MAX, conditionKindIndex } from "./compare.ts";
import { FORMAT } from "../format.ts";
import { type Import, validateImport } from "./import.ts";
import { isKeySize, KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../mvcc/key.ts";
import {
  type LeaseChoice,
  type Operation,
  type Txn,
  flattenTxns,
  type ValueChoice,
} from "./operation.ts";
import { validatePrefixQuota } from "../prefix-quotas.ts";
import { REVISION_BOUNDS, type KeyRange } from "../mvcc/query.ts";
import { FIXED_RULES } from "../rules.ts";
import { COMMAND_TRAITS } from "./traits.ts";
import { isLargeTxn, validateTxn } from "./validate-txn.ts";

/** Why a command must not enter the log. The codes are those of the API. */
export interface CommandProblem {
  readonly code:
    | "INVALID_KEY"
    | "KEY_TOO_LONG"
    | "VALUE_TOO_LARGE"
    | "INVALID_PARAM"
    | "PERMISSION_NOT_GRANTED"
    | "TOO_MANY_USERS";
  readonly message: string;
}

type Problem = CommandProblem | null;

/** Returns null if the command is valid. `valueBytesMax` is the node's configured value limit. */
export function validateCommand(command: Command, valueBytesMax = VALUE_BYTES_MAX): Problem {
  switch (command.type) {
    case "put":
      return (
        checkKey(command) ?? checkConditions(command.conditions) ?? checkPut(command, valueBytesMax)
      );
    case "delete":
      return checkKey(command) ?? checkConditions(command.conditions);
    case "txn":
      return checkTxn(command, valueBytesMax);
    case "compact":
    case "bump":
      return checkNumber(command.revision, "a revision");
    case "grant":
      return checkId(command.id) ?? checkNumber(command.ttlMs, TTL);
    case "renew":
    case "expire":
      if (command.ids.length <= FIXED_RULES.commandLeasesMax) return first(command.ids, checkId);
      return invalid(`a command has at most ${FIXED_RULES.commandLeasesMax} leases`);
    case "revoke":
      return checkId(command.id);
    case "clock":
      return null;
    case "time":
      if (command.unixMs < 1 || command.unixMs > FIXED_RULES.unixMsMax)
        return invalid("an impossible time");
      return checkNumber(command.unixMs, "a time");
    case "quota":
      return checkNumber(command.bytes, "a quota");
    case "format":
      if (command.format > FORMAT) return invalid(`there is no format ${command.format}`);
      return checkNumber(command.format, "a format");
    case "auth":
      return checkAuthChange(command.change);
    case "import":
      return checkImport(command);
    case "alarm": {
      const problem = validateAlarm(command);
      return problem === null ? checkNumber(command.neededBytes, "a size") : invalid(problem);
    }
    case "prefixQuota": {
      const problem = validatePrefixQuota(command.change);
      return problem === null ? null : invalid(problem);
    }
    case "once":
      return validateIdempotent(command) ?? validateCommand(command.command, valueBytesMax);
    case "as":
      if (!allowsAuthInfo(command.command.type))
        return invalid("this command cannot have an author");
      return validateAuthInfo(command.author) ?? validateCommand(command.command, valueBytesMax);
    default:
      return unreachable(command);
  }
}

/** Whether this type may have an idempotency key. The others are internal or have large results. */
export function allowsIdempotencyKey(type: Command["type"]): type is PlainCommand["type"] {
  return COMMAND_TRAITS[type].allowsIdempotencyKey;
}

export function allowsAuthInfo(
  type: Command["type"],
): type is (PlainCommand | IdempotentCommand)["type"] {
  return type === "once" || type === "auth" || allowsIdempotencyKey(type);
}

/** An idempotency key has 1 to 128 visible ASCII characters. */
export function isIdempotencyKey(text: string): boolean {
  return text.length <= FIXED_RULES.idempotencyKeyMax && /^[!-~]+$/.test(text);
}

export function validateIdempotent({ key, command }: Omit<IdempotentCommand, "type">): Problem {
  if (!isIdempotencyKey(key)) {
    return invalid(
      `an idempotency key has 1 to ${FIXED_RULES.idempotencyKeyMax} visible characters`,
    );
  }
  if (command.type === "txn" && isLargeTxn(command)) {
    const size = `more than ${FIXED_RULES.txnLengthMax} items in a list`;
    const remedy = "guard it with comparisons, and send it without the key";
    return invalid(`a transaction with ${size} cannot have an idempotency key: ${remedy}`);
  }
  const isAllowed = allowsIdempotencyKey(command.type);
  return isAllowed ? null : invalid("this command cannot have an idempotency key");
}

export function validateAuthInfo({ user, authRevision }: AuthInfo): Problem {
  if (user === "") return invalid("the name of a user is empty");
  return checkName(user) ?? checkNumber(authRevision, "a revision");
}

function checkTxn(txn: Txn, valueBytesMax: number): Problem {
  const shape = validateTxn(txn);
  if (shape !== null) return invalid(shape);
  const ofEach = (operation: Operation) => checkOperation(operation, valueBytesMax);
  return first(
    flattenTxns(txn),
    ({ compares, success, failure }) =>
      first(
        compares,
        (each) => checkKey(each) ?? ("number" in each ? checkId(each.number) : null),
      ) ??
      first(success, ofEach) ??
      first(failure, ofEach),
  );
}

function checkOperation(operation: Operation, valueBytesMax: number): Problem {
  switch (operation.type) {
    case "put":
      return checkKey(operation) ?? checkPut(operation, valueBytesMax);
    case "delete":
      return checkKey(operation);
    case "get": {
      const { limit, revision = 0, bounds } = operation;
      const revisions = [revision, ...REVISION_BOUNDS.map((name) => bounds?.[name] ?? 0)];
      const ofRevision = (each: number) => checkNumber(each, "a revision");
      return checkKey(operation) ?? checkNumber(limit, "a limit") ?? first(revisions, ofRevision);
    }
    case "increment": {
      const isWhole = Number.isSafeInteger(operation.by) && Number.isSafeInteger(operation.initial);
      return checkKey(operation) ?? (isWhole ? null : invalid("a counter needs whole numbers"));
    }
    case "txn":
      return null;
    default:
      return unreachable(operation);
  }
}

function checkImport(command: Import): Problem {
  const problem = validateImport(command);
  if (problem !== null) return invalid(problem);
  return first(command.revisions, ({ revision, changes }) => {
    const keys = new Set(changes.map((each) => (each.type === "put" ? each : each.range).key));
    if (keys.size === changes.length) return null;
    return invalid(`a key is changed twice in revision ${revision}`);
  });
}

/** A single key must be one that can be stored. The bounds of a range may have any length. */
function checkKey({ key, end }: KeyRange): Problem {
  if (end !== undefined || isKeySize(key.length)) return null;
  const message = `a key has 1 to ${KEY_BYTES_MAX} bytes, and this one has ${key.length}`;
  return { code: key.length === 0 ? "INVALID_KEY" : "KEY_TOO_LONG", message };
}

function checkPut(
  { value, lease }: { readonly value: ValueChoice; readonly lease?: LeaseChoice },
  valueBytesMax: number,
): Problem {
  const most = Math.min(valueBytesMax, VALUE_BYTES_MAX);
  if (value !== "keep" && value.length > most) {
    const message = `a value has at most ${most} bytes, and this one has ${value.length}`;
    return { code: "VALUE_TOO_LARGE", message };
  }
  if (lease?.kind === "lease") return checkId(lease.id);
  return lease?.kind === "ttl" || lease?.kind === "oldTtl" ? checkNumber(lease.ttlMs, TTL) : null;
}

function checkConditions(conditions: readonly Condition[]): Problem {
  if (conditions.length > CONDITIONS_MAX) {
    return invalid(`a write has at most ${CONDITIONS_MAX} conditions`);
  }
  return first(conditions, (each) =>
    conditionKindIndex(each) < 0
      ? invalid("there is no such condition")
      : checkNumber(each.number, "a condition"),
  );
}

function checkAuthChange(change: AuthChange): Problem {
  const names = [
    ...("user" in change ? [change.user] : []),
    ...("role" in change ? [change.role] : []),
  ];
  const problem = first(names, checkName);
  if (problem !== null) return problem;
  const { type } = change;
  if (type === "addToken") return checkNumber(change.ttlMs, TTL);
  if (type === "grantPermission" || type === "etcdGrant") return checkPermission(change.permission);
  if (type === "putUser") return checkGrants(change.newRoles ?? []);
  if (type === "putRole") {
    return first(change.permissions, checkPermission) ?? checkGrants(change.permissions);
  }
  if (type !== "revokePermission" || checkPermission(change.range) === null) return null;
  return { code: "PERMISSION_NOT_GRANTED", message: "no role has a permission for such keys" };
}

function checkName({ length }: string): Problem {
  if (length <= USER_BYTES_MAX) return null;
  return invalid(`a name has at most ${USER_BYTES_MAX} bytes, and this one has ${length}`);
}

function checkPermission({ key, end }: KeyRange): Problem {
  const longest = Math.max(key.length, end?.length ?? 0);
  if (end === undefined ? isKeySize(longest) : longest <= KEY_BYTES_MAX) return null;
  return invalid(`a permission is for keys of 1 to ${KEY_BYTES_MAX} bytes`);
}

function checkGrants({ length }: readonly unknown[]): Problem {
  const { grantsMax } = FIXED_RULES;
  if (length <= grantsMax) return null;
  const message = `a user has at most ${grantsMax} roles, and a role as many permissions`;
  return { code: "TOO_MANY_USERS", message };
}

const TTL = "a time to live in milliseconds";

function checkNumber(value: number, what: string): Problem {
  if (Number.isSafeInteger(value) && value >= 0) return null;
  return invalid(`${what} is a whole number from 0 to 2^53 - 1, and this one is ${value}`);
}

function checkId(id: Uint64): Problem {
  if (typeof id === "number") return checkNumber(id, "a lease id or a compared number");
  return id === BigInt.asUintN(64, id) ? null : invalid(`${id} is not from 0 to 2^64 - 1`);
}

function first<Item>(items: readonly Item[], check: (item: Item) => Problem): Problem {
  for (const item of items) {
    const problem = check(item);
    if (problem !== null) return problem;
  }
  return null;
}

function invalid(message: string): CommandProblem {
  return { code: "INVALID_PARAM", message };
}
