/** Long polls: reads that wait until there is something that the client does not know. */
import type { FastifyRequest } from "fastify";
import type { Key } from "../../kv/mvcc/key.ts";
import type { KeyRange } from "../../kv/mvcc/query.ts";
import type { KeyValue, Metadata } from "../../kv/mvcc/version.ts";
import { type Call, callWithin, type ReadCall, readCallWith } from "../../request/call.ts";
import { ServiceError } from "../../request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { WithExpiry } from "../../service/reads.ts";
import { accessRefused, conditionFailed } from "../../service/refusals.ts";
import { type ChangeListener, notifyingSink } from "../../watch/notifying-sink.ts";
import { EVENT_KINDS } from "../../watch/selection.ts";
import type { WatchFailure } from "../../watch/watcher.ts";
import { type Headers, withHeaders } from "../errors.ts";
import type { readParams, waitParams } from "../params.ts";
import { invalid, preferredWaitMs, type Tag, tagsOf } from "../request.ts";
import { expiryHeaders, keyHeaders, readHeaders } from "../responses.ts";
import type { RouteContext, Values } from "../route.ts";

type ReadQuery = Values<typeof readParams>;
type WaitQuery = Values<typeof waitParams>;

/** The result of reading a key. */
export interface Found {
  readonly found: WithExpiry<KeyValue> | null;
  /** The revision of the store at the read. */
  readonly storeRevision: number;
  /** The response headers, also if the key does not exist. */
  readonly headers: Headers;
  /** The client knows this result already. */
  readonly isKnown: boolean;
}

/** Makes the context of a read from its parameters. */
export function readCall({
  call,
  query,
}: Pick<RouteContext<ReadQuery>, "call" | "query">): ReadCall {
  const { consistency = "linearizable", max_stale = null, min_revision = null } = query;
  if (max_stale !== null && consistency !== "stale") {
    throw invalid('the parameter "max_stale" is for reads with consistency=stale');
  }
  return readCallWith(call, { consistency, maxStaleMs: max_stale, minRevision: min_revision });
}

/**
 * Reads a key at a revision; null: at the present one. If the client has this ETag already, or if
 * nothing has changed after `since`, it waits for a change as long as `wait` says. Throws
 * ServiceError.
 */
export async function readOrWait(
  context: RouteContext<ReadQuery & WaitQuery>,
  key: Key,
  revision: number | null,
): Promise<Found> {
  const { service, request, query } = context;
  const { since } = query;
  const waitMs = query.wait ?? (revision === null ? preferredWaitMs(request.headers) : 0);
  if (revision !== null && (query.wait ?? since) !== undefined) {
    throw invalid("a past revision cannot change: omit revision, or omit since and wait");
  }
  const call = readCall(context);
  const wanted = { key, revision, call };
  if (since === undefined && waitMs === 0) return readKey(service, request, wanted);
  // The client may have `since` from another node, which was ahead of this one.
  const position = { since: since ?? 0, mayBeAhead: true };
  // Each read has the same time as the first one, without the wait between them.
  const timeoutMs = call.deadline - performance.now();
  const read = () =>
    readKey(service, request, { ...wanted, call: renewed({ ...call, ...position }, timeoutMs) });
  const until = performance.now() + waitMs;
  for (;;) {
    // The read sees at least this. A change between the two only means one more round.
    const { revision: before } = service;
    const found = await read();
    const isNew = since === undefined ? !found.isKnown : (found.found?.modRevision ?? 0) > since;
    if (isNew) return found;
    const leftMs = until - performance.now();
    const isDeletion = since !== undefined && found.found === null;
    if (leftMs <= 0 && !isDeletion) return { ...found, isKnown: true };
    // Only the history knows when a key was deleted.
    const from = isDeletion ? since : Math.max(before, since ?? 0);
    const wait = { selection: { key }, since: from, waitMs: leftMs, call } as const;
    if ((await changeOrQuiet(service, wait)) !== null) return { ...found, isKnown: true };
    if (isDeletion) return read();
  }
}

/** The same call with its whole time again, for the read after a wait. */
export function renewed(call: ReadCall, timeoutMs: number): ReadCall {
  const { deadline } = callWithin(timeoutMs);
  if (call.scope !== undefined) call.scope.deadline = deadline;
  return { ...call, deadline };
}

async function readKey(
  service: KvService,
  request: FastifyRequest,
  wanted: { readonly key: Key; readonly revision: number | null; readonly call: ReadCall },
): Promise<Found> {
  const { match, noneMatch } = tagsOf(request.headers);
  const reading = await service.reads.get(wanted.key, wanted.revision, wanted.call);
  const { found, storeRevision } = reading;
  const headers = { ...keyHeaders(found), ...readHeaders(reading), ...expiryHeaders(found ?? {}) };
  if (match !== undefined && !fits(match, found)) {
    const state = { current: found, revision: storeRevision };
    throw withHeaders(conditionFailed("PRECONDITION_FAILED", state), headers);
  }
  return { found, storeRevision, headers, isKnown: fits(noneMatch, found) };
}

function fits(tag: Tag, found: Metadata | null): boolean {
  return found !== null && (tag === "*" || tag === found.modRevision);
}

/** What to wait for, and how long. */
interface Wait {
  readonly selection: KeyRange;
  /** The client knows all changes up to this revision. */
  readonly since: number;
  readonly waitMs: number;
  readonly call: Call;
}

/**
 * Waits for a change after `since`, and resolves to null. If there is none in time, or if the
 * client is gone, it resolves to the revision up to which nothing has changed. Throws ServiceError
 * if the changes after `since` are compacted.
 */
export function changeOrQuiet(
  service: KvService,
  { selection, since, waitMs, call }: Wait,
): Promise<number | null> {
  return new Promise((resolve, reject) => {
    const finish = (found: number | null | ServiceError) => {
      stopTimer();
      stopListening?.();
      watch.close();
      if (found instanceof ServiceError) reject(found);
      else resolve(found);
    };
    const waiter = new OneChange(since, finish);
    const wanted = { ...selection, kinds: new Set(EVENT_KINDS), withPrevious: false };
    const watch = service.watch({ selection: wanted, since, sink: notifyingSink(waiter) }, call);
    const stopTimer = service.scheduler.clock.after(waitMs, () => {
      waiter.isOver({ isAhead: service.revision <= since });
    });
    const stopListening = call.scope?.onClose(() => finish(since));
  });
}

/** Waits for one change, or for the end of the time. */
class OneChange implements ChangeListener {
  readonly #finish: (found: number | null | ServiceError) => void;
  /** Nothing has changed up to here. */
  #quietTo: number;
  #isCaughtUp = false;
  #isOver = false;

  constructor(since: number, finish: (found: number | null | ServiceError) => void) {
    this.#quietTo = since;
    this.#finish = finish;
  }

  /** The time is over. `isAhead`: the store has no changes after `since`, so none were missed. */
  isOver({ isAhead }: { readonly isAhead: boolean }): void {
    this.#isOver = true;
    if (isAhead || this.#isCaughtUp) this.#finish(this.#quietTo);
  }

  onChange(): void {
    this.#finish(null);
  }

  onProgress(revision: number): void {
    this.#isCaughtUp = true;
    this.#quietTo = Math.max(this.#quietTo, revision);
    if (this.#isOver) this.#finish(this.#quietTo);
  }

  onFailure({ code }: WatchFailure): void {
    // The client finds out what there is now when it reads again.
    if (code === "REVISION_COMPACTED") return this.#finish(null);
    if (code === "PERMISSION_DENIED") return this.#finish(accessRefused(code));
    const text = code === "NO_LEADER" ? "no leader is known" : "this node is shutting down";
    this.#finish(new ServiceError(code, text));
  }

  onAbort(): void {
    this.#finish(this.#quietTo);
  }
}
