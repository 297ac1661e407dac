/**
 * Validates results that are replayed under an idempotency key. The store identifies a command by
 * its CRC-32C, so a client can craft a different command that gets the same stored result. The
 * store cannot reject this itself, because all versions must apply the log identically.
 */
import type { PlainCommand } from "../core/kv/commands/command.ts";
import type { Txn } from "../core/kv/commands/operation.ts";
import { isInternal } from "../core/kv/commands/traits.ts";
import { unreachable } from "../lib/assert.ts";
import type { SuccessResult, KvResult, TxnResult } from "../core/kv/commands/result.ts";

/** Returns the result, or a conflict if it is a replay that does not match this command. */
export function validateReplayedResult(command: PlainCommand, result: KvResult): KvResult {
  if (!result.ok || result.isReplay !== true || fits(command, result)) return result;
  return { ok: false, code: "IDEMPOTENCY_CONFLICT", revision: result.revision, current: null };
}

/** Whether the result has the fields that the response to this command needs. */
function fits(command: PlainCommand, { txn, leases }: SuccessResult): boolean {
  if (isInternal(command)) return true;
  switch (command.type) {
    case "txn":
      return txn !== undefined && fitsTxn(command, txn);
    case "grant":
      return leases !== undefined;
    case "put":
    case "delete":
    case "revoke":
    case "auth":
    case "import":
    case "prefixQuota":
      return true;
    default:
      return unreachable(command);
  }
}

function fitsTxn({ success, failure }: Txn, { succeeded, results }: TxnResult): boolean {
  return (succeeded ? success : failure).every((operation, at) => {
    const result = results[at];
    if (operation.type === "txn") return result?.type === "txn" && fitsTxn(operation, result);
    return result?.type === operation.type;
  });
}
