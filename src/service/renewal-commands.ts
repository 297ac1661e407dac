/** Recognizes renewals. They do not wait behind other writes, because a late one loses a lock. */
import type { Command } from "../core/kv/commands/command-types.ts";
import { isLockRenewal } from "./locks/layout.ts";

/** Whether the command extends a lease, a lock or a session. All such commands are small. */
export function isRenewal(command: Command): boolean {
  if (command.type === "as") return isRenewal(command.command);
  if (command.type === "txn") return isLockRenewal(command);
  if (command.type === "auth") return command.change.type === "renewToken";
  return command.type === "renew";
}
