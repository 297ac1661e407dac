/** Recognizes renewals. They do not wait behind other writes, because a late one loses a lock. */
import type { Command } from "../../core/kv/commands/command-types.ts";
import type { Txn } from "../../core/kv/commands/operation.ts";

/** The prefix of the keys of Quorate's own locks. */
export const LOCKS_PREFIX = "locks/";
/** Longer than any valid owner. Clients can put larger values directly into a lock's queue. */
export const OWNER_BYTES_MAX = 1_024;

/** Whether the command extends a lease, a lock or a session. All such commands are small. */
export function isRenewal(command: Command): boolean {
  if (command.type === "as") return isRenewal(command.command);
  if (command.type === "txn") return isLockRenewal(command);
  if (command.type === "auth") return command.change.type === "renewToken";
  return command.type === "renew";
}

/** Whether the transaction only puts an existing key of a lock again, as renewals and claims do. */
function isLockRenewal({ compares, success, failure }: Txn): boolean {
  if (compares.length !== 1 || success.length !== 1 || failure.length !== 0) return false;
  const [[compare], [put]] = [compares, success];
  if (put?.type !== "put" || !put.key.startsWith(LOCKS_PREFIX)) return false;
  if (compare?.key !== put.key || put.value.length > OWNER_BYTES_MAX) return false;
  return "number" in compare && compare.relation === "=" && compare.number > 0;
}
