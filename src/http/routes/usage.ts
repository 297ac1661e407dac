/** Routes that show what fills and loads the cluster, and that limit prefixes. */
import { z } from "zod";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { addressOf, type TrafficGroup, WINDOW_MS } from "../../service/statistics/traffic.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { Child, Usage } from "../../core/kv/mvcc/usage.ts";
import type { PrefixQuotaChange } from "../../core/kv/prefix-quotas.ts";
import type { Room } from "../../service/space.ts";
import type { TopReport } from "../../service/top.ts";
import { parseKey, parsePrefix } from "../body.ts";
import { serializeJson } from "../incremental-json.ts";
import {
  COMMON_ERRORS,
  json,
  NOT_SERVING_ERRORS,
  READ_ERRORS,
  READ_RESPONSE_HEADERS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { quotaChange, quotas, top, usage } from "../openapi/usage-responses.ts";
import { commonParams, readParams, wholeNumber } from "../params.ts";
import { invalidParam } from "../errors.ts";
import { type HttpResponse, jsonResponse, readHeaders, replayHeaders } from "../responses.ts";
import { route, type RouteContext } from "../route.ts";
import { createReadCall } from "./long-poll.ts";
import { serializeKey } from "./serializers.ts";
import { encoding } from "./txn-body.ts";

const DEPTH_MAX = 16;
const CHILDREN_DEFAULT = 100;
const CHILDREN_MAX = 1_000;
/** The approximate JSON size of a row, excluding its names. */
const ROW_BYTES = 128;
const QUOTAS = "/v1/quotas";
const PREFIX_ERRORS = ["INVALID_KEY", "KEY_TOO_LONG"] as const;

const limit = z.int().nonnegative().nullable().default(null);

export const usageRoutes = [
  route({
    id: "getUsage",
    path: "/v1/usage",
    summary: "Measure the children of a prefix",
    description:
      "A child extends the prefix by at least one byte, up to the next slash. A key that has " +
      "no further slash is listed alone. Requires read permission for the prefix.",
    query: {
      ...readParams,
      prefix: z.string().optional(),
      key_encoding: encoding.optional(),
      depth: wholeNumber({ min: 1, max: DEPTH_MAX }).optional(),
      limit: wholeNumber({ min: 1, max: CHILDREN_MAX }).optional(),
    },
    paramDescriptions: {
      depth: "how many levels below the prefix the children are; 1 by default",
      limit: `the maximum number of children; ${CHILDREN_DEFAULT} by default`,
    },
    successes: { 200: json(usage, READ_RESPONSE_HEADERS) },
    errors: [...READ_ERRORS, ...PREFIX_ERRORS, "NOT_ACCEPTABLE"],
    example: { url: "/v1/usage?prefix=app/" },
    async handle(context) {
      const { service, query } = context;
      const { depth = 1, limit: most = CHILDREN_DEFAULT } = query;
      const wanted = { prefix: prefixIn(query), depth, limit: most };
      const reading = await service.reads.usage(wanted, createReadCall(context));
      const { found, revision } = reading;
      const body = rowsJson(found.children, () => ({
        revision,
        ...serializeUsage(found),
        children: found.children.map((one) => ({ ...serializeChild(one), ...serializeUsage(one) })),
        omitted: found.omitted,
      }));
      return { status: 200, headers: readHeaders(reading), body };
    },
  }),
  route({
    id: "getTop",
    path: "/v1/top",
    summary: "List the busiest prefixes or clients",
    description:
      "A request counts for the first two levels of its first key. Counters have a fixed size, " +
      "so rare names are folded into a shorter or empty one. Prefixes require read permission " +
      "for all keys, and clients require an operator. Responds even without a quorum.",
    query: { ...commonParams, by: z.enum(["prefix", "client"], "use prefix or client").optional() },
    paramDescriptions: { by: "prefix (default) or client" },
    headers: ["Request-Id", "Quorate-Timeout-Ms"],
    successes: { 200: json(top) },
    errors: [...COMMON_ERRORS, ...NOT_SERVING_ERRORS, "NOT_ACCEPTABLE"],
    async handle({ service, call, query: { by = "prefix" } }) {
      return jsonResponse(serializeTop(by, await service.top.read(by, call)));
    },
  }),
  route({
    id: "listQuotas",
    path: QUOTAS,
    summary: "List the prefix quotas and their use",
    description:
      "With key or prefix, lists only the quotas that limit those keys, and requires read " +
      "permission for them instead of an operator. If the keys are all in one child, a quota on " +
      "each child is listed as a quota of that child.",
    query: {
      ...commonParams,
      key: z.string().optional(),
      prefix: z.string().optional(),
      key_encoding: encoding.optional(),
    },
    paramDescriptions: { key: "only this key; not with prefix" },
    successes: { 200: json(quotas) },
    errors: [...READ_ERRORS, ...PREFIX_ERRORS, "NOT_ACCEPTABLE"],
    async handle({ service, call, query }) {
      const found = await service.space.quotas(call, selectedBy(query));
      const body = rowsJson(found, () => ({
        cluster: serializeRoom(service.space.room()),
        quotas: found.map(({ prefix, isPerChild, bytesMax, keysMax, fullest, ...use }) => ({
          ...serializePrefix(prefix),
          each_child: isPerChild,
          max_bytes: bytesMax,
          max_keys: keysMax,
          keys: use.keys,
          bytes: use.bytes,
          used: use.share,
          fullest: fullest && serializeChild(fullest),
        })),
      }));
      return { status: 200, headers: {}, body };
    },
  }),
  route({
    id: "setQuota",
    methods: ["put"],
    path: QUOTAS,
    summary: "Set a prefix quota",
    description:
      "A write that would grow the prefix beyond a limit fails with NO_SPACE. A prefix can have " +
      "one quota as a whole and one for each child. All quotas that cover a key apply.",
    body: z
      .strictObject({
        prefix: z.string(),
        key_encoding: encoding.optional(),
        each_child: z.boolean().default(false).describe("limit each child instead of their total"),
        max_bytes: limit.describe("the limit on live bytes, as GET /v1/usage counts them"),
        max_keys: limit,
      })
      .meta({
        id: "Quota",
        description: "A quota, with at least one limit.",
        if: { required: ["max_bytes"], properties: { max_bytes: { type: "integer" } } },
        else: { required: ["max_keys"], properties: { max_keys: { type: "integer" } } },
      }),
    successes: { 200: json(quotaChange) },
    errors: [...WRITE_ERRORS, ...PREFIX_ERRORS],
    example: { url: QUOTAS, body: { prefix: "tenants/", max_bytes: 1_000_000, max_keys: 10_000 } },
    handle(context) {
      const { each_child: isPerChild, max_bytes: bytesMax, max_keys: keysMax } = context.body;
      const prefix = prefixIn(context.body);
      return changeQuotas(context, { type: "set", prefix, isPerChild, bytesMax, keysMax });
    },
  }),
  route({
    id: "deleteQuota",
    methods: ["delete"],
    path: QUOTAS,
    summary: "Delete the quotas of a prefix",
    query: {
      ...commonParams,
      prefix: z.string().optional(),
      key_encoding: encoding.optional(),
      each_child: z.enum(["true", "false"], "use true or false").optional(),
    },
    paramDescriptions: {
      prefix: "the exact prefix of the quotas; required",
      each_child: "true: only the quota on each child; false: only the other; both by default",
    },
    successes: { 200: json(quotaChange) },
    errors: [...WRITE_ERRORS, ...PREFIX_ERRORS],
    example: { url: `${QUOTAS}?prefix=tenants/` },
    handle(context) {
      if (context.query.prefix === undefined)
        throw invalidParam("specify the prefix of the quotas");
      const [prefix, { each_child: eachChild }] = [prefixIn(context.query), context.query];
      if (eachChild === undefined) return changeQuotas(context, { type: "delete", prefix });
      return changeQuotas(context, { type: "deleteOne", prefix, isPerChild: eachChild === "true" });
    },
  }),
];

async function changeQuotas(
  { service, call }: RouteContext,
  change: PrefixQuotaChange,
): Promise<HttpResponse> {
  const done = await service.write({ type: "prefixQuota", change }, call);
  return jsonResponse({ deleted: done.deleted }, replayHeaders(done));
}

function prefixIn(given: {
  readonly prefix?: string | undefined;
  readonly key_encoding?: z.output<typeof encoding> | undefined;
}): Key {
  return parsePrefix(given.prefix ?? "", given.key_encoding);
}

function selectedBy(
  query: Parameters<typeof prefixIn>[0] & { readonly key?: string | undefined },
): Child | null {
  const { key, prefix, key_encoding: keyEncoding } = query;
  if (key === undefined)
    return prefix === undefined ? null : { prefix: prefixIn(query), isKey: false };
  if (prefix !== undefined) throw invalidParam("give a key or a prefix, not both");
  return { prefix: parseKey(key, keyEncoding), isKey: true };
}

function serializeRoom({ freeBytes, countsHistory, keyBytes, leaseBytes }: Room) {
  return {
    free_bytes: freeBytes,
    counts_history: countsHistory,
    key_bytes: keyBytes,
    lease_bytes: leaseBytes,
  };
}

function rowsJson(rows: readonly { readonly prefix: Key }[], make: () => unknown) {
  const bytes = rows.reduce((sum, { prefix }) => sum + ROW_BYTES + prefix.length, 0);
  return serializeJson(bytes, make);
}

function serializePrefix(name: string) {
  const { key: prefix, ...ofKey } = serializeKey(name as Key);
  return { prefix, ...ofKey };
}

function serializeChild({ prefix, isKey }: Child) {
  return { ...serializePrefix(prefix), is_key: isKey };
}

function serializeUsage({ keys, bytes, historyBytes }: Usage) {
  return { keys, bytes, history_bytes: historyBytes };
}

function serializeClient(name: string) {
  const client = addressOf(name);
  return {
    client,
    ...(name !== client && { user: byteStringToText(name.slice(client.length + 1)) }),
  };
}

function serializeTop(by: TrafficGroup, { rows, missing }: TopReport): z.input<typeof top> {
  return {
    window_ms: WINDOW_MS,
    rows: rows.map(({ name, reads, writes, readBytes, writtenBytes }) => ({
      ...(by === "prefix" ? serializePrefix(name) : serializeClient(name)),
      requests: reads + writes,
      reads,
      writes,
      bytes: readBytes + writtenBytes,
      read_bytes: readBytes,
      written_bytes: writtenBytes,
    })),
    missing: [...missing],
  };
}
