/**
 * Validates commands before they enter the log. Every node can decode a valid command, and apply it
 * in bounded time and memory. The encoders do no validation of their own.
 */
import { unreachable } from "../../lib/assert.ts";
import type { Uint64 } from "../../lib/bytes.ts";
import { problemOfAlarm } from "../alarms.ts";
import type { AuthChange } from "../auth/change.ts";
import { type Author, USER_BYTES_MAX } from "../auth/users.ts";
import type { Command, Once, PlainCommand } from "./command-types.ts";
import { type Condition, CONDITIONS_MAX, kindOf } from "./compare.ts";
import { FORMAT } from "../format.ts";
import { type Import, problemOfImport } from "./import.ts";
import { isKeySize, KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../mvcc/key.ts";
import {
  type LeaseChoice,
  type Operation,
  type Txn,
  txnsIn,
  type ValueChoice,
} from "./operation.ts";
import { BOUNDS, type KeyRange } from "../mvcc/query.ts";
import { FIXED } from "../rules.ts";
import { isLargeTxn, validateTxn } from "./txn-shape.ts";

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
      return ofKey(command) ?? ofConditions(command.conditions) ?? ofPut(command, valueBytesMax);
    case "delete":
      return ofKey(command) ?? ofConditions(command.conditions);
    case "txn":
      return ofTxn(command, valueBytesMax);
    case "compact":
    case "bump":
      return ofNumber(command.revision, "a revision");
    case "grant":
      return ofId(command.id) ?? ofNumber(command.ttlMs, TTL);
    case "renew":
    case "expire":
      if (command.ids.length <= FIXED.commandLeasesMax) return first(command.ids, ofId);
      return invalid(`a command has at most ${FIXED.commandLeasesMax} leases`);
    case "revoke":
      return ofId(command.id);
    case "clock":
      return null;
    case "quota":
      return ofNumber(command.bytes, "a quota");
    case "format":
      if (command.format > FORMAT) return invalid(`there is no format ${command.format}`);
      return ofNumber(command.format, "a format");
    case "auth":
      return ofChange(command.change);
    case "import":
      return ofImport(command);
    case "alarm": {
      const problem = problemOfAlarm(command);
      return problem === null ? ofNumber(command.neededBytes, "a size") : invalid(problem);
    }
    case "once":
      return ofOnce(command) ?? validateCommand(command.command, valueBytesMax);
    case "as":
      if (!mayHaveAuthor(command.command.type))
        return invalid("this command cannot have an author");
      return ofAuthor(command.author) ?? validateCommand(command.command, valueBytesMax);
    default:
      return unreachable(command);
  }
}

/** Whether this type may have an idempotency key. The others are internal or have large results. */
export function mayBeOnce(type: Command["type"]): type is PlainCommand["type"] {
  return !["once", "as", "renew", "expire", "bump", "quota", "format", "auth", "alarm"].includes(
    type,
  );
}

export function mayHaveAuthor(type: Command["type"]): type is (PlainCommand | Once)["type"] {
  return type === "once" || type === "auth" || mayBeOnce(type);
}

/** An idempotency key has 1 to 128 visible ASCII characters. */
export function isIdempotencyKey(text: string): boolean {
  return text.length <= FIXED.idempotencyKeyMax && /^[!-~]+$/.test(text);
}

export function ofOnce({ key, command }: Omit<Once, "type">): Problem {
  if (!isIdempotencyKey(key)) {
    return invalid(`an idempotency key has 1 to ${FIXED.idempotencyKeyMax} visible characters`);
  }
  const isAllowed = command.type === "txn" ? !isLargeTxn(command) : mayBeOnce(command.type);
  return isAllowed ? null : invalid("this command cannot have an idempotency key");
}

export function ofAuthor({ user, authRevision }: Author): Problem {
  if (user === "") return invalid("the name of a user is empty");
  return ofName(user) ?? ofNumber(authRevision, "a revision");
}

function ofTxn(txn: Txn, valueBytesMax: number): Problem {
  const shape = validateTxn(txn);
  if (shape !== null) return invalid(shape);
  const ofEach = (operation: Operation) => ofOperation(operation, valueBytesMax);
  return first(
    txnsIn(txn),
    ({ compares, success, failure }) =>
      first(compares, (each) => ofKey(each) ?? ("number" in each ? ofId(each.number) : null)) ??
      first(success, ofEach) ??
      first(failure, ofEach),
  );
}

function ofOperation(operation: Operation, valueBytesMax: number): Problem {
  switch (operation.type) {
    case "put":
      return ofKey(operation) ?? ofPut(operation, valueBytesMax);
    case "delete":
      return ofKey(operation);
    case "get": {
      const { limit, revision = 0, bounds } = operation;
      const revisions = [revision, ...BOUNDS.map((name) => bounds?.[name] ?? 0)];
      const ofRevision = (each: number) => ofNumber(each, "a revision");
      return ofKey(operation) ?? ofNumber(limit, "a limit") ?? first(revisions, ofRevision);
    }
    case "increment": {
      const isWhole = Number.isSafeInteger(operation.by) && Number.isSafeInteger(operation.initial);
      return ofKey(operation) ?? (isWhole ? null : invalid("a counter needs whole numbers"));
    }
    case "txn":
      return null;
    default:
      return unreachable(operation);
  }
}

function ofImport(command: Import): Problem {
  const problem = problemOfImport(command);
  if (problem !== null) return invalid(problem);
  return first(command.revisions, ({ revision, changes }) => {
    const keys = new Set(changes.map((each) => (each.type === "put" ? each : each.range).key));
    if (keys.size === changes.length) return null;
    return invalid(`a key is changed twice in revision ${revision}`);
  });
}

/** A single key must be one that can be stored. The bounds of a range may have any length. */
function ofKey({ key, end }: KeyRange): Problem {
  if (end !== undefined || isKeySize(key.length)) return null;
  const message = `a key has 1 to ${KEY_BYTES_MAX} bytes, and this one has ${key.length}`;
  return { code: key.length === 0 ? "INVALID_KEY" : "KEY_TOO_LONG", message };
}

function ofPut(
  { value, lease }: { readonly value: ValueChoice; readonly lease?: LeaseChoice },
  valueBytesMax: number,
): Problem {
  const most = Math.min(valueBytesMax, VALUE_BYTES_MAX);
  if (value !== "keep" && value.length > most) {
    const message = `a value has at most ${most} bytes, and this one has ${value.length}`;
    return { code: "VALUE_TOO_LARGE", message };
  }
  if (lease?.kind === "lease") return ofId(lease.id);
  return lease?.kind === "ttl" || lease?.kind === "oldTtl" ? ofNumber(lease.ttlMs, TTL) : null;
}

function ofConditions(conditions: readonly Condition[]): Problem {
  if (conditions.length > CONDITIONS_MAX) {
    return invalid(`a write has at most ${CONDITIONS_MAX} conditions`);
  }
  return first(conditions, (each) =>
    kindOf(each) < 0 ? invalid("there is no such condition") : ofNumber(each.number, "a condition"),
  );
}

function ofChange(change: AuthChange): Problem {
  const names = [
    ...("user" in change ? [change.user] : []),
    ...("role" in change ? [change.role] : []),
  ];
  const problem = first(names, ofName);
  if (problem !== null) return problem;
  const { type } = change;
  if (type === "addToken") return ofNumber(change.ttlMs, TTL);
  if (type === "grantPermission") return ofPermission(change.permission);
  if (type === "putUser") return ofGrants(change.newRoles ?? []);
  if (type === "putRole") {
    return first(change.permissions, ofPermission) ?? ofGrants(change.permissions);
  }
  if (type !== "revokePermission" || ofPermission(change.range) === null) return null;
  return { code: "PERMISSION_NOT_GRANTED", message: "no role has a permission for such keys" };
}

function ofName({ length }: string): Problem {
  if (length <= USER_BYTES_MAX) return null;
  return invalid(`a name has at most ${USER_BYTES_MAX} bytes, and this one has ${length}`);
}

function ofPermission({ key, end }: KeyRange): Problem {
  const longest = Math.max(key.length, end?.length ?? 0);
  if (end === undefined ? isKeySize(longest) : longest <= KEY_BYTES_MAX) return null;
  return invalid(`a permission is for keys of 1 to ${KEY_BYTES_MAX} bytes`);
}

function ofGrants({ length }: readonly unknown[]): Problem {
  if (length <= FIXED.grantsMax) return null;
  const message = `a user has at most ${FIXED.grantsMax} roles, and a role as many permissions`;
  return { code: "TOO_MANY_USERS", message };
}

const TTL = "a time to live in milliseconds";

function ofNumber(value: number, what: string): Problem {
  if (Number.isSafeInteger(value) && value >= 0) return null;
  return invalid(`${what} is a whole number from 0 to 2^53 - 1, and this one is ${value}`);
}

function ofId(id: Uint64): Problem {
  if (typeof id === "number") return ofNumber(id, "a lease id or a compared number");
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
