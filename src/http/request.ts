/** Reads the URL and the headers of a request: key, parameters and conditions. */
import { isUtf8 } from "node:buffer";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { unescape } from "node:querystring";
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import { ABSENT, type Condition, EXISTS } from "../core/kv/commands/compare.ts";
import { IDEMPOTENCY_KEY_MAX } from "../core/kv/commands/command.ts";
import { isIdempotencyKey } from "../core/kv/commands/validate.ts";
import type { AuthInfo } from "../core/kv/auth/users.ts";
import { type Key, keyFromBytes } from "../core/kv/mvcc/key.ts";
import { prefixRange } from "../core/kv/mvcc/query.ts";
import type { AuditAction } from "../service/audit.ts";
import { commonNameOf } from "../lib/tls.nodejs.ts";
import type { Call } from "../net/request/call.ts";
import type { RequestScope } from "../net/request/scope.ts";
import { parseCredentials } from "../service/auth/credentials.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { KvService } from "../service/kv-service.ts";
import { Client } from "../net/listener/client.ts";
import { weightOf } from "../net/listener/http-message.ts";
import { noRoute } from "./errors.ts";
import { ERROR_CHARS_MAX, PATH_KEY_BYTES_MAX, WAIT_MAX_MS } from "./limits.ts";
import type { Millis } from "../lib/clock.ts";
import { TIMEOUT_MAX_MS } from "../lib/timeouts.ts";

/** Returns the path and query, neither decoded nor normalized. */
export function urlOf({ raw }: FastifyRequest): string {
  return raw.url ?? "/"; // Always set on a server's requests.
}

/** The path without the query. */
export function pathOf(url: string): string {
  const query = url.indexOf("?");
  return query === -1 ? url : url.slice(0, query);
}

/** All values of a header. Node.js keeps only the first of a header that must not be repeated. */
export function valuesOf({ rawHeaders }: IncomingMessage, name: string): string[] {
  const isWanted = (given = "") => given.length === name.length && given.toLowerCase() === name;
  return rawHeaders.filter((_, at) => at % 2 === 1 && isWanted(rawHeaders[at - 1]));
}

/** A path that needs no decoding. */
const PLAIN = /^[!-$&-~]+$/;

/**
 * Reads the key from a path, after `prefix`. One slash at the end is not part of the key. Escapes
 * are decoded, so `%2F` is a slash in the key. Keys are not file paths: `..` and `//` have no
 * special meaning. Throws ServiceError if there is no valid key.
 */
export function keyFromPath(path: string, prefix: string): Key {
  if (!path.startsWith(prefix)) throw noRoute();
  const end = path.endsWith("/") && path.length > prefix.length ? path.length - 1 : path.length;
  const text = path.slice(prefix.length, end);
  const key = PLAIN.test(text) ? (text as Key) : keyFromBytes(unescaped(text));
  if (key.length === 0)
    throw new ServiceError("INVALID_KEY", "the key is empty: GET /v1/kv lists keys");
  if (key.length > PATH_KEY_BYTES_MAX) {
    const most = `a key in a path has at most ${PATH_KEY_BYTES_MAX} bytes`;
    throw new ServiceError("KEY_TOO_LONG", `${most}, and this one has ${key.length}`);
  }
  return key;
}

/** Decodes percent-escapes to bytes. All other characters of a URL are ASCII. */
function unescaped(text: string): Uint8Array {
  if (/%(?![0-9a-f]{2})/i.test(text))
    throw invalidPathKey("a % must be followed by two hex digits");
  const byteOf = (_: string, digits: string) => String.fromCharCode(Number.parseInt(digits, 16));
  const key = Buffer.from(text.replace(/%(..)/g, byteOf), "latin1");
  if (!isUtf8(key)) throw invalidPathKey("it is not UTF-8");
  return key;
}

function invalidPathKey(why: string): ServiceError {
  return new ServiceError("INVALID_KEY", `the key in the path is invalid: ${why}`);
}

/** Creates the error for an invalid parameter or field, truncating a long message. */
export function invalidParam(text: string): ServiceError {
  const isShort = text.length <= ERROR_CHARS_MAX;
  return new ServiceError("INVALID_PARAM", isShort ? text : `${text.slice(0, ERROR_CHARS_MAX)}…`);
}

/**
 * Reads the parameters of a URL. Refuses unknown and repeated ones, so that a misspelled condition
 * is not ignored. Throws ServiceError INVALID_PARAM.
 */
export function parseQuery<Schema extends z.ZodObject>(
  url: string,
  schema: Schema,
): z.output<Schema> {
  const mark = url.indexOf("?");
  const result = schema.safeParse(mark === -1 ? {} : split(url.slice(mark + 1)));
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  if (issue?.code === "unrecognized_keys") {
    throw invalidParam(`unknown parameter ${issue.keys.map((name) => `"${name}"`).join(", ")}`);
  }
  throw invalidParam(`the parameter "${issue?.path.join(".")}" is invalid: ${issue?.message}`);
}

function split(query: string): Readonly<Record<string, string>> {
  const given = new Map<string, string>();
  for (const part of query.split("&")) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    const name = decode(equals === -1 ? part : part.slice(0, equals));
    if (given.has(name)) throw invalidParam(`the parameter "${name}" is given twice`);
    given.set(name, equals === -1 ? "" : decode(part.slice(equals + 1)));
  }
  return Object.fromEntries(given);
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    throw invalidParam("the query has an invalid percent-encoding");
  }
}

/**
 * Authenticates the request. Resolves to null if authentication is disabled, and rejects with a
 * ServiceError if the credentials are missing or invalid.
 */
export async function authenticate(
  { authenticator, permissions }: Pick<KvService, "authenticator" | "permissions">,
  request: FastifyRequest,
): Promise<AuthInfo | null> {
  if (!authenticator.isEnabled) return null;
  const { raw, headers } = request;
  const client = Client.of(raw.socket).address;
  const author = await authenticator.identify({
    credentials: parseCredentials(headers.authorization, commonNameOf(raw.socket)),
    client,
  });
  permissions.requireUser({ author, client }, () => attemptOf(request));
  return author;
}

const AUDITED_PATH_MAX = 128;

/** Describes a request that is refused before its route has parsed it, for the audit log. */
function attemptOf(request: FastifyRequest): AuditAction {
  const url = urlOf(request);
  const path = pathOf(url);
  const { method } = request;
  const query = new URLSearchParams(url.slice(path.length));
  const inPath = /^\/(?:v1\/kv|keys)\/(.+?)\/?$/.exec(path)?.[1];
  const key = inPath === undefined ? query.get("key") : unescape(inPath);
  const name = key ?? query.get("prefix");
  if (name === null)
    return { action: "ask", about: `${method} ${path.slice(0, AUDITED_PATH_MAX)}` };
  const bytes = keyFromBytes(
    Buffer.from(name, query.get("key_encoding") === "base64" ? "base64" : "utf8"),
  );
  const action = method === "DELETE" ? "delete" : ["GET", "HEAD"].includes(method) ? "read" : "put";
  return { action, range: key === null ? prefixRange(bytes) : { key: bytes } };
}

interface CallSettings {
  /** The query parameter, in milliseconds. */
  readonly timeout: number | undefined;
  /** The timeout if the request sets none. */
  readonly defaultMs: number;
  /** If false, a malformed `Idempotency-Key` is ignored. */
  readonly checksKey: boolean;
}

/** Builds the call context that service methods take, and sets the scope's deadline. */
export function createCall(
  { method, headers }: FastifyRequest,
  { author, client, scope }: Pick<Call, "author" | "client"> & { readonly scope: RequestScope },
  { timeout, defaultMs, checksKey }: CallSettings,
): Call {
  const forward = headers["quorate-forward"];
  if (forward !== undefined && forward !== "never") {
    throw invalidParam('Quorate-Forward can only be "never"');
  }
  const deadline = (performance.now() + (timeoutOf(headers, timeout) ?? defaultMs)) as Millis;
  scope.deadline = deadline;
  return {
    deadline,
    scope,
    // Reads need no deduplication.
    idempotencyKey:
      method === "GET" || method === "HEAD" ? null : idempotencyKeyOf(headers, checksKey),
    mayForward: forward === undefined,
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
  const ms = typeof inHeader === "string" && /^\d{1,5}$/.test(inHeader) ? Number(inHeader) : 0;
  if (ms >= 1 && ms <= TIMEOUT_MAX_MS) return ms;
  throw invalidParam(`Quorate-Timeout-Ms must be a whole number from 1 to ${TIMEOUT_MAX_MS}`);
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

/** Whether the client wants a stream of events. */
export function acceptsEvents({ accept }: IncomingHttpHeaders): boolean {
  const weight = weightOf("text/event-stream", accept);
  return weight > 0 && weight >= weightOf("application/json", accept);
}

/** Whether the client wants the bytes of a value, and not JSON. */
export function acceptsOnlyBytes({ accept }: IncomingHttpHeaders): boolean {
  return weightOf("application/octet-stream", accept) > 0 && !weightOf("application/json", accept);
}

/** The time in `Prefer: wait=<seconds>` (RFC 7240); 0 if it is missing or malformed. */
export function preferredWaitMs({ prefer }: IncomingHttpHeaders): number {
  if (prefer === undefined) return 0;
  const seconds = String(prefer)
    .split(/[,;]/)
    .map((preference) => /^wait\s*=\s*"?(\d{1,9})"?$/i.exec(preference.trim())?.[1])
    .find((digits) => digits !== undefined);
  return Math.min(Number(seconds ?? 0) * 1_000, WAIT_MAX_MS);
}

/** The value of `If-Match` or `If-None-Match`: a mod revision, or `*` for any existing key. */
export type ETagCondition = number | "*" | undefined;

/** Reads both conditions. ETags are mod revisions, which are never used twice. */
export function parseETagConditions(headers: IncomingHttpHeaders): {
  readonly match: ETagCondition;
  readonly noneMatch: ETagCondition;
} {
  return {
    match: readTag("If-Match", headers["if-match"]),
    // If-None-Match uses weak comparison (RFC 9110). Compressing proxies make ETags weak.
    noneMatch: readTag("If-None-Match", headers["if-none-match"]?.replace(/^W\/(?=")/, "")),
  };
}

function readTag(name: string, text: string | undefined): ETagCondition {
  if (text === undefined || text === "*") return text;
  if (text.startsWith("W/")) throw invalidParam(`${name}: weak ETags are not supported`);
  const [, digits] = /^"([1-9]\d{0,15})"$/.exec(text) ?? [];
  const revision = digits === undefined ? Number.NaN : Number(digits);
  if (Number.isSafeInteger(revision)) return revision;
  throw invalidParam(`${name} must be * or one ETag of this server, such as "812", in quotes`);
}

/**
 * The conditions of a write. They are part of its command, and are checked when it is applied.
 * `version` 0: the key must not exist.
 */
export function writeConditions(
  headers: IncomingHttpHeaders,
  version: number | undefined,
): readonly Condition[] {
  const { match, noneMatch } = parseETagConditions(headers);
  const conditions: Condition[] = [];
  if (match === "*") conditions.push(EXISTS);
  else if (match !== undefined) {
    conditions.push({ target: "modRevision", relation: "=", number: match });
  }
  if (noneMatch === "*") conditions.push(ABSENT);
  else if (noneMatch !== undefined) {
    conditions.push({ target: "modRevision", relation: "!=", number: noneMatch });
  }
  if (version !== undefined) {
    conditions.push({ target: "version", relation: "=", number: version });
  }
  return conditions;
}
