/**
 * The key of one `Lock` or `Campaign` call.
 *
 * A call that fails deletes its key, which would otherwise take the lock unnoticed. On a node that
 * is cut off or behind, that delete can come after a retry with the same lease has got the lock
 * elsewhere. So each call puts the key, and the delete requires the mod revision of its own put.
 */
import type { Operation, ValueChoice } from "../../core/kv/commands/operation.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { assert, must } from "../../lib/assert.ts";
import { type Call, callWithTimeout } from "../../net/request/call.ts";
import { asServiceError, ServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import { deleteLockKey, keyCompare } from "../../service/locks/layout.ts";
import type { Backend } from "./backend.ts";
import { etcdError } from "./errors.ts";
import { randomLeaseId } from "./lease.ts";
import { toStoreLeaseId } from "./messages.ts";

/** As in etcd, the TTL of the lease that the server grants if the client supplies none. */
const TTL_MS = 60_000;
const NO_VALUE = new Uint8Array(0);
/** The first delay before a delete is retried. */
const RETRY_MS = 250;

export interface QueueRequest {
  /** The name of the lock or election. */
  readonly name: Uint8Array;
  readonly lease: bigint;
  /** If omitted, an existing key keeps its value. */
  readonly value?: Uint8Array;
}

export interface QueueEntry {
  readonly name: Uint8Array;
  readonly key: Key;
  readonly lease: LeaseId;
  readonly createRevision: number;
  /** The revision of this call's put. */
  readonly modRevision: number;
  /** Whether it is certain that no earlier call has got the lock with this key. */
  readonly isUnused: boolean;
  /** Kept for the delete. By then the node may be stopping, or the token may have expired. */
  readonly service: KvService;
  readonly actor: Pick<Call, "author" | "client">;
}

export function queuePrefix(name: Uint8Array): Key {
  return `${keyFromBytes(name)}/` as Key;
}

/** Adds a key to the queue. If the lease already has one, that keeps its place. */
export async function joinQueue(
  { service }: Backend,
  { name, lease: given, value }: QueueRequest,
  call: Call,
): Promise<QueueEntry> {
  // The put would time out here, and still be applied.
  if (service.lag.isBehindLeader) throw etcdError("noLeader");
  const lease = given === 0n ? await grant(service, call) : toStoreLeaseId(given);
  const prefix = queuePrefix(name);
  const key = `${prefix}${lease.toString(16)}` as Key;
  const put = { key, value: value ?? NO_VALUE, lease: { kind: "lease", id: lease } } as const;
  const { txn, revision: modRevision } = await service.write(
    {
      type: "txn",
      compares: [keyCompare(key, "createRevision", 0)],
      success: [{ type: "put", ...put, returnPrevious: false }],
      failure: [putAgain(key, value ?? "keep")],
    },
    call,
  );
  const result = txn?.results[0];
  assert(result?.type === "put", "the transaction has no result");
  const { createRevision } = result.current;
  const isNew = createRevision === modRevision;
  const isUnused = isNew || (service.locks.queues.at(prefix)?.oldest?.key ?? key) !== key;
  const actor = { author: call.author, client: call.client };
  return { name, key, lease, createRevision, modRevision, isUnused, service, actor };
}

export function putAgain(key: Key, value: ValueChoice): Operation {
  return { type: "put", key, value, lease: { kind: "keep" }, returnPrevious: false };
}

/** Puts the key again, so that no other call can delete it. Rejects if it is already deleted. */
export async function reclaim(entry: QueueEntry, call: Call): Promise<void> {
  const { service, key, createRevision } = entry;
  const compares = [keyCompare(key, "createRevision", createRevision)];
  const success = [putAgain(key, "keep")];
  const { txn } = await service.write({ type: "txn", compares, success, failure: [] }, call);
  if (txn?.succeeded !== true) throw etcdError("leaseNotFound");
}

/** Deletes the key of a failed call: at once if possible, and otherwise in the background. */
export async function leaveQueue(backend: Backend, entry: QueueEntry): Promise<void> {
  if (!entry.isUnused) return;
  const { leaderLoss, lag, scheduler } = entry.service;
  const canWrite = !leaderLoss.isCutOff && !lag.isBehind;
  if (canWrite && (await tryDelete(entry))) return;
  keepDeleting(backend, entry).catch(scheduler.guard.reporter("the deletion of a lock's key"));
}

async function keepDeleting({ gate }: Backend, entry: QueueEntry): Promise<void> {
  const { service, key } = entry;
  let delayMs = RETRY_MS;
  while (gate.service === service && service.locks.queues.has(key)) {
    const { allFenceLocks, leadership } = service;
    // A member of an older release does not put the key for a retry, so the key must stay.
    if (allFenceLocks === false) return;
    if (allFenceLocks === true && leadership.leader !== null) {
      if (await tryDelete(entry)) return;
      // A node that is behind does not see the result, although each attempt is committed.
      delayMs = Math.min(2 * delayMs, service.timeouts.silenceMs);
    }
    await new Promise<void>((resolve) => service.scheduler.clock.after(delayMs, resolve));
  }
}

/** Resolves to false if another attempt is needed. */
async function tryDelete({ service, key, modRevision, actor }: QueueEntry): Promise<boolean> {
  const compares = [keyCompare(key, "modRevision", modRevision)];
  const call = {
    ...callWithTimeout(service.timeouts.requestMs, service.scheduler.clock),
    ...actor,
  };
  const result = await service
    .write({ type: "txn", compares, success: [deleteLockKey(key)], failure: [] }, call)
    .catch(asServiceError);
  return !(result instanceof ServiceError && (result.retryable || result.outcome === "unknown"));
}

async function grant(service: KvService, call: Call): Promise<LeaseId> {
  const done = await service.write({ type: "grant", id: randomLeaseId(), ttlMs: TTL_MS }, call);
  return must(done.leases?.[0], "the grant returned no lease").id;
}
