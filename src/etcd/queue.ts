/**
 * The queue of keys behind locks and elections of etcd: each key has the id of a lease in its name,
 * and the oldest one holds. Clients of etcd that make these keys themselves are in the same queue.
 */
import type { Key } from "../kv/key.ts";
import { keyOf } from "../kv/key.ts";
import { prefixRange } from "../kv/query.ts";
import type { KeyValue, LeaseId } from "../kv/version.ts";
import type { Watch } from "../watch/hub.ts";
import type { Selection } from "../watch/selection.ts";
import type { WatchFailure } from "../watch/watcher.ts";
import { must } from "../lib/assert.ts";
import { type Call, callWithin, TIMEOUT_DEFAULT_MS } from "../request/call.ts";
import { removalOf } from "../service/lock-queues.ts";
import type { Backend } from "./backend.ts";
import type { CallContext } from "../grpc/exchange.ts";
import { readCallOf } from "./kv.ts";
import { freeId } from "./lease.ts";
import { int64Of, leaseIdOf } from "./messages.ts";
import { Code, failure, RpcError } from "../grpc/status.ts";

/** The life of a lease that the server grants, as the client has brought none. */
const TTL_MS = 60_000;
const ANY_END = new Set(["delete", "expire"] as const);

export interface Place {
  /** Of the lock or the election. */
  readonly name: Uint8Array;
  readonly key: Key;
  readonly createRevision: number;
  readonly lease: LeaseId;
  /** Of the key, which may be older than the call. */
  readonly value: Uint8Array;
  /** Deletes the key, unless it was there before. */
  leave(): Promise<unknown>;
}

/** Puts a key into the queue, or finds the one that this lease has there. */
export async function enter(
  backend: Backend,
  { name, lease, value }: { name: Uint8Array; lease: bigint; value: Uint8Array },
  call: Call,
): Promise<Place> {
  const { service } = backend;
  const id = lease === 0n ? await grant(backend, call) : leaseIdOf(lease);
  const prefix = prefixOf(name);
  const key = `${prefix}${BigInt.asUintN(64, int64Of(id)).toString(16)}` as Key;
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
  const [result] = must(done.txn, "a transaction has a result").results;
  const place = { name, key, lease: id };
  if (result?.type === "put") {
    const { author, client } = call;
    // By then the node may be about to stop, and the token of the client may have ended.
    const leave = () =>
      service.write(
        { ...removalOf(key), conditions: [] },
        { ...callWithin(TIMEOUT_DEFAULT_MS), author, client },
      );
    return { ...place, createRevision: done.revision, value, leave };
  }
  const found = must(result?.type === "get" ? result.items[0] : undefined, "the key is there");
  const { createRevision, value: earlier } = found;
  return { ...place, createRevision, value: earlier, leave: async () => {} };
}

/** Resolves when it is the turn of this key. If the wait fails, the client leaves the queue. */
export async function waitForTurn(
  backend: Backend,
  place: Place,
  context: CallContext,
): Promise<void> {
  try {
    await untilOldest(backend, place, context);
  } catch (error) {
    await place.leave();
    throw error;
  }
}

/** Resolves when no older key is in the queue. Rejects if the key is gone, or the client. */
async function untilOldest(
  backend: Backend,
  { name, key, createRevision }: Place,
  context: CallContext,
): Promise<void> {
  for (;;) {
    const { keys, revision } = await oldestFirst(backend, name, context.call);
    if (!keys.some((each) => each.key === key)) throw failure("leaseNotFound");
    const before = keys.findLast((each) => each.createRevision < createRevision);
    if (before === undefined) return;
    await whenGone(backend, { key: before.key, since: revision }, context);
  }
}

/** The keys in the queue at this revision. The first one holds. */
export async function oldestFirst(
  backend: Backend,
  name: Uint8Array,
  call: Call,
): Promise<{ readonly keys: readonly KeyValue[]; readonly revision: number }> {
  const query = {
    ...prefixRange(prefixOf(name)),
    limit: 0,
    keysOnly: false,
    countOnly: false,
    order: { by: "createRevision", isReverse: false },
  } as const;
  const { reads } = backend.service;
  const wanted = readCallOf(call, false);
  const { found, revision } = await reads.query(query, Number.POSITIVE_INFINITY, wanted);
  return { keys: found.items, revision };
}

export function prefixOf(name: Uint8Array): Key {
  return `${keyOf(name)}/` as Key;
}

async function grant(backend: Backend, call: Call): Promise<LeaseId> {
  const done = await backend.service.write({ type: "grant", id: freeId(), ttlMs: TTL_MS }, call);
  return must(done.leases?.[0], "a lease that was granted").id;
}

/** Resolves when the key is deleted. The history since its own revision may be compacted. */
function whenGone(
  backend: Backend,
  { key, since }: { readonly key: Key; readonly since: number },
  context: CallContext,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const watch = watchChanges(backend, context, {
      selection: { key, kinds: ANY_END, withPrevious: false },
      since,
      onChange: () => {
        resolve();
        watch.close();
      },
      onEnd: reject,
    });
    context.onClose(() => reject(new RpcError(Code.canceled, "context canceled")));
  });
}

interface Changes {
  readonly selection: Selection;
  readonly since: number;
  readonly onChange: () => void;
  /** This node can tell of no more changes, or the client may not know of them any more. */
  readonly onEnd: (error: RpcError) => void;
}

/** Says that something has changed, until the call is over. */
export function watchChanges(
  backend: Backend,
  context: CallContext,
  { selection, since, onChange, onEnd }: Changes,
): Watch {
  const sink = {
    hasRoom: () => true,
    events: () => {
      onChange();
      return true;
    },
    progress: () => true,
    keepAlive: () => true,
    fail: ({ code }: WatchFailure) => {
      onEnd(failure(code === "PERMISSION_DENIED" ? "permissionDenied" : "stopped"));
    },
    abort: () => onEnd(failure("stopped")),
  };
  const progressMs = Number.POSITIVE_INFINITY;
  const watch = backend.service.watch({ selection, since, progressMs, sink }, context.call);
  context.onClose(() => watch.close());
  return watch;
}
