/** The errors of the client. */
import type { ErrorCode } from "./error-code.ts";

/**
 * `not_applied`: the request has not taken effect and never will. `unknown`: it may take effect.
 * `applied`: it has taken effect, but its result is incomplete.
 */
export type Outcome = "not_applied" | "unknown" | "applied";

export interface ErrorFields {
  readonly code: ErrorCode;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  /** The HTTP status. Omitted if no node responded. */
  readonly status?: number;
  readonly details?: Readonly<Record<string, unknown>>;
  readonly cause?: unknown;
}

/**
 * The error type of the client. The only other errors are TypeError for invalid arguments, and the
 * reason of an AbortSignal. The message is one line.
 */
export class QuorateError extends Error {
  override readonly name = "QuorateError";
  /** A code of the server, such as `VERSION_MISMATCH`, or of the client, such as `NO_ANSWER`. */
  readonly code: ErrorCode;
  readonly outcome: Outcome;
  /** Whether the same request may succeed a little later. The client has retried already. */
  readonly retryable: boolean;
  /** The HTTP status, or 0 if no node responded. */
  readonly status: number;
  /** Additional fields with the server's names, such as `version` and `mod_revision`. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(message: string, facts: ErrorFields) {
    super(message, facts.cause === undefined ? {} : { cause: facts.cause });
    this.code = facts.code;
    this.outcome = facts.outcome;
    this.retryable = facts.retryable;
    this.status = facts.status ?? 0;
    this.details = facts.details ?? {};
  }
}

/** Returns the same error with another message. */
export function withMessage(error: QuorateError, message: string): QuorateError {
  const { code, outcome, retryable, status, details } = error;
  return new QuorateError(message, { code, outcome, retryable, status, details, cause: error });
}

const TRANSIENT_STATUSES = new Set([408, 429, 500, 502, 503, 504]);

/** Whether a retry, later or on another node, may succeed. */
export function isTransient({ code, status }: QuorateError): boolean {
  // This error is permanent for the removed node, but another node can serve the request.
  if (code === "MEMBER_REMOVED") return true;
  return code !== "CLOSED" && (status === 0 || TRANSIENT_STATUSES.has(status));
}

/** Parses an error response. Returns a BAD_ANSWER error if the body is not a Quorate error. */
export function parseError(status: number, body: string): QuorateError {
  const { code, error, outcome, retryable, details } = parseObject(body);
  if (typeof code !== "string" || typeof error !== "string") return badResponseError(status);
  return new QuorateError(`${code}: ${error}`, {
    code,
    outcome: outcome === "not_applied" ? outcome : "unknown",
    retryable: retryable === true,
    status,
    details: isObject(details) ? details : {},
  });
}

/** Creates the error for a response that is not from a Quorate node. */
export function badResponseError(status: number, cause?: unknown): QuorateError {
  const facts = { code: "BAD_ANSWER", outcome: "unknown", retryable: false } as const;
  const message = `the response (status ${status}) is not from a Quorate node`;
  return new QuorateError(message, { ...facts, status, cause });
}

/** Parses a JSON object. Returns an empty object for any other input. */
function parseObject(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : {};
  } catch {
    return {}; // For example, the HTML error page of a proxy.
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
