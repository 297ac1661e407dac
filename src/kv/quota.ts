/**
 * How much the replicated state may hold, and which commands are refused where that is not enough.
 * Deterministic: the quota comes by the log, and what is held is counted alike on every node.
 *
 * The quota is for what is there now: keys and leases. History, and responses to idempotency keys,
 * have half each of what these leave free, and an eighth and a quarter of the quota at least.
 * With `keepsHistory`, history counts like the keys.
 */
import type { Users } from "./auth/users.ts";
import type { Keys } from "./changes.ts";
import type { Command, Put, Quota } from "./command.ts";
import type { Keyspace } from "./keyspace.ts";
import { NO_LEASE, type Operation } from "./operation.ts";
import { TABLE_BYTES_MAX, type IdempotencyTable } from "./idempotency.ts";
import { VERSION_BYTES } from "./version.ts";

/** All that commands change. */
export interface State extends Keys {
  readonly responses: IdempotencyTable;
  readonly users: Users;
  quota: Quota;
  /** That all members understand. */
  format: number;
}

/** Before a leader has set another one. */
export const NO_QUOTA: Quota = { bytes: Number.MAX_SAFE_INTEGER, isDiskLow: false };

/** The memory of a lease without its keys, about. */
const LEASE_BYTES = 400;
/** More than any command of a client adds: with so much room, nothing has to be counted. */
const PLENTY_BYTES = 32 * 1024 * 1024;
/** The longest decimal number of a counter. */
const COUNTER_BYTES = 17;
const HISTORY_SHARE = 1 / 8;
/** Kept history gives way at so many quotas: renewals of locks add to it, and are never refused. */
const KEPT_QUOTAS_MAX = 2;
const RESPONSES_SHARE = 1 / 4;

/** The memory that counts against the quota, about. */
export function usedBytes({ keyspace, leases, quota }: State): number {
  const historyBytes = quota.keepsHistory ? keyspace.compactableBytes : 0;
  return keyspace.liveBytes + historyBytes + leases.size * LEASE_BYTES;
}

/** Whether there is room for any command. */
export function hasPlenty(state: State): boolean {
  const { bytes, isDiskLow } = state.quota;
  return !isDiskLow && bytes - usedBytes(state) >= PLENTY_BYTES;
}

/** Whether a command may be carried out: it adds nothing, or there is room for that. */
export function hasRoom(state: State, command: Command): boolean {
  if (hasPlenty(state)) return true;
  const { keyspace, quota } = state;
  const added = addedBy(keyspace, command);
  return added === 0 || (!quota.isDiskLow && usedBytes(state) + added <= quota.bytes);
}

/** How many bytes of responses there may be. */
export function responsesMax(state: State): number {
  return Math.min(TABLE_BYTES_MAX, besideKeys(state, RESPONSES_SHARE));
}

function besideKeys(state: State, leastShare: number): number {
  const { bytes } = state.quota;
  return Math.max((bytes - usedBytes(state)) / 2, bytes * leastShare);
}

/** Compacts the oldest history where it takes more than its share. */
export function trimHistory(state: State): void {
  const { keyspace, quota } = state;
  if (quota.keepsHistory && usedBytes(state) <= quota.bytes * KEPT_QUOTAS_MAX) return;
  const most = besideKeys(state, HISTORY_SHARE);
  if (keyspace.historyBytes <= most) return;
  // A quarter at once, so that not every command compacts.
  const revision = keyspace.revisionLeaving(most * (3 / 4));
  if (revision !== null && revision > keyspace.compactRevision) keyspace.compact(revision);
}

function addedBy(keyspace: Keyspace, command: Command | Operation): number {
  const { type } = command;
  if (type === "once" || type === "as") return addedBy(keyspace, command.command);
  if (type === "put") return addedByPut(keyspace, command);
  if (type === "increment") return VERSION_BYTES + command.key.length + COUNTER_BYTES;
  if (type !== "txn") return type === "grant" ? LEASE_BYTES : 0;
  // The larger list counts: a transaction that may put is refused before it is judged.
  const sums = [command.success, command.failure].map((list) =>
    list.reduce((sum, each) => sum + addedBy(keyspace, each), 0),
  );
  return Math.max(...sums);
}

/**
 * A key with a time to live is renewed by putting it again, as the holders of locks do. That adds
 * nothing but history.
 */
function addedByPut(
  keyspace: Keyspace,
  { key, value, lease = NO_LEASE }: Pick<Put, "key" | "value" | "lease">,
): number {
  const live = keyspace.get(key);
  const isTtlLease = lease.kind === "ttl" || lease.kind === "oldTtl";
  const staysLeased = live?.lease !== undefined && (isTtlLease || lease.kind === "keep");
  const stored = live?.stored;
  const isAsLong =
    value === "keep" || (typeof stored === "string" && stored.length === value.length);
  if (staysLeased && isAsLong) return 0;
  const written = value === "keep" ? 0 : VERSION_BYTES + key.length + value.length;
  return written + (isTtlLease ? LEASE_BYTES : 0);
}
