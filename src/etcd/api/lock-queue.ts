/**
 * The queue of keys behind etcd's locks and elections. Each key contains a lease id, and the oldest
 * key holds the lock. Keys that etcd clients create directly join the same queue.
 */
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import { oldestKeyQuery } from "../../service/locks/queues.ts";
import type { Entry } from "../files/protobuf.ts";
import type { Watch } from "../../core/watch/hub.ts";
import type { Selection } from "../../core/watch/selection.ts";
import { notifyingSink } from "../../core/watch/notifying-sink.ts";
import type { Call } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import type { Backend } from "./backend.ts";
import type { CallContext } from "./exchange.ts";
import { readCallOf } from "./kv.ts";
import { claim, leaveQueue, type QueueEntry, queuePrefix } from "./queue-entry.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { etcdError } from "./errors.ts";
import { waitForFirstSlice } from "../../net/request/slices.ts";

const REMOVAL_EVENTS = new Set(["delete", "expire"] as const);
/** The errors of a read that has waited in vain for a quorum. */
const OUTAGE_ERRORS: ReadonlySet<string> = new Set(["NO_LEADER", "READ_TIMEOUT"]);

/** Resolves when the key is first in the queue. If the wait fails, the key is removed. */
export async function waitUntilFirstInQueue(
  backend: Backend,
  place: QueueEntry,
  context: CallContext,
): Promise<void> {
  try {
    await untilOldest(backend, place, context);
  } catch (error) {
    await leaveQueue(place);
    throw error;
  }
}

/**
 * Resolves when the queue has no older key. Rejects if the key is deleted or the client
 * disconnects.
 */
async function untilOldest(
  backend: Backend,
  place: QueueEntry,
  context: CallContext,
): Promise<void> {
  const { name, key, createRevision, modRevision } = place;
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
      const oldest = await firstKeyAfterOutage(backend, name, context);
      if (problem !== null) throw problem as RpcError;
      if (!service.locks.queues.has(key)) throw etcdError("leaseNotFound");
      if (oldest === null || oldest.createRevision >= createRevision) {
        if (oldest?.modRevision === modRevision) return;
        // Another call with this lease has put the key, and may have failed since.
        if ((await claim(place, "keep", context.call)) !== null) return;
        throw etcdError("leaseNotFound");
      }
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

/** Like `firstKeyInQueue`, but waits for the end of an outage. */
export async function firstKeyAfterOutage(
  backend: Backend,
  name: Uint8Array,
  context: CallContext,
): Promise<Entry | null> {
  for (;;) {
    try {
      return await firstKeyInQueue(backend, name, context.call);
    } catch (error) {
      if (!OUTAGE_ERRORS.has(asServiceError(error).code) || context.scope.isClosed) throw error;
      if (backend.service.lag.isBehindLeader) throw etcdError("noLeader");
    }
  }
}

interface ChangeSubscription {
  readonly selection: Selection;
  readonly onChange: () => void;
  /** Called when the watch fails, such as on shutdown or when the client loses permission. */
  readonly onEnd: (error: RpcError) => void;
}

/**
 * Calls `onChange` for each change in the selection, until the call ends. As in etcd, the lack of a
 * leader does not end it. A call that requires a leader is ended by its own checks.
 */
export function watchChanges(
  backend: Backend,
  context: CallContext,
  { selection, onChange, onEnd }: ChangeSubscription,
): Watch {
  const sink = notifyingSink({
    onChange,
    onFailure: ({ code }) => {
      onEnd(etcdError(code === "PERMISSION_DENIED" ? "permissionDenied" : "stopped"));
    },
    onAbort: () => onEnd(etcdError("stopped")),
  });
  const progressMs = Number.POSITIVE_INFINITY;
  const { service } = backend;
  const since = service.revision;
  context.onClose(service.lag.whenBehindLeader(() => onEnd(etcdError("noLeader"))));
  return service.watch({ selection, since, progressMs, sink, needsLeader: false }, context.call);
}
