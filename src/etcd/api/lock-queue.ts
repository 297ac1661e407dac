/**
 * The queue of keys behind etcd's locks and elections. Each key contains a lease id, and the oldest
 * key holds the lock. Keys that etcd clients create directly join the same queue.
 */
import type { Key } from "../../core/kv/mvcc/key.ts";
import { keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import { oldestKeyQuery } from "../../service/locks/queues.ts";
import type { Entry } from "../files/protobuf.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import type { Watch } from "../../core/watch/hub.ts";
import type { Selection } from "../../core/watch/selection.ts";
import { notifyingSink } from "../../core/watch/notifying-sink.ts";
import { must } from "../../lib/assert.ts";
import { type Call, callWithTimeout } from "../../net/request/call.ts";
import { deleteLockKey } from "../../service/locks/layout.ts";
import type { Backend } from "./backend.ts";
import type { CallContext } from "./exchange.ts";
import { readCallOf } from "./kv.ts";
import { randomLeaseId } from "./lease.ts";
import { toStoreLeaseId } from "./messages.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { etcdError } from "./errors.ts";
import { waitForFirstSlice } from "../../net/request/slices.ts";

/** As in etcd, the TTL of the lease that the server grants if the client supplies none. */
const TTL_MS = 60_000;
const REMOVAL_EVENTS = new Set(["delete", "expire"] as const);

export interface QueueEntry {
  /** The name of the lock or election. */
  readonly name: Uint8Array;
  readonly key: Key;
  readonly createRevision: number;
  readonly lease: LeaseId;
  /** The key's value, which may come from an earlier call. */
  readonly value: Uint8Array;
  /** Deletes the key if this call created it. */
  leave(): Promise<unknown>;
}

/** Adds a key to the queue, or finds the lease's existing key. */
export async function joinQueue(
  backend: Backend,
  { name, lease, value }: { name: Uint8Array; lease: bigint; value: Uint8Array },
  call: Call,
): Promise<QueueEntry> {
  const { service } = backend;
  const id = lease === 0n ? await grant(backend, call) : toStoreLeaseId(lease);
  const prefix = queuePrefix(name);
  const key = `${prefix}${id.toString(16)}` as Key;
  const isNew = { key, target: "createRevision", relation: "=", number: 0 } as const;
  const put = { key, value, lease: { kind: "lease", id }, returnPrevious: false } as const;
  const get = { key, limit: 1, keysOnly: false, countOnly: false } as const;
  const done = await service.write(
    {
      type: "txn",
      compares: [isNew],
      success: [{ type: "put", ...put }],
      failure: [{ type: "get", ...get }],
    },
    call,
  );
  const [result] = must(done.txn, "the transaction has no result").results;
  const place = { name, key, lease: id };
  if (result?.type === "put") {
    const { author, client } = call;
    // By then the node may be stopping, or the client's token may have expired.
    const leave = () =>
      service.write(
        { ...deleteLockKey(key), conditions: [] },
        { ...callWithTimeout(service.timeouts.requestMs), author, client },
      );
    return { ...place, createRevision: done.revision, value, leave };
  }
  const found = must(result?.type === "get" ? result.items[0] : undefined, "the key is missing");
  const { createRevision, value: earlier } = found;
  return { ...place, createRevision, value: earlier, leave: async () => {} };
}

/** Resolves when the key is first in the queue. If the wait fails, the key is removed. */
export async function waitUntilFirstInQueue(
  backend: Backend,
  place: QueueEntry,
  context: CallContext,
): Promise<void> {
  try {
    await untilOldest(backend, place, context);
  } catch (error) {
    // Do not delete the key: the client retries on another node, and a late delete would release
    // its lock.
    const { service } = backend.gate;
    if (!service?.leaderLoss.isCutOff && !service?.lag.isBehind) await place.leave();
    throw error;
  }
}

/**
 * Resolves when the queue has no older key. Rejects if the key is deleted or the client
 * disconnects.
 */
async function untilOldest(
  backend: Backend,
  { name, key, createRevision }: QueueEntry,
  context: CallContext,
): Promise<void> {
  const { service } = backend;
  let turn = Promise.withResolvers<void>();
  let problem: RpcError | null = null;
  const onEnd = (error: RpcError) => {
    problem = error;
    turn.resolve();
  };
  const cancel = context.scope.onClose(() =>
    onEnd(new RpcError(Code.canceled, "context canceled")),
  );
  const stopWaiting = service.locks.queues.whenFirstInQueue(queuePrefix(name), key, () =>
    turn.resolve(),
  );
  let watch: Watch | null = null;
  try {
    for (;;) {
      const oldest = await firstKeyInQueue(backend, name, context.call);
      if (problem !== null) throw problem as RpcError;
      if (!service.locks.queues.has(key)) throw etcdError("leaseNotFound");
      if (oldest === null || oldest.createRevision >= createRevision) return;
      // The watch ends the wait if the client loses permission or this node falls behind.
      const selection = { key, kinds: REMOVAL_EVENTS, withPrevious: false };
      watch ??= watchChanges(backend, context, {
        selection,
        onChange: () => turn.resolve(),
        onEnd,
      });
      await context.waitUntimed(turn.promise);
      turn = Promise.withResolvers();
      if (problem !== null) throw problem as RpcError;
    }
  } finally {
    cancel();
    stopWaiting();
    watch?.close();
  }
}

/** Returns the key of the lock holder or election leader, or null if the queue is empty. */
export async function firstKeyInQueue(
  backend: Backend,
  name: Uint8Array,
  call: Call,
): Promise<Entry | null> {
  const { reads, locks, permissions, scheduler } = backend.service;
  const prefix = queuePrefix(name);
  const wanted = readCallOf(call, false);
  await reads.waitAndAuthorize(wanted);
  await waitForFirstSlice(scheduler, call);
  permissions.authorize(call, { ...prefixRange(prefix), right: "read" });
  const queue = locks.queues.at(prefix);
  if (queue !== null) return queue.oldest;
  const { found } = await reads.query(oldestKeyQuery(prefix), Number.POSITIVE_INFINITY, wanted);
  return found.versions[0] ?? null;
}

export function queuePrefix(name: Uint8Array): Key {
  return `${keyFromBytes(name)}/` as Key;
}

async function grant(backend: Backend, call: Call): Promise<LeaseId> {
  const done = await backend.service.write(
    { type: "grant", id: randomLeaseId(), ttlMs: TTL_MS },
    call,
  );
  return must(done.leases?.[0], "the grant returned no lease").id;
}

interface ChangeSubscription {
  readonly selection: Selection;
  readonly onChange: () => void;
  /** Called when the watch fails, such as on shutdown or when the client loses permission. */
  readonly onEnd: (error: RpcError) => void;
}

/** Calls `onChange` for each change in the selection, until the call ends. */
export function watchChanges(
  backend: Backend,
  context: CallContext,
  { selection, onChange, onEnd }: ChangeSubscription,
): Watch {
  const sink = notifyingSink({
    onChange,
    onFailure: ({ code }) => {
      if (code === "NO_LEADER") onEnd(etcdError("noLeader"));
      else onEnd(etcdError(code === "PERMISSION_DENIED" ? "permissionDenied" : "stopped"));
    },
    onAbort: () => onEnd(etcdError("stopped")),
  });
  const progressMs = Number.POSITIVE_INFINITY;
  const { service } = backend;
  const since = service.revision;
  return service.watch({ selection, since, progressMs, sink }, context.call);
}
