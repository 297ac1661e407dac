/**
 * Applies each type of command to the state. Deterministic, and never throws for a valid command.
 */
import { unreachable } from "../../../lib/assert.ts";
import { crc32c } from "../../../lib/crc32c.ts";
import { applyAlarmChange, hasAlarm } from "../alarms.ts";
import { changeUsers } from "../auth/change.ts";
import { authorizeCommand } from "../auth/authorize.ts";
import { endLease, checkPut, putKey, removeKey } from "./changes.ts";
import { type Command, encodeValidatedCommand, type PlainCommand } from "./command.ts";
import { failedConditionCode } from "./compare.ts";
import { FORMAT_4 } from "../format.ts";
import { type ExceededQuota, exceededQuota } from "../prefix-growth.ts";
import { scopedIdempotencyKey } from "../idempotency.ts";
import { applyImport, netWritesOfImport } from "./import.ts";
import { withLegacyTtlEncoding } from "./legacy-ttl.ts";
import { NO_LEASE, type Txn } from "./operation.ts";
import { hasRoom, responseCacheLimit, sessionLimit } from "../quota.ts";
import { rulesOf, type ReplicatedState } from "../state.ts";
import type { SuccessResult, KvRefusal, KvResult } from "./result.ts";
import { FIXED_RULES } from "../rules.ts";
import { isInternal } from "./traits.ts";
import { isReadOnly, runTxn } from "./txn.ts";
import { keyValueOf, type LeaseId, type LiveVersion, metadataOf } from "../mvcc/version.ts";

/** The command of this type. */
type Of<Type extends PlainCommand["type"]> = Extract<PlainCommand, { readonly type: Type }>;

/** Applies a command at the given cluster time. */
export function applyCommand(state: ReplicatedState, command: Command, time: number): KvResult {
  const isAuthored = command.type === "as";
  const whole = isAuthored ? command.command : command;
  const author = isAuthored ? command.author : null;
  const refused = authorizeCommand(state, whole, author);
  if (refused !== null) return refusal(state, refused, null);
  if (whole.type === "once") {
    const label = scopedIdempotencyKey(whole.key, author?.user ?? null);
    return once(state, whole.command, { label, time });
  }
  const obstacle = temporaryRefusal(state, whole);
  return obstacle === null ? plain(state, whole, time) : refusal(state, obstacle, null);
}

/** Checks for a temporary refusal. These are not cached, so that a retry can succeed. */
function temporaryRefusal(state: ReplicatedState, command: PlainCommand): KvRefusal | null {
  if (hasAlarm(state.alarms, "import") && conflictsWithImport(command)) return "IMPORT_IN_PROGRESS";
  return hasRoom(state, command) ? null : "NO_SPACE";
}

/** Whether the command could consume a revision or lease id that a running import needs. */
function conflictsWithImport(command: PlainCommand): boolean {
  if (isInternal(command)) return false;
  switch (command.type) {
    case "put":
    case "delete":
    case "grant":
    case "revoke":
      return true;
    case "txn":
      return !isReadOnly(command);
    case "import":
    case "auth":
    case "prefixQuota":
      return false;
    default:
      return unreachable(command);
  }
}

/** The prefix quota that refuses the command, if any. */
function exceededPrefixQuota(state: ReplicatedState, command: PlainCommand): ExceededQuota | null {
  const { keyspace, prefixQuotas } = state;
  if (prefixQuotas.size === 0 || isInternal(command)) return null;
  switch (command.type) {
    case "put": {
      const { key, value, conditions, lease = NO_LEASE } = command;
      if (value === "keep") return null;
      const writes = { puts: [{ key, valueBytes: value.length }], deletes: [] };
      const exceeded = exceededQuota(keyspace, prefixQuotas, writes);
      // The put's own errors take precedence.
      if (exceeded === null || checkPut(state, { key, value, lease }) !== null) return null;
      return failedConditionCode(conditions, keyspace.get(key)) === null ? exceeded : null;
    }
    case "import":
      return exceededQuota(keyspace, prefixQuotas, netWritesOfImport(command));
    case "txn":
      // `runTxn` checks the quotas once it knows which branches run.
      return null;
    case "delete":
    case "grant":
    case "revoke":
    case "auth":
    case "prefixQuota":
      return null;
    default:
      return unreachable(command);
  }
}

/**
 * Applies the first command with an idempotency key, and replays its response to retries. The
 * command is refused if the response cache is full.
 */
function once(
  state: ReplicatedState,
  command: PlainCommand,
  { label, time }: { readonly label: string; readonly time: number },
): KvResult {
  const { responses } = state;
  const fingerprint = crc32c(encodeValidatedCommand(command));
  const rules = rulesOf(state);
  let known = responses.find(label, fingerprint, time);
  if (known === "conflict" && rules.matchesOldTtl) {
    known = responses.find(
      label,
      crc32c(encodeValidatedCommand(withLegacyTtlEncoding(command))),
      time,
    );
  }
  if (known === "conflict") return refusal(state, "IDEMPOTENCY_CONFLICT", null);
  if (known !== null) return known;
  const obstacle = temporaryRefusal(state, command);
  if (obstacle !== null) return refusal(state, obstacle, null);
  const hasPlace = responses.makeRoom(time, rules, responseCacheLimit(state));
  if (!hasPlace) return refusal(state, "TOO_MANY_REPLIES", null);
  const result = plain(state, command, time);
  // Do not cache a refusal by a prefix quota, because a retry may succeed.
  if (!result.ok && result.exceeded !== undefined) return result;
  responses.add(label, { fingerprint, time }, result);
  return result;
}

function plain(state: ReplicatedState, command: PlainCommand, time: number): KvResult {
  const exceeded = exceededPrefixQuota(state, command);
  if (exceeded !== null) return overQuota(state, exceeded);
  switch (command.type) {
    case "put":
      return put(state, command, time);
    case "delete":
      return del(state, command);
    case "compact":
      return compact(state, command);
    case "txn":
      return txn(state, command, time);
    case "grant":
      return grant(state, command, time);
    case "renew":
      return renew(state, command, time);
    case "revoke":
      return revoke(state, command);
    case "expire":
      return expire(state, command, time);
    case "clock":
      return done(state, {});
    case "time":
      return setClock(state, command, time);
    case "bump":
      return bump(state, command);
    case "quota": {
      const { type: _type, ...quota } = command;
      state.quota = quota;
      return done(state, {});
    }
    case "format":
      state.format = Math.max(state.format, command.format);
      state.clusterIds ??= command.clusterIds ?? null;
      return done(state, {});
    case "alarm":
      state.alarms = applyAlarmChange(state.alarms, command, time);
      return done(state, {});
    case "auth": {
      const options = { time, sessionsMax: sessionLimit(state) };
      const refused = changeUsers(state.users, command.change, options);
      return refused === null ? done(state, {}) : refusal(state, refused, null);
    }
    case "import":
      return importChanges(state, command, time);
    case "prefixQuota":
      return changePrefixQuotas(state, command);
    default:
      return unreachable(command);
  }
}

function put(state: ReplicatedState, command: Of<"put">, time: number): KvResult {
  const { key, value, conditions, returnPrevious, lease = NO_LEASE } = command;
  const live = state.keyspace.get(key);
  const write = { key, value, lease };
  const code = failedConditionCode(conditions, live) ?? checkPut(state, write);
  if (code !== null) return refusal(state, code, live);
  const previous = returnPrevious && live !== null ? keyValueOf(live) : null;
  const revision = state.keyspace.revision + 1;
  const current = metadataOf(putKey(state, write, { revision, time }));
  return { ok: true, revision, current, previous, deleted: 0 };
}

function del(state: ReplicatedState, { key, conditions, returnPrevious }: Of<"delete">): KvResult {
  const live = state.keyspace.get(key);
  const code = failedConditionCode(conditions, live);
  if (code !== null) return refusal(state, code, live);
  if (live === null) return done(state, {});
  removeKey(state, live, { revision: state.keyspace.revision + 1 });
  return done(state, { previous: returnPrevious ? keyValueOf(live) : null, deleted: 1 });
}

function compact(state: ReplicatedState, { revision }: Of<"compact">): KvResult {
  const { keyspace } = state;
  if (revision <= keyspace.compactRevision) return refusal(state, "REVISION_COMPACTED", null);
  if (revision > keyspace.revision) return refusal(state, "REVISION_IN_FUTURE", null);
  keyspace.compact(revision);
  return done(state, {});
}

function setClock(state: ReplicatedState, { unixMs }: Of<"time">, clusterTime: number): KvResult {
  const { revision } = state.keyspace;
  // Snapshots of older formats cannot store revision times.
  if (state.format >= FORMAT_4) state.times.setClock(unixMs, { clusterTime, revision });
  return done(state, {});
}

/**
 * Raises the revision after a restore. It also raises the next lease id, because clients may still
 * hold ids from before the restore.
 */
function bump(state: ReplicatedState, { revision }: Of<"bump">): KvResult {
  const { keyspace, leases } = state;
  keyspace.bump(Math.max(revision, keyspace.revision + FIXED_RULES.bumpMin));
  leases.nextId = Math.max(leases.nextId, keyspace.revision);
  // The alarms refer to members of the old cluster.
  state.alarms = [];
  return done(state, {});
}

function txn(state: ReplicatedState, command: Txn, time: number): KvResult {
  const revision = state.keyspace.revision + 1;
  const quotas = state.prefixQuotas;
  const result = runTxn(state, command, { revision, time, rules: rulesOf(state), quotas });
  if (typeof result === "string") return refusal(state, result, null);
  if ("limit" in result) return overQuota(state, result);
  const { revision: now } = state.keyspace;
  return { ok: true, revision: now, current: null, previous: null, deleted: 0, txn: result };
}

function importChanges(state: ReplicatedState, command: Of<"import">, time: number): KvResult {
  const refused = applyImport(state, command, time);
  return refused === null ? done(state, {}) : refusal(state, refused, null);
}

function changePrefixQuotas(state: ReplicatedState, { change }: Of<"prefixQuota">): KvResult {
  const before = state.prefixQuotas;
  const after = before.changed(change);
  if (after === null) return refusal(state, "TOO_MANY_QUOTAS", null);
  state.prefixQuotas = after;
  return done(state, { deleted: Math.max(0, before.size - after.size) });
}

function grant(state: ReplicatedState, { id, ttlMs }: Of<"grant">, time: number): KvResult {
  if (state.leases.has(id)) return refusal(state, "LEASE_EXISTS", null);
  return done(state, { leases: [state.leases.grant({ id, ttlMs, isTtlLease: false }, time)] });
}

function renew(
  state: ReplicatedState,
  { ids }: { readonly ids: readonly LeaseId[] },
  time: number,
): KvResult {
  const { leases } = state;
  const renewed = ids.map((id) => {
    const lease = leases.get(id);
    return lease === null ? null : leases.renew(lease, time);
  });
  return done(state, { leases: renewed });
}

function revoke(state: ReplicatedState, { id }: Of<"revoke">): KvResult {
  const lease = state.leases.get(id);
  if (lease === null) return refusal(state, "LEASE_NOT_FOUND", null);
  const revision = state.keyspace.revision + 1;
  const deleted = endLease(state, id, { revision, expired: false });
  return done(state, { deleted, leases: [lease] });
}

/** Revokes expired leases, but skips any that were renewed after this command was proposed. */
function expire(
  state: ReplicatedState,
  { ids }: { readonly ids: readonly LeaseId[] },
  time: number,
): KvResult {
  const { leases, keyspace } = state;
  const revision = keyspace.revision + 1;
  let deleted = 0;
  for (const id of ids) {
    if (!leases.has(id) || leases.of(id).deadline > time) continue;
    deleted += endLease(state, id, { revision, expired: true });
  }
  return done(state, { deleted });
}

function done(
  { keyspace }: ReplicatedState,
  more: Partial<Omit<SuccessResult, "ok" | "revision">>,
): KvResult {
  const { revision } = keyspace;
  return { ok: true, revision, current: null, previous: null, deleted: 0, ...more };
}

function overQuota({ keyspace }: ReplicatedState, exceeded: ExceededQuota): KvResult {
  return { ok: false, code: "NO_SPACE", revision: keyspace.revision, current: null, exceeded };
}

function refusal(
  { keyspace }: ReplicatedState,
  code: KvRefusal,
  live: LiveVersion | null,
): KvResult {
  const current = live === null ? null : metadataOf(live);
  return { ok: false, code, revision: keyspace.revision, current };
}
