/**
 * Enforces the storage quota. This is deterministic: the quota arrives through the log, and every
 * node counts usage in the same way.
 *
 * The quota covers current data: keys, leases and, from format 3 on, users, roles and tokens.
 * History and cached responses may each use half of the remaining space, but at least 1/8 and 1/4
 * of the quota, respectively. From format 5 on, deleted data may keep all of the space that it has
 * freed: see `trimByWeight`. With `keepsHistory`, history counts like current data.
 */
import { unreachable } from "../../lib/assert.ts";
import { hasAlarm } from "./alarms.ts";
import { bytesAddedByAuthChange } from "./auth/change.ts";
import type { Command, Put } from "./commands/command.ts";
import { bytesAddedByImport } from "./commands/import.ts";
import { NO_LEASE, type Operation } from "./commands/operation.ts";
import { isInternal } from "./commands/traits.ts";
import { TABLE_BYTES_MAX } from "./idempotency.ts";
import { FIXED_RULES, rulesOfFormat } from "./rules.ts";
import { VERSION_BYTES, versionBytes } from "./mvcc/version.ts";
import { type ReplicatedState, rulesOf } from "./state.ts";
import type { UsedParts } from "./used-parts.ts";

/** The usage that counts against the quota: memory, or etcd's file size with `countsLikeEtcd`. */
export function usedBytes({ keyspace, leases, users, quota, format }: ReplicatedState): number {
  const historyBytes = quota.keepsHistory ? keyspace.compactableBytes : 0;
  const usersBytes = rulesOfFormat(format).countsUsers ? users.bytes : 0;
  const memory =
    keyspace.liveBytes + historyBytes + leases.size * FIXED_RULES.leaseBytes + usersBytes;
  if (!quota.countsLikeEtcd) return memory;
  const versions = keyspace.liveKeys + (quota.keepsHistory ? keyspace.compactableVersions : 0);
  return etcdEquivalentBytes(memory, { versions, leases: leases.size });
}

/** Divides `usedBytes` by the kind of data. It serves only reports, and no command. */
export function usedParts({ keyspace, leases, users, quota, format }: ReplicatedState): UsedParts {
  const counted = (bytes: number, versions: number, leaseCount: number): number =>
    quota.countsLikeEtcd ? etcdEquivalentBytes(bytes, { versions, leases: leaseCount }) : bytes;
  const { compactableBytes, compactableVersions } = keyspace;
  return {
    keys: counted(keyspace.liveBytes, keyspace.liveKeys, 0),
    history: quota.keepsHistory ? counted(compactableBytes, compactableVersions, 0) : 0,
    leases: counted(leases.size * FIXED_RULES.leaseBytes, 0, leases.size),
    users: rulesOfFormat(format).countsUsers ? users.bytes : 0,
  };
}

/** Replaces the memory overhead of versions and leases by their overhead in etcd's database. */
export function etcdEquivalentBytes(
  memoryBytes: number,
  counts: { readonly versions: number; readonly leases: number },
): number {
  return (
    memoryBytes -
    counts.versions * (FIXED_RULES.versionBytes - FIXED_RULES.etcdVersionBytes) -
    counts.leases * (FIXED_RULES.leaseBytes - FIXED_RULES.etcdLeaseBytes)
  );
}

/** Whether the free space exceeds what any single command can add. */
export function hasAmpleSpace(state: ReplicatedState): boolean {
  return mayGrow(state) && state.quota.bytes - usedBytes(state) >= FIXED_RULES.plentyBytes;
}

export function mayGrow({ quota, alarms }: Pick<ReplicatedState, "quota" | "alarms">): boolean {
  return !quota.isDiskLow && !hasAlarm(alarms, "noSpace");
}

/** Whether a command adds no data, or its data fits within the quota. */
export function hasRoom(state: ReplicatedState, command: Command): boolean {
  if (hasAmpleSpace(state)) return true;
  const { quota } = state;
  const added = addedBy(state, command);
  return added === 0 || (mayGrow(state) && usedBytes(state) + added <= quota.bytes);
}

/** The size limit of the response cache. */
export function responseCacheLimit(state: ReplicatedState): number {
  return Math.min(TABLE_BYTES_MAX, spareBytes(state, FIXED_RULES.responsesShare));
}

/** The session limit, or null if a new session evicts the oldest one (before format 3). */
export function sessionLimit(state: ReplicatedState): number | null {
  if (!rulesOf(state).keepsSessions) return null;
  const fitting = (state.quota.bytes * FIXED_RULES.sessionsShare) / FIXED_RULES.tokenBytes;
  return Math.min(FIXED_RULES.sessionsMax, Math.max(FIXED_RULES.sessionsMin, fitting));
}

function spareBytes(state: ReplicatedState, leastShare: number): number {
  const { bytes } = state.quota;
  return Math.max((bytes - usedBytes(state)) * FIXED_RULES.freeShare, bytes * leastShare);
}

/** Compacts the oldest history if it exceeds its share of the quota. */
export function trimHistory(state: ReplicatedState): void {
  const revision = trimRevision(state);
  if (revision !== null) state.keyspace.compact(revision);
}

/** The revision up to which the next command trims the history, or null if the history fits. */
function trimRevision(state: ReplicatedState): number | null {
  const { keyspace, quota } = state;
  if (quota.keepsHistory && usedBytes(state) <= quota.bytes * FIXED_RULES.keptQuotasMax)
    return null;
  const isWeighed = rulesOf(state).keepsDeleted && !quota.keepsHistory;
  const revision = isWeighed ? trimByWeight(state) : trimBySize(state);
  return revision !== null && revision > keyspace.compactRevision ? revision : null;
}

function trimBySize(state: ReplicatedState): number | null {
  const { keyspace } = state;
  const most = spareBytes(state, FIXED_RULES.historyShare);
  if (keyspace.historyBytes <= most) return null;
  return keyspace.compactionRevisionFor(most * FIXED_RULES.trimmedShare);
}

/**
 * A delete frees as much of the quota as it adds to the weight, apart from its tombstones, so it
 * cannot evict itself. Cached responses beyond their own share take space from the history.
 */
function trimByWeight(state: ReplicatedState): number | null {
  const { keyspace, quota, responses } = state;
  const cached = Math.max(0, responses.bytes - quota.bytes * FIXED_RULES.responsesShare);
  const most = weightLimit(quota.bytes, usedBytes(state) + cached);
  if (keyspace.historyWeight <= most) return null;
  return keyspace.compactionRevisionFor(most - quota.bytes * FIXED_RULES.trimStepShare, "weight");
}

/** The weight that the history may have if `used` bytes of a quota are in use. */
export function weightLimit(quotaBytes: number, used: number): number {
  return Math.max(0, quotaBytes - used) + quotaBytes * FIXED_RULES.weightShare;
}

function addedBy(state: ReplicatedState, command: Command | Operation): number {
  if (isInternal(command)) return 0;
  switch (command.type) {
    case "once":
    case "as":
      return addedBy(state, command.command);
    case "put":
      return addedByPut(state, command);
    case "auth":
      return rulesOf(state).countsUsers ? bytesAddedByAuthChange(state.users, command.change) : 0;
    case "import":
      return bytesAddedByImport(state, command);
    case "increment":
      return VERSION_BYTES + command.key.length + FIXED_RULES.counterBytes;
    case "grant":
      return FIXED_RULES.leaseBytes;
    case "txn": {
      // Count the larger branch, because the quota is checked before the compares are evaluated.
      const sums = [command.success, command.failure].map((list) =>
        list.reduce((sum, each) => sum + addedBy(state, each), 0),
      );
      return Math.max(...sums);
    }
    case "get":
    case "delete":
    case "revoke":
    case "prefixQuota":
      return 0;
    default:
      return unreachable(command);
  }
}

/**
 * Lock holders renew a key with a TTL by putting it again. Such a put adds only history, so it
 * counts as zero.
 */
function addedByPut(
  state: ReplicatedState,
  { key, value, lease = NO_LEASE }: Pick<Put, "key" | "value" | "lease">,
): number {
  const live = state.keyspace.get(key);
  const isTtlLease = lease.kind === "ttl" || lease.kind === "oldTtl";
  const staysLeased = live?.lease !== undefined && (isTtlLease || lease.kind === "keep");
  const stored = live?.stored;
  const isAsLong =
    value === "keep" ||
    (stored?.length === value.length && value.length <= FIXED_RULES.renewedValueBytesMax);
  if (staysLeased && isAsLong) return 0;
  const written = value === "keep" ? 0 : VERSION_BYTES + key.length + value.length;
  const added = written + (isTtlLease ? FIXED_RULES.leaseBytes : 0);
  const isNet = rulesOf(state).countsNetGrowth && mayGrow(state) && !state.quota.keepsHistory;
  if (!isNet || live === null || value === "keep") return added;
  const keepsLease = lease.kind === "keep" || lease.kind === "mustKeep";
  const endsTtl = !keepsLease && state.leases.findIncludingHidden(live.lease ?? 0)?.isTtlLease;
  return Math.max(0, added - versionBytes(live) - (endsTtl ? FIXED_RULES.leaseBytes : 0));
}

/** What the state would amount to under another quota. */
export function effectOf(
  state: ReplicatedState,
  quota: ReplicatedState["quota"],
): { readonly usedBytes: number; readonly trimsHistory: boolean } {
  const changed = { ...state, quota };
  return { usedBytes: usedBytes(changed), trimsHistory: trimRevision(changed) !== null };
}
