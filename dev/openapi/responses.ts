/** Describes responses for the OpenAPI document: each status with its headers and body. */
import type { z } from "zod";
import type { ZodOpenApiResponseObject, ZodOpenApiResponsesObject } from "zod-openapi";
import { type Code, STATUS_CODES } from "../../src/http/errors.ts";
import { NODE_HEADERS, RESPONSE_HEADERS, type ResponseHeader } from "../../src/http/headers.ts";
import { REFUSALS } from "../../src/core/kv/commands/result.ts";
import { refusalError } from "../../src/service/refusals.ts";
import type { Operation } from "./requests.ts";
import { errorOf } from "./shared-schemas.ts";

const JSON_TYPE = "application/json";

/** The errors that are stored under an idempotency key, and replayed on a retry. */
const REPLAYED_ERRORS: ReadonlySet<Code> = new Set(
  REFUSALS.map((code) =>
    refusalError({ ok: false, code, revision: 0, current: null, isReplay: true }),
  )
    .filter(({ isReplay }) => isReplay)
    .map(({ code }) => code),
);

/** One possible response of an operation. */
export interface DescribedResponse {
  readonly status: number;
  readonly description: string;
  readonly headers: readonly ResponseHeader[];
  /** The body's schema by media type. Empty if there is no body. */
  readonly content: Readonly<Record<string, z.ZodType>>;
  /** The error codes. Empty for a success. */
  readonly codes: readonly Code[];
}

/** All possible responses of the operation, sorted by status. */
export function describeResponses(operation: Operation): readonly DescribedResponse[] {
  const successes = Object.entries(operation.successes).map(([status, success]) => {
    const headers = [...NODE_HEADERS, ...success.headers];
    if (operation.headers.includes("Idempotency-Key")) headers.push("Idempotency-Replayed");
    return { ...success, status: Number(status), headers, codes: [] };
  });
  const failures = [...errorsOf(operation)].map(([status, codes]) => {
    return failure(operation, status, codes);
  });
  return [...successes, ...failures].sort((a, b) => a.status - b.status);
}

/** The response headers, as shared components. */
export function responseHeaders() {
  const described = Object.entries(RESPONSE_HEADERS).map(([name, description]) => {
    return [name, { description, schema: { type: "string" as const } }] as const;
  });
  return Object.fromEntries(described);
}

/** The OpenAPI `responses` object of an operation. */
export function responsesOf(operation: Operation): ZodOpenApiResponsesObject {
  const responses: Record<string, ZodOpenApiResponseObject> = {};
  for (const response of describeResponses(operation)) {
    const { status, description, headers } = response;
    responses[status] = {
      description,
      headers: Object.fromEntries(
        headers.map((name) => [name, { $ref: `#/components/headers/${name}` }]),
      ),
      content: contentOf(response),
    };
  }
  return responses as ZodOpenApiResponsesObject;
}

/** The operation's error codes, grouped by status. */
function errorsOf({ errors }: Operation): ReadonlyMap<number, readonly Code[]> {
  const byStatus = new Map<number, Code[]>();
  for (const code of new Set(errors)) {
    const status = STATUS_CODES[code];
    byStatus.set(status, [...(byStatus.get(status) ?? []), code]);
  }
  // A request that needs the leader can ask for a redirect instead of being forwarded.
  if (errors.includes("NOT_LEADER")) byStatus.set(307, ["NOT_LEADER"]);
  return byStatus;
}

function failure(
  { headers: asked, errorHeaders = {} }: Operation,
  status: number,
  codes: readonly Code[],
): DescribedResponse {
  const headerNames = new Set<ResponseHeader>(NODE_HEADERS);
  if (status === 307) headerNames.add("Location");
  if (status === 401) headerNames.add("WWW-Authenticate");
  if (status === 429 || status === 503) headerNames.add("Retry-After");
  const isNamed = asked.includes("Idempotency-Key");
  if (isNamed && codes.some((code) => REPLAYED_ERRORS.has(code)))
    headerNames.add("Idempotency-Replayed");
  for (const code of codes) for (const name of errorHeaders[code] ?? []) headerNames.add(name);
  const headers = [...headerNames];
  const content = { [JSON_TYPE]: errorOf(codes) };
  return { status, description: codes.join(", "), headers, content, codes };
}

/** All errors share one schema, so a generated client has one type for them. */
function contentOf({ content, codes }: DescribedResponse) {
  if (codes.length === 0) {
    const described = Object.entries(content).map(([type, schema]) => [type, { schema }]);
    return Object.fromEntries(described);
  }
  return { [JSON_TYPE]: { schema: { $ref: "#/components/schemas/Error" } } };
}
