/** The errors of the client. */

/** `not_applied`: certainly nothing was changed, now and later. `unknown`: it may have been. */
export type Outcome = "not_applied" | "unknown";

export interface ErrorFacts {
  readonly code: string;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  /** Left out: no node answered. */
  readonly status?: number;
  readonly details?: Readonly<Record<string, unknown>>;
  readonly cause?: unknown;
}

/**
 * The only error of the client, except for a TypeError after wrong use, and the reason of an
 * AbortSignal. The message is one line.
 */
export class QuorateError extends Error {
  override readonly name = "QuorateError";
  /**
   * A code of the servers, such as `VERSION_MISMATCH`, or one of the client: `UNREACHABLE` (no
   * endpoint takes connections), `NO_ANSWER` (none answered in time, or the connection broke),
   * `BAD_ANSWER` (the answer is not from a Quorate node), `NOT_JSON` (a value is something else),
   * `LOCK_LOST`, `LEASE_LOST` (they could not be renewed in time) and `CLOSED` (the client was
   * closed).
   */
  readonly code: string;
  readonly outcome: Outcome;
  /** Whether the same request may succeed a little later. The client has retried already. */
  readonly retryable: boolean;
  /** The HTTP status; 0: no node answered. */
  readonly status: number;
  /** More facts, by the names that the servers give them, such as `version` and `mod_revision`. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(message: string, facts: ErrorFacts) {
    super(message, facts.cause === undefined ? {} : { cause: facts.cause });
    this.code = facts.code;
    this.outcome = facts.outcome;
    this.retryable = facts.retryable;
    this.status = facts.status ?? 0;
    this.details = facts.details ?? {};
  }
}

const TRANSIENT_STATUSES = new Set([408, 429, 500, 502, 503, 504]);

/** Whether another node, or the same one a little later, may answer otherwise. */
export function isTransient({ code, status }: QuorateError): boolean {
  // A node that was removed refuses permanently, but the other nodes do not.
  if (code === "MEMBER_REMOVED") return true;
  return code !== "CLOSED" && (status === 0 || TRANSIENT_STATUSES.has(status));
}

/** The error that a response body describes; BAD_ANSWER if it describes none. */
export function errorIn(status: number, body: string): QuorateError {
  const { code, error, outcome, retryable, details } = parseObject(body);
  if (typeof code !== "string" || typeof error !== "string") return badAnswer(status);
  return new QuorateError(`${code}: ${error}`, {
    code,
    outcome: outcome === "not_applied" ? outcome : "unknown",
    retryable: retryable === true,
    status,
    details: isObject(details) ? details : {},
  });
}

/** For an answer that is not from a Quorate node. */
export function badAnswer(status: number, cause?: unknown): QuorateError {
  const facts = { code: "BAD_ANSWER", outcome: "unknown", retryable: false } as const;
  const message = `the response (status ${status}) is not from a Quorate node`;
  return new QuorateError(message, { ...facts, status, cause });
}

/** The JSON object in a text; an empty one if there is none. */
function parseObject(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : {};
  } catch {
    return {}; // Such as the error page of a proxy.
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
