/**
 * Watches that deliver each change once and in order, even if nodes fail.
 *
 * A watch tracks the last revision that it has fully delivered, and resumes after it on any node.
 * The initial keys are listed at one revision, which is the first resume point.
 */
import type { Caller } from "./caller.ts";
import { isTransient, QuorateError } from "./error.ts";
import type { HttpRequest, HttpStream } from "./http-client.ts";
import { LinkedController } from "./linked-controller.ts";
import { listAll, listPage } from "./lists.ts";
import { backoffMs, pause } from "./retries.ts";
import { validateKey, buildQueryString, validateString, validateInteger } from "./values.ts";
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

/** Watch options with the internal hooks that `follow` uses. */
interface InternalWatchOptions extends WatchOptions {
  /** Called with true when the watch has caught up, and with false when its stream ends. */
  readonly onCurrent?: (isCurrent: boolean) => void;
  /** Whether a started watch retries after a transient error. Defaults to true. */
  readonly mayRetry?: () => boolean;
}

/** The resume point of a watch. */
interface Position {
  /** All events up to this revision were sent. */
  revision: number;
  /** The revision of the last `progress` or `synced` event. */
  bookmark: number;
  /** The ID of the cluster that the revisions belong to, or null if it is not known yet. */
  cluster: string | null;
}

/** How a watch starts, or restarts after a reset. */
interface Start {
  readonly signal: AbortSignal;
  readonly position: Position;
  readonly isReset: boolean;
}

/** Error codes for a lost resume point, after a compaction, restore or cluster replacement. */
const POSITION_LOST: ReadonlySet<string> = new Set(["REVISION_COMPACTED", "REVISION_IN_FUTURE"]);

const KINDS: readonly unknown[] = ["put", "delete", "expire"];

/**
 * Returns an iterator that starts the watch on its first `next`. Throws TypeError for invalid
 * options. Iteration rejects with QuorateError if the watch cannot start in time, or if `since` is
 * unavailable (REVISION_COMPACTED or REVISION_IN_FUTURE). A started watch survives outages. If it
 * missed changes or its initial keys were interrupted, it sends `reset` and the existing keys.
 */
export function watch(
  caller: Caller,
  options: InternalWatchOptions,
): AsyncIterableIterator<WatchEvent> {
  checkOptions(options);
  const ending = new AbortController();
  async function* linkedEvents(): AsyncGenerator<WatchEvent, void, void> {
    const linked = new LinkedController(ending.signal, options.signal);
    try {
      yield* eventsOf(caller, options, linked.signal);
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

async function* eventsOf(
  caller: Caller,
  options: InternalWatchOptions,
  signal: AbortSignal,
): AsyncGenerator<WatchEvent, void, void> {
  const position: Position = { revision: options.since ?? 0, bookmark: -1, cluster: null };
  const { initial = false, since, mayRetry = () => true } = options;
  if (!initial && since === undefined) {
    position.cluster = await currentCluster(caller, signal);
    position.revision = await currentRevision(caller, options, signal);
  }
  // With `initial`, the first request is a list, which `Caller` already retries.
  const startBy = initial ? 0 : performance.now() + caller.timeoutMs;
  let hasStarted = false;
  let needsKeys = initial;
  for (let failures = 0; ; ) {
    try {
      const start: Start = { signal, position, isReset: hasStarted || !initial };
      for await (const event of needsKeys ? currentKeys(caller, options, start) : []) {
        hasStarted = true;
        yield event;
      }
      needsKeys = false;
      const stream = await caller.open(requestOf(options, position), { signal });
      hasStarted = true;
      needsKeys = isFromAnotherCluster(stream, position);
      for await (const batch of decodeBatches(stream.chunks)) {
        // Leaving the loop closes the stream.
        if (needsKeys) break;
        failures = 0;
        yield* withoutRepeatedBookmarks(batch, position);
        position.revision = Math.max(position.revision, batch.revision);
        // A node sends `progress` as soon as the watch has caught up.
        if (batch.events.some(({ type }) => type === "progress")) options.onCurrent?.(true);
      }
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof QuorateError)) throw error;
      const canRetry = hasStarted ? mayRetry() : performance.now() < startBy;
      const mayReset = hasStarted ? canRetry : since === undefined;
      if (POSITION_LOST.has(error.code) && mayReset) needsKeys = true;
      else if (!isTransient(error) || !canRetry) throw error;
    } finally {
      options.onCurrent?.(false);
    }
    failures += 1;
    await pause(backoffMs(failures), signal);
  }
}

/** Whether the stream is from a different cluster than before. Older servers send no ID. */
function isFromAnotherCluster({ headers }: HttpStream, position: Position): boolean {
  const cluster = headers["quorate-cluster-id"];
  if (typeof cluster !== "string") return false;
  position.cluster ??= cluster;
  return position.cluster !== cluster;
}

/** Filters out duplicate bookmarks. A node sends one at the start of every resumed stream. */
function* withoutRepeatedBookmarks(
  { events }: Batch,
  position: Position,
): Generator<WatchEvent, void, void> {
  for (const event of events) {
    if (event.type === "progress" || event.type === "synced") {
      if (event.revision <= position.bookmark) continue;
      position.bookmark = event.revision;
    }
    yield event;
  }
}

/** Yields the existing keys as puts at one revision, and makes that revision the resume point. */
async function* currentKeys(
  caller: Caller,
  options: WatchOptions,
  { signal, position, isReset }: Start,
): AsyncGenerator<WatchEvent, void, void> {
  const { events } = options;
  const range = rangeOf(options);
  const cluster = await currentCluster(caller, signal);
  const revision = await currentRevision(caller, options, signal);
  if (isReset) yield { type: "reset", revision };
  if (events === undefined || events.includes("put")) {
    for await (const entry of listAll(caller, { ...range, revision, signal })) {
      yield putEventOf(entry, null);
    }
  }
  position.revision = revision;
  position.bookmark = revision;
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
    const { cluster_id: id } = await caller.call<{ readonly cluster_id?: string }>(call, {
      signal,
    });
    return id ?? null;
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
  const page = await listPage(caller, { ...rangeOf(options), limit: 1, keysOnly: true, signal });
  return page.revision;
}

function rangeOf({ key, prefix }: WatchOptions) {
  return key === undefined ? { prefix } : { start: key, end: `${key}\0` };
}

function requestOf(options: WatchOptions, { revision: since, bookmark }: Position): HttpRequest {
  const { key, prefix, events, previous } = options;
  const query = buildQueryString({ key, prefix, since, events: events?.join(","), prev: previous });
  // A node waits if `since` is slightly in the future, but rejects a future Last-Event-ID.
  const isGiven = since === options.since && bookmark < 0;
  const headers = isGiven ? {} : { "last-event-id": String(since) };
  return { method: "GET", path: `/v1/watch${query}`, headers };
}

function checkOptions({ key, prefix, since, initial, events }: WatchOptions): void {
  if ((key === undefined) === (prefix === undefined)) {
    throw new TypeError("specify either key or prefix; an empty prefix matches all keys");
  }
  if (key !== undefined) validateKey("key", key);
  if (prefix !== undefined) validateString("prefix", prefix);
  validateInteger("since", since);
  if (initial === true && since !== undefined) {
    throw new TypeError("initial cannot be combined with since");
  }
  if (events === undefined) return;
  if (events.length === 0 || !events.every((kind) => KINDS.includes(kind))) {
    throw new TypeError("events must list one or more of put, delete and expire");
  }
  if (initial === true && !events.includes("put")) {
    throw new TypeError("initial sends keys as put events: add put to events");
  }
}
