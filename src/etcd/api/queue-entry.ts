/**
 * The key of one `Lock` or `Campaign` call.
 *
 * A call that fails deletes its key, which would otherwise take the lock unnoticed. On a node that
 * is cut off or behind, that delete can come after a retry with the same lease has got the lock
 * elsewhere. So each call puts the key, and the delete requires the mod revision of its own put.
 * A client-side lock reuses the key without a put, so the delete is never repeated or postponed.
 * As in etcd, a late delete can still release such a lock, and a key whose delete fails stays in
 * the queue until its lease ends.
 */
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import type { Compare } from "../../core/kv/commands/compare.ts";
import type { Operation, ValueChoice } from "../../core/kv/commands/operation.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { must } from "../../lib/assert.ts";
import { type Call, callWithTimeout } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import { cancelled } from "../../net/request/scope.ts";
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
  /** Kept for the delete. By then the node may be stopping. */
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
  if (service.lag.hasReached("behindLeader")) throw etcdError("noLeader");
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
  while (call.scope?.isClosed !== true) {
    const { txn, revision } = await service.write(create, call);
    const [result] = must(txn, "the transaction has no result").results;
    if (result?.type !== "get")
      return { ...entry, createRevision: revision, modRevision: revision, isUnused: true };
    // This put is separate, so that a retry which times out on a slow node prevents no delete.
    const { createRevision, modRevision: found } = must(result.items[0], "the key is missing");
    const again = putAgain(key, value ?? "keep");
    // The first attempt fails if a retry has overtaken this call, which may since be cancelled.
    const modRevision =
      (await runIf(service, [keyCompare(key, "modRevision", found), again], call)) ??
      (await runIf(service, [keyCompare(key, "createRevision", createRevision), again], call));
    if (modRevision === null) continue;
    return { ...entry, createRevision, modRevision, isUnused: isWaiting(service, name, key) };
  }
  throw cancelled();
}

/** Whether this node knows that the key exists, and that another key is ahead of it. */
export function isWaiting({ locks: { queues } }: KvService, name: Uint8Array, key: Key): boolean {
  return queues.has(key) && (queues.at(queuePrefix(name))?.oldest?.key ?? key) !== key;
}

export function putAgain(key: Key, value: ValueChoice): Operation {
  return { type: "put", key, value, lease: { kind: "keep" }, returnPrevious: false };
}

/** Runs the operation if the comparison succeeds. Returns its revision, or else null. */
export async function runIf(
  service: KvService,
  [compare, operation]: readonly [Compare, Operation],
  call: Call,
): Promise<number | null> {
  // The key of a cancelled call may belong to its retry by now.
  if (call.scope?.isClosed === true) throw cancelled();
  const txn = { type: "txn", compares: [compare], success: [operation], failure: [] } as const;
  const done = await service.write(txn, call);
  return done.txn?.succeeded === true ? done.revision : null;
}

/** Deletes the key of a failed call. After one request timeout, it stays until its lease ends. */
export async function leaveQueue(entry: QueueEntry): Promise<void> {
  const { service, key, modRevision, actor, isUnused } = entry;
  if (!isUnused) return;
  const call = callWithTimeout(service.timeouts.requestMs, service.scheduler.clock);
  const isOwn = keyCompare(key, "modRevision", modRevision);
  await runIf(service, [isOwn, deleteLockKey(key)], { ...call, ...actor }).catch(asServiceError);
}

async function grant(service: KvService, call: Call): Promise<LeaseId> {
  const done = await service.write({ type: "grant", id: randomLeaseId(), ttlMs: TTL_MS }, call);
  return must(done.leases?.[0], "the grant returned no lease").id;
}
