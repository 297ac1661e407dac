/** `/v1/watch`, and watches of single keys where a client accepts events. */
import { z } from "zod";
import { FIRST_KEY } from "../../kv/key.ts";
import { type KeyRange, prefixRange } from "../../kv/query.ts";
import type { ReadCall } from "../../service/call.ts";
import { EVENT_KINDS, type EventKind } from "../../watch/selection.ts";
import { keyFrom, prefixFrom } from "../body.ts";
import { flag, readParams, wholeNumber } from "../params.ts";
import { events, READ_ERRORS } from "../parts.ts";
import { invalid, keyFromPath } from "../request.ts";
import { type Route, type RouteContext, route, SENT, type Values } from "../route.ts";
import { readCall } from "./long-poll.ts";
import { SseSink } from "./sse-sink.ts";

const eventKinds = z
  .string()
  .transform((text) => text.split(","))
  .pipe(z.array(z.enum(EVENT_KINDS, "use put, delete and expire, with commas between")))
  .transform((kinds): ReadonlySet<EventKind> => new Set(kinds))
  .optional();

const watchParams = {
  ...readParams,
  since: wholeNumber().optional(),
  events: eventKinds,
  prev: flag(),
};
type WatchQuery = Values<typeof watchParams>;

const stream = z.string().meta({
  description:
    "Server-Sent Events: put, delete and expire with the key; progress, when everything up to a " +
    "revision was sent; error, and then the end. Only the last event of a revision has an id: " +
    "send it as Last-Event-ID to go on, at any node.",
});

export const watchRoutes = [
  route({
    id: "watch",
    methods: ["get"],
    path: "/v1/watch",
    tag: "many keys",
    summary: "Be told of changes",
    description: "Takes a key or a prefix; prefix= stands for all keys.",
    query: { ...watchParams, key: z.string().optional(), prefix: z.string().optional() },
    texts: { since: "begin after this revision of the store; now, unless it is said" },
    headers: ["Request-Id", "Quorate-Timeout-Ms", "Last-Event-ID"],
    successes: { 200: events(stream) },
    errors: [...READ_ERRORS, "INVALID_KEY", "KEY_TOO_LONG", "TOO_MANY_WATCHERS"],
    example: { url: "/v1/watch?prefix=app/&since=0" },
    isStream: true,
    handle: (context) => watch(context, targetOf(context.query)),
  }),
];

/** For a route whose path names a key after `prefix`: a watch of that key. */
export function keyWatch(prefix: string): NonNullable<Route["watch"]> {
  return {
    query: z.strictObject(watchParams),
    handle: (context) => {
      const key = keyFromPath(context.path, prefix);
      return watch(context as RouteContext<WatchQuery>, { key });
    },
  };
}

/** Begins the stream. Throws ServiceError where there cannot be one. */
async function watch(context: RouteContext<WatchQuery>, target: KeyRange): Promise<typeof SENT> {
  const { service, request, reply, responder, query } = context;
  const { selection, since: from } = wantedBy(context, target);
  const call = { ...readCall({ call: context.call, query }), mayForward: true };
  const { storeRevision } = await service.reads.reached(
    from === null ? call : resuming(call, from),
  );
  const { raw } = reply;
  if (raw.destroyed) return SENT;
  const sink = new SseSink(raw, responder.memory);
  const opened = service.watch({ selection, since: from ?? storeRevision, sink }, call);
  // A watch may be silent for long. The hub closes the connections that are stuck.
  raw.socket?.setTimeout(0);
  // The connection ends with the stream, which therefore needs no chunks.
  raw.removeHeader("transfer-encoding");
  responder.begin(request, reply, {
    status: 200,
    headers: {
      "content-type": "text/event-stream; charset=utf-8",
      // Or nginx would keep events until it has a buffer full of them.
      "x-accel-buffering": "no",
      connection: "close",
      "quorate-store-revision": String(service.revision),
    },
  });
  sink.begin(opened);
  return SENT;
}

/** A watch that resumes reads this node's own state, once that has reached the revision. */
function resuming(call: ReadCall, minRevision: number): ReadCall {
  return { ...call, consistency: "stale", maxStaleMs: null, minRevision };
}

function wantedBy({ request, query }: RouteContext<WatchQuery>, target: KeyRange) {
  const { events: kinds = new Set(EVENT_KINDS), prev, since } = query;
  return {
    selection: { ...target, kinds, withPrevious: prev },
    // A browser comes back with the same URL, and says in a header how far it was. Null: begin now.
    since: lastEventId(request.headers["last-event-id"]) ?? since ?? null,
  };
}

function lastEventId(given: string | string[] | undefined): number | null {
  if (given === undefined || given === "") return null;
  const revision = typeof given === "string" && /^\d{1,16}$/.test(given) ? Number(given) : -1;
  if (revision >= 0 && Number.isSafeInteger(revision)) return revision;
  throw invalid("Last-Event-ID must be the id of an event of this API");
}

function targetOf({
  key,
  prefix,
}: {
  key?: string | undefined;
  prefix?: string | undefined;
}): KeyRange {
  if (key !== undefined && prefix !== undefined) throw invalid("give a key or a prefix, not both");
  if (key !== undefined) return { key: keyFrom(key) };
  if (prefix === "") return prefixRange(FIRST_KEY);
  if (prefix !== undefined) return prefixRange(prefixFrom(prefix));
  throw invalid("say what to watch: key=… or prefix=…, where prefix= stands for all keys");
}
