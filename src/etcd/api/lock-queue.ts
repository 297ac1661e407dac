/**
 * The queue of keys behind etcd's locks and elections. Each key contains a lease id, and the oldest
 * key holds the lock. Keys that etcd clients create directly join the same queue.
 *
 * Unlike in etcd, a repeated call with the same lease writes the client's key again. The key keeps
 * its create revision, and thus its place in the queue.
 *
 * A waiting call fails as soon as its key is deleted, which also differs from etcd.
 */
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import { keyCompare } from "../../service/locks/layout.ts";
import { oldestKeyQuery } from "../../service/locks/queues.ts";
import { needsSignIn } from "../../service/refusals.ts";
import type { Entry } from "../files/protobuf.ts";
import type { EventKind } from "../../core/watch/selection.ts";
import { notifyingSink } from "../../core/watch/notifying-sink.ts";
import type { Call } from "../../net/request/call.ts";
import { asServiceError } from "../../net/request/errors.ts";
import type { Backend } from "./backend.ts";
import type { CallContext } from "./exchange.ts";
import { readCallOf } from "./kv.ts";
import {
  isWaiting,
  leaveQueue,
  putAgain,
  type QueueEntry,
  queuePrefix,
  runIf,
} from "./queue-entry.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { etcdError } from "./errors.ts";
import { waitForFirstSlice } from "../../net/request/slices.ts";

/** The errors of a read that has waited in vain for a quorum. */
const OUTAGE_ERRORS: ReadonlySet<string> = new Set(["NO_LEADER", "READ_TIMEOUT"]);

/**
 * Resolves when the queue has no older key. Rejects if the key is deleted or the client
 * disconnects. If the wait fails, the key is removed.
 */
export async function waitUntilFirstInQueue(
  backend: Backend,
  place: QueueEntry,
  context: CallContext,
): Promise<void> {
  const { service, name, key, createRevision, modRevision } = place;
  let turn = Promise.withResolvers<void>();
  let problem: RpcError | null = null;
  const onEnd = (error: RpcError) => {
    problem = error;
    turn.resolve();
  };
  context.onClose(() => onEnd(new RpcError(Code.canceled, "context canceled")));
  const stopWaiting = service.locks.queues.whenFirstInQueue(queuePrefix(name), key, () => {
    if (!isWaiting(service, name, key)) turn.resolve();
  });
  let isWatching = false;
  try {
    for (;;) {
      const oldest = await firstKeyAfterOutage(backend, name, context);
      if (problem !== null) throw problem as RpcError;
      if (!service.locks.queues.has(key)) throw etcdError("leaseNotFound");
      if (oldest === null || oldest.createRevision >= createRevision) {
        if (oldest?.modRevision === modRevision) return;
        // Another call with this lease has put the key, and may have failed since.
        const exists = keyCompare(key, "createRevision", createRevision);
        if ((await runIf(service, [exists, putAgain(key, "keep")], context.call)) !== null) return;
        throw etcdError("leaseNotFound");
      }
      // The watch ends the wait if the client loses permission or this node falls behind.
      if (!isWatching) watchQueue(backend, context, { name, kinds: [], onChange: () => {}, onEnd });
      isWatching = true;
      await context.waitUntimed(turn.promise);
      turn = Promise.withResolvers();
      if (problem !== null) throw problem as RpcError;
    }
  } catch (error) {
    await leaveQueue(place);
    throw error;
  } finally {
    stopWaiting();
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
      if (backend.service.lag.hasReached("behindLeader")) throw etcdError("noLeader");
    }
  }
}

interface QueueSubscription {
  readonly name: Uint8Array;
  readonly kinds: readonly EventKind[];
  readonly onChange: () => void;
  /** Called when the watch fails, such as on shutdown or when the client loses permission. */
  readonly onEnd: (error: RpcError) => void;
}

/**
 * Calls `onChange` for each change of these kinds, until the call ends. As in etcd, the lack of a
 * leader does not end it. A call that requires a leader is ended by its own checks.
 */
export function watchQueue(
  { service }: Backend,
  context: CallContext,
  { name, kinds, onChange, onEnd }: QueueSubscription,
): void {
  const selection = {
    ...prefixRange(queuePrefix(name)),
    kinds: new Set(kinds),
    withPrevious: false,
  };
  const open = (): void => {
    const [since, progressMs] = [service.revision, Number.POSITIVE_INFINITY];
    service.watch({ selection, since, progressMs, sink, needsLeader: false }, context.call);
  };
  const sink = notifyingSink({
    onChange,
    onFailure: ({ code }) => {
      if (!needsSignIn(code))
        return onEnd(etcdError(code === "PERMISSION_DENIED" ? "permissionDenied" : "stopped"));
      // The call may have credentials that it has not needed so far. If not, this fails it.
      context.scope.run(open);
      onChange();
    },
    onAbort: () => onEnd(etcdError("stopped")),
  });
  context.onClose(service.lag.whenReached("behindLeader", () => onEnd(etcdError("noLeader"))));
  open();
}
