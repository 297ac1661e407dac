/** Audit records. They contain keys and names, but never values, passwords or tokens. */
import type { AuthChange } from "../core/kv/auth/change.ts";
import type { Permission } from "../core/kv/auth/users.ts";
import type { PlainCommand } from "../core/kv/commands/command.ts";
import type { ImportedChange } from "../core/kv/commands/import.ts";
import type { Operation, Txn } from "../core/kv/commands/operation.ts";
import { type KeyRange, prefixRange } from "../core/kv/mvcc/query.ts";
import type { OperationResult, TxnResult } from "../core/kv/commands/result.ts";
import type { KvResult } from "../core/kv/store.ts";
import type { LeaseId } from "../core/kv/mvcc/version.ts";
import { unreachable } from "../lib/assert.ts";
import { tokenId } from "./auth/names.ts";
import type { ErrorCode } from "../net/request/errors.ts";

/** One action that a client performed or attempted. */
export interface AuditAction {
  /** Such as `put`, `read`, `revoke`, `addUser` or `sign in`. */
  readonly action: string;
  readonly range?: KeyRange;
  readonly lease?: LeaseId;
  /** The affected user, role or member, or a short description. */
  readonly about?: string;
  /** Whether a write of keys has changed any. It is omitted if the outcome is not known. */
  readonly hasChanged?: boolean;
}

export interface AuditRecord extends AuditAction {
  /** The user's name as a byte string, or null for an anonymous client. */
  readonly user: string | null;
  /** The address of the client. */
  readonly client: string;
  readonly result: "ok" | ErrorCode;
  /** The store's revision after the action. */
  readonly revision: number;
  /** The request has repeated an earlier one with its idempotency key, and got that result. */
  readonly isReplay?: boolean;
}

export interface AuditLog {
  /** How many records could not be written. */
  readonly lostLines: number;
  /**
   * Records a request's actions. If they are many, it records them in pieces, as fast as the log
   * takes them, and returns a promise for the end. The request holds their memory meanwhile.
   */
  record(records: readonly AuditRecord[]): Promise<void> | null;
  /** Reserves space for the records of an in-flight write. Returns a function that releases it. */
  reserve(actions: readonly AuditAction[]): () => void;
  /** Throws a ServiceError if the log cannot accept records, so that nothing goes unrecorded. */
  requireWritable(): void;
}

/** The actions of a command. For a transaction with a result, only the branch that ran. */
export function auditActionsOf(
  command: PlainCommand,
  result: KvResult | null,
): readonly AuditAction[] {
  switch (command.type) {
    case "put":
    case "delete": {
      const action = { action: command.type, range: { key: command.key } };
      if (result === null) return [action];
      const hasChanged = result.ok && (command.type === "put" || result.deleted > 0);
      return [{ ...action, hasChanged }];
    }
    case "txn": {
      const actions = actionsInTxn(command, (result?.ok && result.txn) || null);
      return result?.ok === false ? actions.map(asUnchanged) : actions;
    }
    case "grant":
      return [{ action: "grant", lease: command.id }];
    case "revoke": {
      const action = { action: "revoke", lease: command.id };
      if (result === null) return [action];
      return [{ ...action, hasChanged: result.ok && result.deleted > 0 }];
    }
    case "compact":
      return [{ action: "compact", about: String(command.revision) }];
    case "auth":
      return actionsOfChange(command.change);
    case "import":
      return command.revisions.flatMap(({ changes }) => changes.map(actionOfImport));
    case "prefixQuota": {
      const { type, prefix } = command.change;
      const about = type === "set" ? "set quota" : "delete quota";
      return [{ action: "operate", about, range: prefixRange(prefix) }];
    }
    case "renew":
    case "expire":
    case "clock":
    case "time":
    case "bump":
    case "quota":
    case "format":
    case "alarm":
      // Clients do not send these.
      return [];
    default:
      return unreachable(command);
  }
}

function actionOfImport(change: ImportedChange): AuditAction {
  const range = change.type === "put" ? { key: change.key } : change.range;
  return { action: change.type, range, about: "import" };
}

/** Setting a role yields one action for each of its permissions. */
function actionsOfChange(change: AuthChange): readonly AuditAction[] {
  const { type: action } = change;
  switch (action) {
    case "enable":
    case "disable":
      return [{ action, about: "authentication" }];
    case "putUser":
      return [{ action, about: [change.user, ...(change.newRoles ?? [])].join(" ") }];
    case "putRole": {
      const { role, permissions, isOperator } = change;
      const about = isOperator ? `${role} operator` : role;
      return [
        { action, about },
        ...permissions.map((each) => actionOfPermission(action, role, each)),
      ];
    }
    case "grantPermission":
    case "etcdGrant":
      return [actionOfPermission("grantPermission", change.role, change.permission)];
    case "revokePermission":
      return [{ action, about: change.role, range: change.range }];
    case "addToken":
      return [{ action, about: `${change.user} ${tokenId(change.hash)}` }];
    case "renewToken":
    case "deleteToken":
      return [{ action, about: tokenId(change.hash) }];
    case "grantRole":
    case "revokeRole":
      return [{ action, about: `${change.user} ${change.role}` }];
    case "addBcrypt":
    case "addUser":
    case "setPassword":
    case "deleteUser":
      return [{ action, about: change.user }];
    case "addRole":
    case "deleteRole":
      return [{ action, about: change.role }];
    default:
      return unreachable(change);
  }
}

function actionOfPermission(
  action: string,
  role: string,
  { right, ...range }: Permission,
): AuditAction {
  return { action, about: `${role} ${right}`, range };
}

function actionsInTxn(
  { compares, success, failure }: Txn,
  result: TxnResult | null,
): readonly AuditAction[] {
  const compared = compares.map((range): AuditAction => ({ action: "read", range }));
  const chosen = result?.succeeded ? success : failure;
  const done = result === null ? [...success, ...failure] : chosen;
  const actions = done.flatMap((operation, at) =>
    actionsOfOperation(operation, result?.results[at]),
  );
  return [...compared, ...actions];
}

function actionsOfOperation(
  operation: Operation,
  result?: OperationResult,
): readonly AuditAction[] {
  if (operation.type === "txn") {
    return actionsInTxn(operation, result?.type === "txn" ? result : null);
  }
  if (operation.type === "get") return [{ action: "read", range: operation }];
  const action = { action: operation.type, range: operation };
  if (result === undefined) return [action];
  return [{ ...action, hasChanged: result.type !== "delete" || result.deleted > 0 }];
}

/** Marks an action of a refused transaction. */
function asUnchanged(action: AuditAction): AuditAction {
  return action.action === "read" ? action : { ...action, hasChanged: false };
}
