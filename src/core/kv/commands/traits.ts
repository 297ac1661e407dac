/** The properties that depend only on the type of a command. */
import type { Command } from "./command-types.ts";
import type { Operation } from "./operation.ts";

interface Traits {
  /**
   * Nodes propose it themselves, and authorize any client request behind it first. It is exempt
   * from the quotas and the import lock, so it must neither add data nor return keys.
   */
  readonly isInternal: boolean;
  /** Whether `once` may wrap it. Its result must be small enough to cache. */
  readonly allowsIdempotencyKey: boolean;
}

export const COMMAND_TRAITS = {
  put: { isInternal: false, allowsIdempotencyKey: true },
  delete: { isInternal: false, allowsIdempotencyKey: true },
  txn: { isInternal: false, allowsIdempotencyKey: true },
  grant: { isInternal: false, allowsIdempotencyKey: true },
  revoke: { isInternal: false, allowsIdempotencyKey: true },
  import: { isInternal: false, allowsIdempotencyKey: true },
  prefixQuota: { isInternal: false, allowsIdempotencyKey: true },
  auth: { isInternal: false, allowsIdempotencyKey: false },
  once: { isInternal: false, allowsIdempotencyKey: false },
  as: { isInternal: false, allowsIdempotencyKey: false },
  compact: { isInternal: true, allowsIdempotencyKey: true },
  clock: { isInternal: true, allowsIdempotencyKey: true },
  renew: { isInternal: true, allowsIdempotencyKey: false },
  expire: { isInternal: true, allowsIdempotencyKey: false },
  bump: { isInternal: true, allowsIdempotencyKey: false },
  quota: { isInternal: true, allowsIdempotencyKey: false },
  format: { isInternal: true, allowsIdempotencyKey: false },
  alarm: { isInternal: true, allowsIdempotencyKey: false },
  time: { isInternal: true, allowsIdempotencyKey: false },
} as const satisfies Record<Command["type"], Traits>;

type Table = typeof COMMAND_TRAITS;
type InternalType = {
  [Type in keyof Table]: Table[Type]["isInternal"] extends true ? Type : never;
}[keyof Table];

/** Rules call this first, and then switch over all remaining types. */
export function isInternal(
  command: Command | Operation,
): command is Extract<Command, { type: InternalType }> {
  const { type } = command;
  return type !== "get" && type !== "increment" && COMMAND_TRAITS[type].isInternal;
}
