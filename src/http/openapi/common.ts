/** The headers, errors and responses that many routes share. */
import { z } from "zod";
import type { Code } from "../errors.ts";
import type { RequestHeader, ResponseHeader } from "../headers.ts";

/** A successful response. */
export interface Success {
  readonly description: string;
  readonly headers: readonly ResponseHeader[];
  /** The schema of the body by media type; empty: there is no body. */
  readonly content: Readonly<Record<string, z.ZodType>>;
}

/** The errors that any request can fail with. */
export const COMMON_ERRORS: readonly Code[] = [
  "INVALID_REQUEST",
  "INVALID_PARAM",
  "TLS_REQUIRED",
  "CERTIFICATE_REFUSED",
  "ORIGIN_NOT_ALLOWED",
  "HOST_NOT_ALLOWED",
  "INCOMPLETE_BODY",
  "REQUEST_TIMEOUT",
  "URL_TOO_LONG",
  "EXPECTATION_FAILED",
  "HEADERS_TOO_LARGE",
  "INTERNAL",
  "NOT_IMPLEMENTED",
];

/** The errors of routes that require a user when authentication is enabled. */
export const AUTH_ERRORS: readonly Code[] = [
  "AUTH_REQUIRED",
  "AUTH_OUTDATED",
  "INVALID_TOKEN",
  "WRONG_PASSWORD",
  "PERMISSION_DENIED",
  "TOO_MANY_REQUESTS",
];

/** The errors of a node that is not serving clients. */
export const NOT_SERVING_ERRORS: readonly Code[] = [
  "NOT_READY",
  "SHUTTING_DOWN",
  "CORRUPT",
  "MEMBER_REMOVED",
];

const DATA_ERRORS: readonly Code[] = [
  ...COMMON_ERRORS,
  ...NOT_SERVING_ERRORS,
  "NO_LEADER",
  "NOT_LEADER",
  "OVERLOADED",
];

export const READ_ERRORS: readonly Code[] = [
  ...DATA_ERRORS,
  "TOO_STALE",
  "READ_TIMEOUT",
  "REVISION_NOT_REACHED",
  "REVISION_IN_FUTURE",
  "REVISION_COMPACTED",
];

export const WRITE_ERRORS: readonly Code[] = [
  ...DATA_ERRORS,
  "IMPORT_IN_PROGRESS",
  "COMMIT_TIMEOUT",
  "FORWARD_FAILED",
];

const ANY: readonly RequestHeader[] = ["Request-Id"];
export const COMMON_REQUEST_HEADERS: readonly RequestHeader[] = [
  ...ANY,
  "Quorate-Forward",
  "Quorate-Timeout-Ms",
];
/** The request headers of membership changes, which are always forwarded to the leader. */
export const MEMBERSHIP_REQUEST_HEADERS: readonly RequestHeader[] = [...ANY, "Quorate-Timeout-Ms"];
export const IDEMPOTENT_WRITE_HEADERS: readonly RequestHeader[] = [
  ...COMMON_REQUEST_HEADERS,
  "Idempotency-Key",
];
export const NODE_REQUEST_HEADERS = ANY;

const STORE: readonly ResponseHeader[] = ["Quorate-Store-Revision", "Quorate-Consistency"];
export const READ_RESPONSE_HEADERS: readonly ResponseHeader[] = [
  ...STORE,
  "Quorate-Last-Contact-Ms",
];
const KEY: readonly ResponseHeader[] = ["ETag", "Quorate-Version", "Quorate-Revision"];
export const KEY_RESPONSE_HEADERS: readonly ResponseHeader[] = [
  ...READ_RESPONSE_HEADERS,
  ...KEY,
  "Quorate-Ttl-Ms",
];
export const PUT_RESPONSE_HEADERS: readonly ResponseHeader[] = [...STORE, ...KEY, "Quorate-Ttl-Ms"];
export const DELETE_RESPONSE_HEADERS: readonly ResponseHeader[] = [
  ...STORE,
  "Quorate-Version",
  "Quorate-Revision",
  "Quorate-Deleted",
];
export const TXN_RESPONSE_HEADERS: readonly ResponseHeader[] = [...STORE, "Quorate-Revision"];

/** The declaration shared by single-key reads at `/keys` and `/v1/kv`. */
export const KEY_READ = {
  paramDescriptions: {
    since: "wait for a change after this revision, or start an event stream after it",
  },
  headers: [
    ...COMMON_REQUEST_HEADERS,
    "Accept",
    "If-Match",
    "If-None-Match",
    "Last-Event-ID",
    "Prefer",
  ],
  errors: [
    ...READ_ERRORS,
    "TOO_MANY_WATCHERS",
    "KEY_NOT_FOUND",
    "PRECONDITION_FAILED",
    "NOT_ACCEPTABLE",
  ],
  // These errors include the headers of the read that caused them.
  errorHeaders: {
    KEY_NOT_FOUND: [...READ_RESPONSE_HEADERS, "Quorate-Version"],
    PRECONDITION_FAILED: KEY_RESPONSE_HEADERS,
  },
} as const;

export const KEY_DELETE = {
  methods: ["delete"],
  headers: [...IDEMPOTENT_WRITE_HEADERS, "If-Match", "If-None-Match"],
  errors: [...WRITE_ERRORS, "KEY_NOT_FOUND", "VERSION_MISMATCH", "PRECONDITION_FAILED"],
} as const;

export const KEY_PUT = {
  methods: ["put", "post"],
  headers: KEY_DELETE.headers,
  errors: [...KEY_DELETE.errors, "INVALID_VALUE", "LEASE_NOT_FOUND", "NO_SPACE"],
} as const;

const STREAM: readonly ResponseHeader[] = [
  "Quorate-Cluster-Id",
  "Quorate-Store-Revision",
  "X-Accel-Buffering",
];

/** Defines a named object schema, which becomes a component of the OpenAPI document. */
export function component<const Shape extends z.core.$ZodLooseShape>(
  id: string,
  description: string,
  fields: Shape,
) {
  return z.strictObject(fields).meta({ id, description });
}

/** A JSON response. */
export function json(
  schema: z.ZodType,
  headers: readonly ResponseHeader[] = [],
  description = "success",
): Success {
  return { description, headers, content: { "application/json": schema } };
}

/** A stream of events. */
export function eventStream(text: z.ZodType, headers: readonly ResponseHeader[] = []): Success {
  return {
    description: "a stream of events, until the client disconnects",
    headers: [...STREAM, ...headers],
    content: { "text/event-stream": text },
  };
}

/** A 304 response, which has no body. */
export function notModified(headers: readonly ResponseHeader[]): Success {
  const description = "the client's copy is current, or nothing changed during the wait";
  return { description, headers, content: {} };
}

/** A response with a content type other than JSON. */
export function text(
  type: string,
  headers: readonly ResponseHeader[],
  description: string,
): Success {
  return { description, headers, content: { [type]: z.string() } };
}
