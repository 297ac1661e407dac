/**
 * Watches that deliver each change once and in order, even if nodes fail.
 *
 * A watch tracks the last revision that it has fully delivered, and resumes after it on any node.
 * The initial keys are listed at one revision, which is the first resume point.
 */
import {
  oneOf,
  optional,
  optionalInteger,
  validateBoolean,
  validateKey,
  validateList,
  validateOptions,
  validateString,
} from "../arguments.ts";
import { watchCall } from "../transport/call.ts";
import type { Caller } from "../transport/caller.ts";
import { now } from "../clock.ts";
import { isTransient, QuorateError } from "../error.ts";
import type { HttpRequest, HttpStream } from "../transport/http-client.ts";
import { LinkedController } from "../linked-controller.ts";
import { listAll, listPage, type RangeOptions } from "../lists.ts";
import { backoffMs, pauseWhileOpen } from "../transport/retries.ts";
import { CONFIRM_HEADER, type Confirmation } from "./revision-probe.ts";
import { buildQueryString } from "../values.ts";
import { type Batch, decodeBatches, putEventOf, type WatchEvent } from "./watch-stream.ts";

export type WatchEventKind = "put" | "delete" | "expire";

export interface WatchOptions {
  /** Watches one key. Give either this or `prefix`. */
  readonly key?: string | undefined;
  /** Watches all keys that begin with this text. The empty prefix stands for all keys. */
  readonly prefix?: string | undefined;
  /** Sends the changes after this revision. By default, starts at the current revision. */
  readonly since?: number | undefined;
  /** Sends a put for each existing key, then `synced`, then changes. Conflicts with `since`. */
  readonly initial?: boolean | undefined;
  /** Sends only these event types. */
  readonly events?: readonly WatchEventKind[] | undefined;
  /** Whether each event has the previous value of its key. */
  readonly previous?: boolean | undefined;
  /** Aborts the watch, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** A stream that continues the watch. */
export interface OpenStream {
  /** Aborting it makes the watch reconnect at once, without a call of `onDisconnect`. */
  readonly connection: AbortController;
  /** When the request was sent, by `now()`. */
  readonly sentAt: number;
  readonly cluster: string | null;
  /** Whether the node sends confirmations. */
  readonly isSelfConfirming: boolean;
}

/** The calls through which `follow` tracks the state of its watch. */
export interface WatchHooks {
  /** Whether a started watch retries after a transient error. */
  mayRetry(): boolean;
  /** Called between the existing keys and `synced`. A rejection counts as a failure of the list. */
  onListed(listed: Confirmation): Promise<void>;
  readonly wantsConfirmations: boolean;
  onOpen(stream: OpenStream): void;
  onData(): void;
  onDisconnect(): void;
}

interface InternalWatchOptions extends WatchOptions {
  readonly signal: AbortSignal;
  readonly hooks?: WatchHooks;
}

/** The resume point of a watch. */
interface Position {
  /** All events up to this revision were sent. */
  revision: number;
  /** Whether that is still the caller's `since`, which the cluster may not have reached. */
  isGiven: boolean;
  /** The ID of the cluster that the revisions belong to, or null if it is not known yet. */
  cluster: string | null;
}

/** How a watch starts, or restarts after a reset. */
interface Start {
  readonly position: Position;
  readonly isReset: boolean;
}

/** Error codes for a lost resume point, after a compaction, restore or cluster replacement. */
const POSITION_LOST: ReadonlySet<string> = new Set(["REVISION_COMPACTED", "REVISION_IN_FUTURE"]);

const validateKind = oneOf<WatchEventKind>("put", "delete", "expire");

/**
 * Returns an iterator that starts the watch on its first `next`. Throws TypeError for invalid
 * options. Iteration rejects with QuorateError if the watch cannot start in time, or if `since` is
 * unavailable (REVISION_COMPACTED or REVISION_IN_FUTURE). A started watch survives outages. If it
 * missed changes or its initial keys were interrupted, it sends `reset` and the existing keys.
 */
export function watch(caller: Caller, options: WatchOptions): AsyncIterableIterator<WatchEvent> {
  checkOptions(options);
  const ending = new AbortController();
  async function* linkedEvents(): AsyncGenerator<WatchEvent, void, void> {
    const linked = new LinkedController(ending.signal, options.signal);
    try {
      yield* eventsOf(batchesOf(caller, { ...options, signal: linked.signal }));
    } finally {
      linked.unlink();
    }
  }
  const events = linkedEvents();
  return {
    next: async () => {
      try {
        return await events.next();
      } catch (error) {
        if (ending.signal.aborted) return { done: true, value: undefined };
        throw error;
      }
    },
    return: async () => {
      ending.abort(); // Otherwise `return` would queue behind a pending `next`.
      await events.return();
      return { done: true, value: undefined };
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

/** Yields the changes of each revision together, and the existing keys one by one. */
export async function* batchesOf(
  caller: Caller,
  options: InternalWatchOptions,
): AsyncGenerator<Batch, void, void> {
  const { initial = false, since, signal, hooks } = options;
  const position: Position = { revision: since ?? 0, isGiven: since !== undefined, cluster: null };
  if (!initial && since === undefined) {
    position.cluster = await currentCluster(caller, signal);
    position.revision = await currentRevision(caller, options, signal);
  }
  // With `initial`, the first request is a list, which `Caller` already retries.
  const startBy = initial ? 0 : performance.now() + caller.timeoutMs;
  let hasStarted = false;
  let needsKeys = initial;
  for (let failures = 0; ; ) {
    const connection = new LinkedController(signal);
    try {
      const start: Start = { position, isReset: hasStarted || !initial };
      for await (const event of needsKeys ? currentKeys(caller, options, start) : []) {
        hasStarted = true;
        yield { revision: event.revision, events: [event] };
      }
      needsKeys = false;
      const sentAt = now();
      const stream = await caller.open(requestOf(options, position), { signal: connection.signal });
      hasStarted = true;
      needsKeys = isFromAnotherCluster(stream, position);
      const isSelfConfirming = CONFIRM_HEADER in stream.headers;
      const { cluster } = position;
      if (!needsKeys) hooks?.onOpen({ connection, sentAt, cluster, isSelfConfirming });
      for await (const batch of decodeBatches(stream.chunks, () => hooks?.onData())) {
        // Leaving the loop closes the stream.
        if (needsKeys) break;
        failures = 0;
        yield batch;
        position.revision = Math.max(position.revision, batch.revision);
        position.isGiven = false;
      }
    } catch (error) {
      signal.throwIfAborted();
      if (connection.signal.aborted) continue;
      if (!(error instanceof QuorateError)) throw error;
      const canRetry = hasStarted ? (hooks?.mayRetry() ?? true) : performance.now() < startBy;
      const mayReset = hasStarted ? canRetry : since === undefined;
      if (POSITION_LOST.has(error.code) && mayReset) needsKeys = true;
      else if (!isTransient(error) || !canRetry) throw error;
    } finally {
      connection.unlink();
    }
    hooks?.onDisconnect();
    // The first delay is about as long as the election after a crash of the leader.
    await pauseWhileOpen(backoffMs(failures), caller.closed, signal);
    failures += 1;
  }
}

/** Whether the stream is from a different cluster than before. */
function isFromAnotherCluster({ headers }: HttpStream, position: Position): boolean {
  const cluster = String(headers["quorate-cluster-id"]);
  position.cluster ??= cluster;
  return position.cluster !== cluster;
}

/** Filters out duplicate bookmarks. A node sends one at the start of every resumed stream. */
async function* eventsOf(batches: AsyncIterable<Batch>): AsyncGenerator<WatchEvent, void, void> {
  let bookmark = -1;
  for await (const { events } of batches) {
    for (const event of events) {
      if (event.type === "progress" && event.revision <= bookmark) continue;
      if (event.type === "progress" || event.type === "synced") bookmark = event.revision;
      yield event;
    }
  }
}

/** Yields the existing keys as puts at one revision, and makes that revision the resume point. */
async function* currentKeys(
  caller: Caller,
  options: InternalWatchOptions,
  { position, isReset }: Start,
): AsyncGenerator<WatchEvent, void, void> {
  const { events, signal, hooks } = options;
  const range = rangeOf(options);
  const cluster = await currentCluster(caller, signal);
  const sentAt = now();
  const revision = await currentRevision(caller, options, signal);
  if (isReset) yield { type: "reset", revision };
  if (events === undefined || events.includes("put")) {
    for await (const entry of listAll(caller, { ...range, revision, ...watchCall(signal) })) {
      yield putEventOf(entry, null);
    }
  }
  await hooks?.onListed({ revision, sentAt, cluster });
  position.revision = revision;
  position.isGiven = false;
  position.cluster = cluster;
  yield { type: "synced", revision };
}

/**
 * Fetches the cluster ID, to detect a replacement of the cluster before the stream opens. Returns
 * null if the request is rejected, for example by a proxy.
 */
async function currentCluster(caller: Caller, signal: AbortSignal): Promise<string | null> {
  const call = { kind: "read", method: "GET", path: "/v1/cluster" } as const;
  try {
    const { cluster_id: id } = await caller.call<{ readonly cluster_id: string | null }>(
      call,
      watchCall(signal),
    );
    return id;
  } catch (error) {
    if (error instanceof QuorateError && !isTransient(error)) return null;
    throw error;
  }
}

/**
 * Fetches the current revision. Reads the watched range, as the user may lack other permissions.
 */
async function currentRevision(
  caller: Caller,
  options: WatchOptions,
  signal: AbortSignal,
): Promise<number> {
  const page = await listPage(caller, {
    ...rangeOf(options),
    limit: 1,
    keysOnly: true,
    ...watchCall(signal),
  });
  return page.revision;
}

export function rangeOf({ key, prefix }: WatchOptions): RangeOptions {
  return key === undefined ? { prefix } : { start: key, end: `${key}\0` };
}

function requestOf(options: InternalWatchOptions, position: Position): HttpRequest {
  const { key, prefix, events, previous, hooks } = options;
  const { revision: since, isGiven } = position;
  const query = buildQueryString({ key, prefix, since, events: events?.join(","), prev: previous });
  // A node waits if `since` is slightly in the future, but rejects a future Last-Event-ID.
  const resume = !isGiven && { "last-event-id": String(since) };
  const confirm = hooks?.wantsConfirmations && { [CONFIRM_HEADER]: "true" };
  return { method: "GET", path: `/v1/watch${query}`, headers: { ...resume, ...confirm } };
}

export function checkOptions(options: WatchOptions): void {
  validateOptions(options);
  const { key, prefix, since, initial, events, previous } = options;
  if ((key === undefined) === (prefix === undefined)) {
    throw new TypeError("specify either key or prefix; an empty prefix matches all keys");
  }
  optional(validateKey, "key", key);
  optional(validateString, "prefix", prefix);
  optionalInteger("since", since);
  optional(validateBoolean, "initial", initial);
  optional(validateBoolean, "previous", previous);
  if (initial === true && since !== undefined) {
    throw new TypeError("initial cannot be combined with since");
  }
  if (events === undefined) return;
  if (validateList("events", events, validateKind).length === 0) {
    throw new TypeError("events must list one or more of put, delete and expire");
  }
  if (initial === true && !events.includes("put")) {
    throw new TypeError("initial sends keys as put events: add put to events");
  }
}
