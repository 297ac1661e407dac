/** `/v1/watch`, and single-key watches for requests that accept `text/event-stream`. */
import { z } from "zod";
import { type Key, keyAfter } from "../../core/kv/mvcc/key.ts";
import { type KeyRange, type PageQuery, prefixRange } from "../../core/kv/mvcc/query.ts";
import type { KeyValue } from "../../core/kv/mvcc/version.ts";
import { parseList } from "../../lib/parse.ts";
import { TIMEOUT_MAX_MS } from "../../lib/timeouts.ts";
import { callWithTimeout, type ReadCall } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import { EVENT_KINDS, type EventKind } from "../../core/watch/selection.ts";
import { parseKey, parsePrefix } from "../body.ts";
import { PIECE_BYTES } from "../../net/request/limits.ts";
import { LIST_ENTRIES_MAX } from "../limits.ts";
import { flag, readParams, wholeNumber } from "../params.ts";
import { eventStream, READ_ERRORS } from "../openapi/common.ts";
import { invalidParam } from "../errors.ts";
import { keyFromPath } from "../url.ts";
import { type Route, type RouteContext, route, RESPONSE_SENT, type QueryValues } from "../route.ts";
import { keepConfirming, wantsConfirmation } from "./confirmations.ts";
import { createReadCall } from "./long-poll.ts";
import { SseSink } from "./sse-sink.ts";

const eventKinds = z
  .string()
  .meta({ pattern: "^(put|delete|expire)(,(put|delete|expire))*$" })
  .transform((text) => parseList(text, (kind) => kind) ?? [text])
  .pipe(z.array(z.enum(EVENT_KINDS, "use put, delete and expire, separated by commas")))
  .transform((kinds): ReadonlySet<EventKind> => new Set(kinds))
  .optional();

const watchParams = {
  ...readParams,
  since: wholeNumber().optional(),
  initial: flag(),
  events: eventKinds,
  prev: flag(),
};
type WatchQuery = QueryValues<typeof watchParams>;

const stream = z.string().meta({
  description:
    "Server-Sent Events: put, delete and expire carry the key; progress means that all events " +
    "up to a revision were sent; synced follows the keys of initial=true; error ends the " +
    "stream. A put and a prev have the field lease if the key had a lease or a TTL. Only the " +
    "last event of a revision has an id: send it as Last-Event-ID to resume on any node.",
});

export const watchRoutes = [
  route({
    id: "watch",
    path: "/v1/watch",
    summary: "Watch for changes",
    description: "Requires a key or a prefix; an empty prefix matches all keys.",
    query: { ...watchParams, key: z.string().optional(), prefix: z.string().optional() },
    paramDescriptions: {
      since: "start after this revision of the store; the current one by default",
    },
    headers: ["Request-Id", "Quorate-Timeout-Ms", "Last-Event-ID", "Quorate-Confirm"],
    successes: { 200: eventStream(stream, ["Quorate-Confirm"]) },
    errors: [...READ_ERRORS, "INVALID_KEY", "KEY_TOO_LONG", "TOO_MANY_WATCHERS"],
    example: { url: "/v1/watch?prefix=app/&since=0" },
    isStream: true,
    handle: (context) => {
      const confirms = wantsConfirmation(context.request.headers);
      return watch(context, targetOf(context.query), { confirms });
    },
  }),
];

/** Returns the watch handler for a route whose path is `prefix` followed by a key. */
export function keyWatchHandler(prefix: string): NonNullable<Route["watch"]> {
  return {
    query: z.strictObject(watchParams),
    handle: (context) => {
      const key = keyFromPath(context.path, prefix);
      return watch(context as RouteContext<WatchQuery>, { key });
    },
  };
}

/** Starts the event stream. Throws ServiceError if the watch cannot be opened. */
async function watch(
  context: RouteContext<WatchQuery>,
  target: KeyRange,
  { confirms } = { confirms: false },
): Promise<typeof RESPONSE_SENT> {
  const { service, scope, request, reply, responder, query } = context;
  const { selection, since: from, isResumed } = parseWatchRequest(context, target);
  const call = { ...createReadCall({ call: context.call, query }), mayForward: true };
  // A watch that starts at a revision needs no quorum, unless the request asks for one.
  const { consistency = "stale" } = query;
  const { storeRevision } = await service.reads.waitAndAuthorize(
    from === null ? call : { ...call, consistency, since: from, mayBeAhead: !isResumed },
  );
  const { raw } = reply;
  if (scope.isClosed) return RESPONSE_SENT;
  const sink = new SseSink(raw, scope);
  const opened = service.watch({ selection, since: from ?? storeRevision, sink }, call);
  // Ignore the idle timeout, as a watch may be quiet. The watch hub closes stalled connections.
  raw.on("timeout", () => {});
  responder.begin(request, reply, {
    status: 200,
    headers: {
      "content-type": "text/event-stream; charset=utf-8",
      // Without this header, nginx buffers events.
      "x-accel-buffering": "no",
      connection: "close",
      "quorate-cluster-id": context.clusterId() ?? "",
      "quorate-store-revision": String(service.revision),
      ...(confirms && { "quorate-confirm": "true" }),
    },
  });
  sink.begin(opened);
  if (confirms) keepConfirming(sink, service.sharedRead, scope);
  if (!query.initial || isResumed) return RESPONSE_SENT;
  const pages = pagesOf(service, target, { ...call, since: storeRevision });
  await sink.list(pages, storeRevision).catch((error: unknown) => {
    if (!(error instanceof ServiceError)) throw error;
    opened.close();
    if (sink.isEnded) return;
    // The client has no event id yet, so it gets all keys again when it reconnects.
    if (error.code !== "REVISION_COMPACTED") return sink.abort();
    const { compactRevision: oldest, revision: current } = service.storeStatus();
    sink.fail({ code: error.code, oldest, current });
  });
  return RESPONSE_SENT;
}

const LOCAL_READ = { consistency: "stale", maxStaleMs: null, minRevision: null } as const;

/** Reads the watched keys as they are at the revision `since`, from this node's own state. */
async function* pagesOf(
  service: KvService,
  { key, end = keyAfter(key) }: KeyRange,
  call: ReadCall & { readonly since: number },
): AsyncGenerator<readonly KeyValue[], void, void> {
  const page = { limit: LIST_ENTRIES_MAX, keysOnly: false, countOnly: false, revision: call.since };
  for (let start: Key | null = key; start !== null; ) {
    const query: PageQuery = { key: start, end, ...page };
    const { deadline } = callWithTimeout(TIMEOUT_MAX_MS);
    const pageCall = { ...call, ...LOCAL_READ, deadline };
    const { found } = await service.reads.list(query, PIECE_BYTES, pageCall);
    yield found.items;
    start = found.next;
  }
}

function parseWatchRequest({ request, query }: RouteContext<WatchQuery>, target: KeyRange) {
  const { events: kinds = new Set(EVENT_KINDS), prev, since, initial } = query;
  if (initial && since !== undefined) throw invalidParam('"initial" cannot be used with "since"');
  if (initial && !kinds.has("put")) throw invalidParam('"initial" needs put in "events"');
  const lastId = lastEventId(request.headers["last-event-id"]);
  return {
    selection: { ...target, kinds, withPrevious: prev },
    // Last-Event-ID overrides `since`, because EventSource reconnects with the same URL. Null means
    // now.
    since: lastId ?? since ?? null,
    isResumed: lastId !== null,
  };
}

function lastEventId(given: string | string[] | undefined): number | null {
  if (given === undefined || given === "") return null;
  const revision = typeof given === "string" && /^\d{1,16}$/.test(given) ? Number(given) : -1;
  if (revision >= 0 && Number.isSafeInteger(revision)) return revision;
  throw invalidParam("Last-Event-ID must be the id of an event of this API");
}

function targetOf({
  key,
  prefix,
}: {
  key?: string | undefined;
  prefix?: string | undefined;
}): KeyRange {
  if (key !== undefined && prefix !== undefined)
    throw invalidParam("give a key or a prefix, not both");
  if (key !== undefined) return { key: parseKey(key) };
  if (prefix !== undefined) return prefixRange(parsePrefix(prefix));
  throw invalidParam("specify what to watch: key=… or prefix=…; an empty prefix matches all keys");
}
