/** Converts puts with a TTL to lease kind 3, so that a retry matches an attempt in format 1. */
import type { Command, PlainCommand } from "./command.ts";
import type { LeaseChoice, Operation, Txn } from "./operation.ts";

/** The same command with `oldTtl` in place of each `ttl`. */
export function withLegacyTtlEncoding(command: Command): Command {
  // A command with an author needs format 2 anyway, which the first release cannot read.
  if (command.type === "as") return command;
  if (command.type === "once") return { ...command, command: ofPlain(command.command) };
  return ofPlain(command);
}

function ofPlain(command: PlainCommand): PlainCommand {
  if (command.type === "txn") return { ...command, ...ofTxn(command) };
  if (command.type !== "put" || command.lease === undefined) return command;
  return { ...command, lease: ofLease(command.lease) };
}

function ofTxn({ compares, success, failure }: Txn): Txn {
  return { compares, success: success.map(ofOperation), failure: failure.map(ofOperation) };
}

function ofOperation(operation: Operation): Operation {
  if (operation.type === "txn") return { ...operation, ...ofTxn(operation) };
  return operation.type === "put" ? { ...operation, lease: ofLease(operation.lease) } : operation;
}

function ofLease(lease: LeaseChoice): LeaseChoice {
  return lease.kind === "ttl" ? { ...lease, kind: "oldTtl" } : lease;
}
