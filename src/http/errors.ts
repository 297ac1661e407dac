/**
 * Maps errors to HTTP statuses and headers. The service's error codes are documented in
 * `src/net/request/errors.ts`.
 */
import {
  type ErrorCode,
  type FailureOutcome,
  ERROR_DEFINITIONS,
  ServiceError,
} from "../net/request/errors.ts";
import { ERROR_CHARS_MAX } from "./limits.ts";

/** The statuses of HTTP-specific errors. A request that fails with one has changed nothing. */
const HTTP_STATUS = {
  INVALID_JSON: 400,
  INCOMPLETE_BODY: 400,
  TLS_REQUIRED: 400,
  CERTIFICATE_REFUSED: 403,
  ORIGIN_NOT_ALLOWED: 403,
  ROUTE_NOT_FOUND: 404,
  METHOD_NOT_ALLOWED: 405,
  NOT_ACCEPTABLE: 406,
  REQUEST_TIMEOUT: 408,
  TXN_FAILED: 409,
  URL_TOO_LONG: 414,
  UNSUPPORTED_MEDIA_TYPE: 415,
  EXPECTATION_FAILED: 417,
  HOST_NOT_ALLOWED: 421,
  HEADERS_TOO_LARGE: 431,
  NOT_IMPLEMENTED: 501,
} as const;

/** The code of an error of this API. */
export type Code = ErrorCode | keyof typeof HTTP_STATUS;

export const STATUS_CODES = {
  ...HTTP_STATUS,
  ...Object.fromEntries(
    Object.entries(ERROR_DEFINITIONS).map(([code, { status }]) => [code, status]),
  ),
} as Readonly<Record<Code, number>>;

export type Headers = Readonly<Record<string, string>>;

/** The fields of an error besides its message. */
type ErrorFields = Pick<ServiceError, "outcome" | "retryable" | "details" | "isReplay">;

/** An HTTP-specific error, or a service error with response headers. */
export class HttpError extends Error implements ErrorFields {
  override readonly name = "HttpError";
  readonly code: Code;
  readonly headers: Headers;
  readonly outcome: FailureOutcome;
  readonly retryable: boolean;
  readonly details: ServiceError["details"];
  readonly isReplay: boolean;

  constructor(
    code: Code,
    message: string,
    about: Partial<ErrorFields> & { readonly headers?: Headers } = {},
  ) {
    super(message);
    this.code = code;
    this.headers = about.headers ?? {};
    this.outcome = about.outcome ?? "not_applied";
    this.retryable = about.retryable ?? code === "REQUEST_TIMEOUT";
    this.details = about.details ?? {};
    this.isReplay = about.isReplay ?? false;
  }
}

/** The errors that a request can fail with. Any other error is a bug. */
export type Failure = ServiceError | HttpError;

export function isFailure(error: unknown): error is Failure {
  return error instanceof ServiceError || error instanceof HttpError;
}

/** Returns a copy of the error with response headers. */
export function withHeaders(error: ServiceError, headers: Headers): HttpError {
  const { code, message, outcome, retryable, details, isReplay } = error;
  return new HttpError(code, message, { outcome, retryable, details, isReplay, headers });
}

/** Errors that Fastify and Node.js raise before a route is called. */
const FRAMEWORK_ERRORS: Readonly<Record<string, readonly [Code, string]>> = {
  FST_ERR_BAD_URL: ["INVALID_KEY", "the path has an invalid percent-encoding"],
  FST_ERR_MAX_PARAM_LENGTH: ["URL_TOO_LONG", "the URL is too long"],
  HPE_INVALID_URL: ["INVALID_KEY", "the URL has characters that must be percent-encoded"],
  HPE_HEADER_OVERFLOW: ["HEADERS_TOO_LARGE", "the headers are larger than 16 KiB"],
  HPE_CHUNK_EXTENSIONS_OVERFLOW: ["VALUE_TOO_LARGE", "the chunk extensions are too large"],
  HPE_INVALID_EOF_STATE: ["INCOMPLETE_BODY", "the request ended before it was complete"],
  ECONNRESET: ["INCOMPLETE_BODY", "the request ended before it was complete"],
  ERR_HTTP_REQUEST_TIMEOUT: ["REQUEST_TIMEOUT", "the request did not arrive in time"],
};

/** An error of Node's HTTP parser, with the bytes that it could not parse. */
export interface ParserError extends NodeJS.ErrnoException {
  readonly rawPacket?: unknown;
}

/** Converts an error to one that can be sent to the client. Returns null if it is a bug. */
export function asFailure(error: unknown): Failure | null {
  if (isFailure(error)) return error;
  const { code, statusCode } = error as { code?: unknown; statusCode?: unknown };
  const known = typeof code === "string" ? FRAMEWORK_ERRORS[code] : undefined;
  if (known !== undefined) return new HttpError(...known);
  if (typeof statusCode !== "number" || statusCode < 400 || statusCode >= 500) return null;
  return new ServiceError("INVALID_REQUEST", (error as Error).message);
}

export function noRoute(): HttpError {
  return new HttpError("ROUTE_NOT_FOUND", "there is no such route: GET /docs shows all routes");
}

/** The signatures of the PROXY protocol of load balancers, versions 1 and 2. */
const PROXY_PROTOCOL = /^(?:PROXY |\r\n\r\n\0\r\nQUIT\n)/;

/** Translates an error of Node's HTTP parser. */
export function asParserFailure(error: ParserError): Failure {
  const known = FRAMEWORK_ERRORS[error.code ?? ""];
  if (known !== undefined) return new HttpError(...known);
  const { rawPacket: bytes } = error;
  const isFromProxy =
    Buffer.isBuffer(bytes) && PROXY_PROTOCOL.test(bytes.toString("latin1", 0, 12));
  const what = isFromProxy
    ? "this is the PROXY protocol, not HTTP: turn it off in the load balancer"
    : "this is not a valid HTTP request";
  return new ServiceError("INVALID_REQUEST", what);
}

/** Creates the error for an invalid parameter or field, truncating a long message. */
export function invalidParam(text: string): ServiceError {
  const isShort = text.length <= ERROR_CHARS_MAX;
  return new ServiceError("INVALID_PARAM", isShort ? text : `${text.slice(0, ERROR_CHARS_MAX)}…`);
}
