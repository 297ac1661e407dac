/** Reads the timeout, idempotency key and forwarding rule of a request. */
import type { IncomingHttpHeaders } from "node:http";
import type { FastifyRequest } from "fastify";
import { IDEMPOTENCY_KEY_MAX } from "../core/kv/commands/command.ts";
import { isIdempotencyKey } from "../core/kv/commands/validate.ts";
import type { Call } from "../net/request/call.ts";
import type { RequestScope } from "../net/request/scope.ts";
import { invalidParam } from "./errors.ts";
import type { Millis } from "../lib/clock.ts";
import { TIMEOUT_MAX_MS } from "../lib/timeouts.ts";
import { commonParams } from "./params.ts";
import { pathOf, urlOf } from "./url.ts";

interface CallSettings {
  /** The query parameter, in milliseconds. */
  readonly timeout: number | undefined;
  /** The timeout if the request sets none. */
  readonly defaultMs: number;
  /** If false, a malformed `Idempotency-Key` is ignored. */
  readonly checksKey: boolean;
}

interface Requester extends Pick<Call, "author" | "client"> {
  readonly scope: RequestScope;
  /** Set if the request's own timeout began before its sign-in. */
  readonly sentDeadline?: number | undefined;
}

/** Builds the call context that service methods take, and sets the scope's deadline. */
export function createCall(
  { method, headers }: FastifyRequest,
  { author, client, scope, sentDeadline }: Requester,
  { timeout, defaultMs, checksKey }: CallSettings,
): Call {
  const forward = headers["quorate-forward"];
  if (forward !== undefined && forward !== "never") {
    throw invalidParam('Quorate-Forward can only be "never"');
  }
  const timeoutMs = timeoutOf(headers, timeout) ?? defaultMs;
  const deadline = (sentDeadline ?? performance.now() + timeoutMs) as Millis;
  scope.deadline = deadline;
  return {
    deadline,
    scope,
    // Reads need no deduplication.
    idempotencyKey:
      method === "GET" || method === "HEAD" ? null : idempotencyKeyOf(headers, checksKey),
    mayForward: forward === undefined,
    isFromConsole: headers["quorate-console"] !== undefined,
    author,
    client,
  };
}

/** The timeout that the request sets, if any. */
function timeoutOf(headers: IncomingHttpHeaders, inQuery: number | undefined): number | undefined {
  const inHeader = headers["quorate-timeout-ms"];
  if (inHeader === undefined) return inQuery;
  if (inQuery !== undefined)
    throw invalidParam("the timeout is given twice, as parameter and header");
  const ms = timeoutInHeader(headers);
  if (ms !== undefined) return ms;
  throw invalidParam(`Quorate-Timeout-Ms must be a whole number from 1 to ${TIMEOUT_MAX_MS}`);
}

/** Undefined if the header is missing or invalid. `createCall` rejects an invalid one. */
export function timeoutInHeader(headers: IncomingHttpHeaders): number | undefined {
  const text = headers["quorate-timeout-ms"];
  const ms = typeof text === "string" && /^\d{1,5}$/.test(text) ? Number(text) : 0;
  return ms >= 1 && ms <= TIMEOUT_MAX_MS ? ms : undefined;
}

/** When the request's own timeout ends if it begins now. Undefined if it has no valid timeout. */
export function sentDeadlineOf(request: FastifyRequest): number | undefined {
  const timeoutMs = timeoutInHeader(request.headers) ?? timeoutInUrl(urlOf(request));
  return timeoutMs === undefined ? undefined : performance.now() + timeoutMs;
}

/** A route parses its parameters only after the sign-in, and rejects invalid ones then. */
function timeoutInUrl(url: string): number | undefined {
  if (!url.includes("timeout=")) return undefined;
  const text = new URLSearchParams(url.slice(pathOf(url).length)).get("timeout");
  return commonParams.timeout.safeParse(text).data;
}

/** Returns the request's idempotency key, or null if it has none. */
function idempotencyKeyOf(headers: IncomingHttpHeaders, isChecked: boolean): string | null {
  const key = headers["idempotency-key"];
  if (key === undefined) return null;
  if (typeof key === "string" && isIdempotencyKey(key)) return key;
  if (!isChecked) return null;
  throw invalidParam(
    `Idempotency-Key must be 1 to ${IDEMPOTENCY_KEY_MAX} visible ASCII characters, given once`,
  );
}
