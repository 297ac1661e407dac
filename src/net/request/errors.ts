/**
 * The service's error codes, and the outcome that each implies for a write. The messages for
 * rejected commands and watches are in src/service.
 */

/**
 * Whether a failed write was applied. `not_applied`: it was not, and never will be. `unknown`: it
 * may have been applied, or may still be.
 */
export type FailureOutcome = "not_applied" | "unknown";

interface ErrorDefinition {
  /** The HTTP status. */
  readonly status: number;
  readonly outcome: FailureOutcome;
  /** Whether the same request may succeed a little later. */
  readonly retryable: boolean;
}

const refused = (status: number): ErrorDefinition => ({
  status,
  outcome: "not_applied",
  retryable: false,
});
const transient = (status: number): ErrorDefinition => ({
  status,
  outcome: "not_applied",
  retryable: true,
});
/** The client must decide whether to repeat the write, as it may then be applied twice. */
const unknown = (status: number): ErrorDefinition => ({
  status,
  outcome: "unknown",
  retryable: false,
});

export const ERROR_DEFINITIONS = {
  // The request is invalid.
  INVALID_REQUEST: refused(400),
  INVALID_VALUE: refused(400),
  INVALID_KEY: refused(400),
  INVALID_PARAM: refused(400),
  KEY_TOO_LONG: refused(414),
  VALUE_TOO_LARGE: refused(413),
  // The state of the store or the cluster does not allow the request.
  KEY_NOT_FOUND: refused(404),
  VERSION_MISMATCH: refused(409),
  PRECONDITION_FAILED: refused(412),
  REVISION_COMPACTED: refused(410),
  REVISION_IN_FUTURE: refused(400),
  LEASE_NOT_FOUND: refused(404),
  MEMBER_NOT_FOUND: refused(404),
  MEMBER_EXISTS: refused(409),
  UNSAFE_CHANGE: refused(409),
  CONFIG_CHANGE_IN_PROGRESS: transient(409),
  MEMBER_REMOVED: transient(410),
  LEASE_EXISTS: refused(409),
  NOT_A_NUMBER: refused(409),
  // Authentication or authorization failed.
  AUTH_REQUIRED: refused(401),
  AUTH_OUTDATED: refused(401),
  INVALID_TOKEN: refused(401),
  WRONG_PASSWORD: refused(401),
  PERMISSION_DENIED: refused(403),
  // A change to users or roles is not possible.
  AUTH_NOT_ENABLED: refused(409),
  USER_EXISTS: refused(409),
  USER_NOT_FOUND: refused(404),
  ROLE_EXISTS: refused(409),
  ROLE_NOT_FOUND: refused(404),
  ROLE_NOT_GRANTED: refused(404),
  PERMISSION_NOT_GRANTED: refused(404),
  TOKEN_NOT_FOUND: refused(404),
  ROOT_NOT_FOUND: refused(409),
  ROOT_WITHOUT_ROLE: refused(409),
  ROOT_PROTECTED: refused(409),
  TOO_MANY_USERS: refused(409),
  NO_SPACE: refused(507),
  LOCK_HELD: transient(409),
  IDEMPOTENCY_CONFLICT: refused(409),
  // The node or the cluster cannot serve the request now.
  NO_LEADER: transient(503),
  NOT_LEADER: transient(503),
  NOT_READY: transient(503),
  OVERLOADED: transient(503),
  TOO_MANY_WATCHERS: transient(429),
  TOO_MANY_REQUESTS: transient(429),
  TOO_STALE: transient(503),
  SHUTTING_DOWN: transient(503),
  CORRUPT: transient(503),
  IMPORT_IN_PROGRESS: transient(503),
  READ_TIMEOUT: transient(504),
  REVISION_NOT_REACHED: transient(504),
  // The write may have been applied.
  COMMIT_TIMEOUT: unknown(504),
  FORWARD_FAILED: unknown(504),
  INTERNAL: unknown(500),
} as const satisfies Record<string, ErrorDefinition>;

export type ErrorCode = keyof typeof ERROR_DEFINITIONS;

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(ERROR_DEFINITIONS, text);
}

/** Additional fields of the error response. */
export type ErrorDetails = Readonly<Record<string, string | number | boolean | null>>;

interface ServiceErrorOptions {
  readonly details?: ErrorDetails;
  readonly cause?: Error;
  readonly isReplay?: boolean;
  /** Overrides the code's default, for a request that is safe to repeat or can never succeed. */
  readonly retryable?: boolean;
}

/** A request that failed, or whose outcome is unknown. The message is for the client's user. */
export class ServiceError extends Error {
  override readonly name = "ServiceError";
  readonly code: ErrorCode;
  readonly details: ErrorDetails;
  /** Whether this is the stored result of an earlier request with the same idempotency key. */
  readonly isReplay: boolean;
  readonly retryable: boolean;

  constructor(code: ErrorCode, message: string, options: ServiceErrorOptions = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
    this.isReplay = options.isReplay ?? false;
    this.retryable = options.retryable ?? ERROR_DEFINITIONS[code].retryable;
  }

  get outcome(): FailureOutcome {
    return ERROR_DEFINITIONS[this.code].outcome;
  }
}

/** For `catch` blocks. Rethrows any other error, because it indicates a bug. */
export function asServiceError(error: unknown): ServiceError {
  if (error instanceof ServiceError) return error;
  throw error;
}

/** The client did not allow forwarding, so it must send its request to the leader. */
export class NotLeaderError extends ServiceError {
  /** The leader's client URL, or null if it is unknown. */
  readonly leaderUrl: string | null;

  constructor(leader: string, leaderUrl: string | null) {
    const where = leaderUrl === null ? ", at an unknown address" : "";
    super("NOT_LEADER", `the leader is ${leader}${where}`);
    this.leaderUrl = leaderUrl;
  }
}

/** The node will not become ready by itself. The message tells the operator what to do. */
export class NeedsOperatorError extends ServiceError {
  constructor(message: string) {
    super("NOT_READY", message);
  }
}

/** A password has waited too long for its check. */
export class SignInTimeoutError extends ServiceError {
  constructor() {
    const text = "the password was not checked in time: too many users are signing in at once";
    super("READ_TIMEOUT", text);
  }
}
