/** The times of revisions, and the `at` parameter of reads. */
import { z } from "zod";
import { parseList } from "../../lib/parse.ts";
import { formatTime, oncePerSecond } from "../../lib/time.nodejs.ts";
import {
  json,
  READ_ERRORS,
  READ_RESPONSE_HEADERS,
  COMMON_REQUEST_HEADERS,
} from "../openapi/common.ts";
import { history } from "../openapi/responses.ts";
import { pastParams, readParams } from "../params.ts";
import { invalidParam } from "../errors.ts";
import { jsonResponse, readHeaders } from "../responses.ts";
import { type RouteContext, route, type QueryValues } from "../route.ts";
import { createReadCall } from "./long-poll.ts";

/** As many as fit into a URL. */
const REVISIONS_MAX = 400;

const revisions = z
  .string()
  .meta({ pattern: `^[0-9]{1,15}(,[0-9]{1,15}){0,${REVISIONS_MAX - 1}}$` })
  .transform((text) => parseList(text, (item) => (/^\d{1,16}$/.test(item) ? Number(item) : null)))
  .refine(
    (list) => list !== null && list.length <= REVISIONS_MAX && list.every(Number.isSafeInteger),
    `use up to ${REVISIONS_MAX} whole numbers, separated by commas`,
  )
  .describe(`up to ${REVISIONS_MAX} whole numbers`);

export const historyRoute = route({
  id: "getHistory",
  path: "/v1/history",
  summary: "Convert between revisions and times",
  description: "Also reports how far back the history reaches.",
  query: { ...readParams, ...pastParams, before: pastParams.at, revisions: revisions.optional() },
  headers: COMMON_REQUEST_HEADERS,
  successes: { 200: json(history, READ_RESPONSE_HEADERS) },
  errors: [...READ_ERRORS, "NOT_ACCEPTABLE"],
  example: { url: "/v1/history?revisions=1,2" },
  async handle(context) {
    const { service, query } = context;
    const { before } = query;
    if (before !== undefined && (query.at ?? query.revision) !== undefined)
      throw invalidParam('the parameter "before" cannot be used with "at" or "revision"');
    const revision = await (before === undefined
      ? revisionOf(context)
      : service.history.revisionBefore(before, createReadCall(context)));
    const wanted = { revision, others: query.revisions ?? [] };
    const reading = await service.history.describe(wanted, createReadCall(context));
    const { selected, others, oldestRevision, since } = reading.found;
    const format = oncePerSecond(formatTime);
    const body = {
      revision: selected.revision,
      time: serializeTime(selected.time),
      current_revision: reading.storeRevision,
      oldest_revision: oldestRevision,
      history_since: serializeTime(since),
      times: others.map(({ revision, time }) => ({ revision, time: serializeTime(time, format) })),
    };
    return jsonResponse(body, readHeaders(reading));
  },
});

/** The revision that `revision` or `at` selects, or null without them. Throws ServiceError. */
export async function revisionOf(
  context: RouteContext<QueryValues<typeof readParams & typeof pastParams>>,
): Promise<number | null> {
  const { at, revision = null } = context.query;
  if (at === undefined) return revision;
  if (revision !== null)
    throw invalidParam('the parameters "at" and "revision" cannot be used together');
  return context.service.history.revisionAt(at, createReadCall(context));
}

export function serializeTime(time: number | null, format = formatTime): string | null {
  return time === null ? null : format(time);
}
