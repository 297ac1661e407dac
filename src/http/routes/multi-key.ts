/** Multi-key reads at one revision: paginated lists, counts and batch gets. */
import { z } from "zod";
import { FIRST_KEY, type Key, prefixEnd } from "../../core/kv/mvcc/key.ts";
import { type PageQuery, prefixRange } from "../../core/kv/mvcc/query.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { ReadResult } from "../../service/reads.ts";
import { type ReadCall, withNewDeadline } from "../../net/request/call.ts";
import { parseKey, parsePrefix } from "../body.ts";
import { serializeJson, LazyArray } from "../incremental-json.ts";
import {
  BATCH_BYTES_MAX,
  BATCH_KEYS_MAX,
  LIST_BYTES_MAX,
  LIST_ENTRIES_DEFAULT,
} from "../limits.ts";
import { flag, keyText, pageParams, pastParams, readParams, waitParams } from "../params.ts";
import {
  component,
  json,
  notModified,
  READ_RESPONSE_HEADERS,
  READ_ERRORS,
  COMMON_REQUEST_HEADERS,
} from "../openapi/common.ts";
import { invalidParam } from "../errors.ts";
import { preferredWaitMs } from "../request-headers.ts";
import { type HttpResponse, jsonResponse, readHeaders } from "../responses.ts";
import { type RouteContext, route, type QueryValues } from "../route.ts";
import { batch, list } from "../openapi/responses.ts";
import { revisionOf } from "./history.ts";
import { encodeCursor, decodeCursor } from "./cursor.ts";
import { estimateJsonBytes, serializeItemWithExpiry, serializeKey } from "./serializers.ts";
import { waitForChange, createReadCall } from "./long-poll.ts";
import { encoding } from "./txn-body.ts";

const listParams = {
  ...readParams,
  ...waitParams,
  prefix: keyText().optional(),
  from: keyText().optional(),
  start: keyText().optional(),
  end: keyText({ bytesMin: 1 }).optional(),
  delimiter: keyText({ bytesMin: 1 }).optional(),
  key_encoding: encoding.optional(),
  ...pastParams,
  ...pageParams,
  reverse: flag(),
  keys_only: flag(),
  count_only: flag(),
};
type ListQuery = QueryValues<typeof listParams>;

const keyName = z.string().min(1, "a key is empty");
const keyBody = z.strictObject({ key: keyName, encoding: encoding.optional() });

/** A validated list request. */
interface ListRequest {
  readonly whole: PageQuery;
  /** The part of the range after the cursor. */
  readonly rest: PageQuery;
  readonly call: ReadCall;
}

export const multiKeyRoutes = [
  route({
    id: "listKeys",
    path: "/v1/kv",
    summary: "List keys in bytewise order",
    description:
      "Pass a page's cursor to get the next page at the same revision. With since and wait, " +
      "the request waits for a change under the prefix, and returns 304 if there is none.",
    query: listParams,
    headers: [...COMMON_REQUEST_HEADERS, "Prefer"],
    successes: { 200: json(list, READ_RESPONSE_HEADERS), 304: notModified(READ_RESPONSE_HEADERS) },
    errors: [...READ_ERRORS, "INVALID_KEY", "KEY_TOO_LONG", "NOT_ACCEPTABLE", "TOO_MANY_WATCHERS"],
    example: { url: "/v1/kv?prefix=app/&limit=10" },
    async handle(context) {
      const { service } = context;
      const { at, ...query } = decoded(context.query);
      // A cursor keeps its revision, even if the second of `at` has had more revisions since.
      if (at !== undefined && query.cursor === undefined) {
        query.revision = (await revisionOf(context)) ?? undefined;
      }
      const first = parseListRequest(query, createReadCall(context));
      const timeoutMs = first.call.deadline - performance.now();
      const unchanged = await waitForListChange({ ...context, query }, first);
      if (unchanged !== null) return notModifiedResponse(service, unchanged);
      const wanted = { ...first, call: withNewDeadline(first.call, timeoutMs) };
      return query.count_only
        ? countResponse(service, wanted)
        : pageResponse(service, wanted, query);
    },
  }),
  route({
    id: "getKeys",
    methods: ["post"],
    path: "/v1/batch/get",
    summary: "Read several keys at one revision",
    query: { ...readParams, ...pastParams },
    headers: COMMON_REQUEST_HEADERS,
    body: component("BatchRequest", "The keys to read.", {
      keys: z
        .array(
          z.union([keyName, keyBody], "a key must be a string, or an object with its encoding"),
        )
        .max(BATCH_KEYS_MAX)
        .describe("1 to 4096 bytes each; use base64 for keys that are not valid text"),
    }),
    successes: { 200: json(batch, READ_RESPONSE_HEADERS) },
    errors: [...READ_ERRORS, "INVALID_KEY", "KEY_TOO_LONG"],
    example: { url: "/v1/batch/get", body: { keys: ["app/color", "app/visits"] } },
    async handle(context) {
      const { service, body } = context;
      const keys = body.keys.map((named) => {
        return typeof named === "string" ? parseKey(named) : parseKey(named.key, named.encoding);
      });
      const wanted = { keys, revision: await revisionOf(context), bytesMax: BATCH_BYTES_MAX };
      const reading = await service.reads.getMany(wanted, createReadCall(context));
      const { found, revision } = reading;
      const result = () => ({
        items: new LazyArray(found, (item) => item && serializeItemWithExpiry(item)),
        revision,
      });
      const headers = readHeaders(reading);
      return { status: 200, headers, body: serializeJson(estimateJsonBytes(found), result) };
    },
  }),
];

/** The revision and consistency to report in a 304 response. */
type Unchanged = Pick<ReadResult<null>, "storeRevision" | "consistency">;

/**
 * Waits for a change after `since`, and resolves to null. If there is none in time, it resolves to
 * the revision up to which nothing has changed, for the next `since`.
 */
async function waitForListChange(
  { service, request, query }: RouteContext<ListQuery>,
  { call }: ListRequest,
): Promise<Unchanged | null> {
  const { prefix, since, from, start, end, revision, cursor } = query;
  // Unlike the `wait` parameter, `Prefer: wait` is ignored if the request cannot wait.
  const canWait = since !== undefined && (from ?? start ?? end ?? revision ?? cursor) === undefined;
  const waitMs = query.wait ?? (canWait ? preferredWaitMs(request.headers) : 0);
  if (query.wait === undefined && waitMs === 0) return null;
  if (since === undefined) throw invalidParam('"wait" needs "since"');
  if (start !== undefined || end !== undefined) throw invalidParam('"wait" needs "prefix"');
  const { consistency } = await service.reads.waitAndAuthorize({ ...call, mayBeAhead: true });
  const selection = prefixRange(prefix ?? FIRST_KEY);
  const storeRevision = await waitForChange(service, { selection, since, waitMs, call });
  return storeRevision === null ? null : { storeRevision, consistency };
}

function notModifiedResponse(
  service: KvService,
  { consistency, storeRevision }: Unchanged,
): HttpResponse {
  const isStale = consistency === "stale";
  const lastContactMs = isStale ? service.raftStatus().lastContactMs : null;
  const headers = readHeaders({ storeRevision, lastContactMs, consistency });
  return { status: 304, headers, body: null };
}

async function countResponse(
  service: KvService,
  { whole, call }: ListRequest,
): Promise<HttpResponse> {
  const reading = await service.reads.count(whole, call);
  const { revision: at, found: count } = reading;
  const body = { items: [], prefixes: [], cursor: null, revision: at, count };
  return jsonResponse(body, readHeaders(reading));
}

/** The response has a count only if the page is the whole list, as counting may take long. */
async function pageResponse(
  service: KvService,
  { whole, rest, call }: ListRequest,
  { cursor }: ListQuery,
): Promise<HttpResponse> {
  const reading = await service.reads.list(rest, LIST_BYTES_MAX, call);
  const { found, revision } = reading;
  const { items, prefixes, next } = found;
  const isWhole = cursor === undefined && next === null;
  const result = () => ({
    items: new LazyArray(items, (item) =>
      serializeItemWithExpiry(whole.keysOnly ? { ...item, value: null } : item),
    ),
    prefixes: prefixes.map(serializePrefix),
    cursor: next === null ? null : encodeCursor(whole, { revision, position: next }),
    revision,
    count: isWhole ? items.length + prefixes.length : null,
  });
  const bytes = prefixes.reduce((sum, prefix) => sum + prefix.length, estimateJsonBytes(items));
  return { status: 200, headers: readHeaders(reading), body: serializeJson(bytes, result) };
}

/** Serializes a prefix as a string, or as an object with base64 if it is not valid UTF-8. */
function serializePrefix(prefix: Key) {
  const { key, key_encoding: of } = serializeKey(prefix);
  return of === undefined ? key : { key, encoding: of };
}

/** Decodes the parameters that are keys, if they are in base64. Throws ServiceError. */
function decoded(query: ListQuery): ListQuery {
  if (query.key_encoding !== "base64") return query;
  const names = ["prefix", "from", "start", "end", "delimiter"] as const;
  const keys = names.map((name) => [name, query[name] && parsePrefix(query[name], "base64")]);
  return { ...query, ...Object.fromEntries(keys) };
}

function parseListRequest(query: ListQuery, asked: ReadCall): ListRequest {
  checkConflicts(query);
  const whole = pageQueryOf(query);
  const { revision, since = 0 } = query;
  // `since` may come from another node that is ahead of this one.
  if (query.cursor === undefined) return { whole, rest: whole, call: { ...asked, since } };
  const place = decodeCursor(query.cursor, whole);
  if (revision !== undefined && revision !== place.revision) {
    throw invalidParam(`the cursor belongs to revision ${place.revision}, not to ${revision}`);
  }
  const ahead = query.reverse ? { end: place.position } : { key: place.position };
  const rest = { ...whole, ...ahead, revision: place.revision };
  return { whole, rest, call: { ...asked, since: place.revision } };
}

function pageQueryOf(query: ListQuery): PageQuery {
  const { prefix, from, start, end, delimiter, revision, since = 0 } = query;
  const unbounded = { maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
  return {
    key: from ?? prefix ?? start ?? FIRST_KEY,
    end: prefix === undefined ? (end ?? null) : prefixEnd(prefix),
    limit: query.limit ?? LIST_ENTRIES_DEFAULT,
    keysOnly: query.keys_only,
    countOnly: query.count_only,
    order: { by: "key", isReverse: query.reverse },
    ...(since > 0 && { bounds: { minModRevision: since + 1, ...unbounded } }),
    ...(delimiter !== undefined && { grouping: { prefixBytes: prefix?.length ?? 0, delimiter } }),
    ...(revision !== undefined && { revision }),
  };
}

/** Throws ServiceError if two parameters contradict each other. */
function checkConflicts(query: ListQuery): void {
  const given = (name: keyof ListQuery) => query[name] !== undefined && query[name] !== false;
  for (const [one, others] of MUTUALLY_EXCLUSIVE) {
    if (!given(one)) continue;
    const other = others.find(given);
    if (other === undefined) continue;
    throw invalidParam(`the parameters "${one}" and "${other}" cannot be used together`);
  }
  const { prefix, from, since = 0, revision = since } = query;
  if (from !== undefined && (prefix === undefined || !from.startsWith(prefix))) {
    throw invalidParam('"from" needs "prefix", and must begin with it');
  }
  if (since > revision) throw invalidParam('"since" must not be greater than "revision"');
}

const MUTUALLY_EXCLUSIVE: readonly (readonly [keyof ListQuery, readonly (keyof ListQuery)[]])[] = [
  ["prefix", ["start", "end"]],
  ["wait", ["revision", "cursor", "from"]],
  ["count_only", ["limit", "cursor", "reverse", "keys_only"]],
];
