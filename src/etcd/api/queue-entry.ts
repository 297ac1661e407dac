/**
 * The key of one `Lock` or `Campaign` call.
 *
 * A call that fails deletes its key, which would otherwise take the lock unnoticed. On a node that
 * is cut off or behind, that delete can come after a retry with the same lease has got the lock
 * elsewhere. So each call puts the key, and the delete requires the mod revision of its own put.
 */
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import type { Operation, ValueChoice } from "../../core/kv/commands/operation.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import type { KeyValue, LeaseId } from "../../core/kv/mvcc/version.ts";
import { must } from "../../lib/assert.ts";
import { type Call, callWithTimeout } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import { deleteLockKey, keyCompare } from "../../service/locks/layout.ts";
import type { Backend } from "./backend.ts";
import { etcdError } from "./errors.ts";
import { randomLeaseId } from "./lease.ts";
import { toStoreLeaseId } from "./messages.ts";

/** As in etcd, the TTL of the lease that the server grants if the client supplies none. */
const TTL_MS = 60_000;
const NO_VALUE = new Uint8Array(0);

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
  const key = `${queuePrefix(name)}${lease.toString(16)}` as Key;
  const actor = { author: call.author, client: call.client };
  const entry = { name, key, lease, service, actor };
  const put = { key, value: value ?? NO_VALUE, lease: { kind: "lease", id: lease } } as const;
  const create: PlainCommand = {
    type: "txn",
    compares: [keyCompare(key, "createRevision", 0)],
    success: [{ type: "put", ...put, returnPrevious: false }],
    failure: [{ type: "get", key, limit: 1, keysOnly: true, countOnly: false }],
  };
  for (;;) {
    const { txn, revision } = await service.write(create, call);
    const [result] = must(txn, "the transaction has no result").results;
    if (result?.type !== "get")
      return { ...entry, createRevision: revision, modRevision: revision, isUnused: true };
    // This put is separate, so that a retry which times out on a slow node prevents no delete.
    const { createRevision } = must(result.items[0], "the key is missing");
    const modRevision = await claim({ ...entry, createRevision }, value ?? "keep", call);
    if (modRevision === null) continue;
    const isUnused = keyAheadOf(entry) !== null;
    return { ...entry, createRevision, modRevision, isUnused };
  }
}

/** The first key of the queue on this node, or null unless that is known to be another key. */
function keyAheadOf({
  service,
  name,
  key,
}: Pick<QueueEntry, "service" | "name" | "key">): KeyValue | null {
  const oldest = service.locks.queues.at(queuePrefix(name))?.oldest ?? null;
  return oldest?.key === key ? null : oldest;
}

export function putAgain(key: Key, value: ValueChoice): Operation {
  return { type: "put", key, value, lease: { kind: "keep" }, returnPrevious: false };
}

/** Protects the key from other calls' deletes. Returns the revision, or null if it is gone. */
export async function claim(
  { service, key, createRevision }: Pick<QueueEntry, "service" | "key" | "createRevision">,
  value: ValueChoice,
  call: Call,
): Promise<number | null> {
  const compares = [keyCompare(key, "createRevision", createRevision)];
  const success = [putAgain(key, value)];
  const done = await service.write({ type: "txn", compares, success, failure: [] }, call);
  return done.txn?.succeeded === true ? done.revision : null;
}

/** Deletes the key of a failed call, in one attempt. */
export async function leaveQueue(entry: QueueEntry): Promise<void> {
  const { service, key, modRevision, actor, isUnused } = entry;
  if (!isUnused) return;
  const compares = [keyCompare(key, "modRevision", modRevision)];
  const call = {
    ...callWithTimeout(service.timeouts.requestMs, service.scheduler.clock),
    ...actor,
  };
  await service
    .write({ type: "txn", compares, success: [deleteLockKey(key)], failure: [] }, call)
    .catch(asServiceError);
}

async function grant(service: KvService, call: Call): Promise<LeaseId> {
  const done = await service.write({ type: "grant", id: randomLeaseId(), ttlMs: TTL_MS }, call);
  return must(done.leases?.[0], "the grant returned no lease").id;
}
