/**
 * The codes of the service's errors, and what each of them says about a write. For refused commands
 * and watches, refusals.ts has the texts.
 */

/**
 * Whether a failed write was applied. `not_applied`: it was not, and never will be. `unknown`: it
 * may have been applied, or may still be.
 */
export type FailureOutcome = "not_applied" | "unknown";

interface Meaning {
  readonly outcome: FailureOutcome;
  /** Whether the same request may succeed a little later. */
  readonly retryable: boolean;
}

const REFUSED: Meaning = { outcome: "not_applied", retryable: false };
const LATER: Meaning = { outcome: "not_applied", retryable: true };
/** The client must decide whether to repeat the write, as it may then be applied twice. */
const UNKNOWN: Meaning = { outcome: "unknown", retryable: false };

const MEANINGS = {
  // The request is invalid.
  INVALID_REQUEST: REFUSED,
  INVALID_VALUE: REFUSED,
  INVALID_KEY: REFUSED,
  INVALID_PARAM: REFUSED,
  KEY_TOO_LONG: REFUSED,
  VALUE_TOO_LARGE: REFUSED,
  // The state of the store or the cluster does not allow the request.
  KEY_NOT_FOUND: REFUSED,
  VERSION_MISMATCH: REFUSED,
  PRECONDITION_FAILED: REFUSED,
  REVISION_COMPACTED: REFUSED,
  REVISION_IN_FUTURE: REFUSED,
  LEASE_NOT_FOUND: REFUSED,
  MEMBER_NOT_FOUND: REFUSED,
  MEMBER_EXISTS: REFUSED,
  UNSAFE_CHANGE: REFUSED,
  CONFIG_CHANGE_IN_PROGRESS: LATER,
  MEMBER_REMOVED: LATER,
  LEASE_EXISTS: REFUSED,
  NOT_A_NUMBER: REFUSED,
  // Who the client is, or what it may do, does not allow the request.
  AUTH_REQUIRED: REFUSED,
  AUTH_OUTDATED: REFUSED,
  INVALID_TOKEN: REFUSED,
  WRONG_PASSWORD: REFUSED,
  PERMISSION_DENIED: REFUSED,
  // The change of users is not possible.
  AUTH_NOT_ENABLED: REFUSED,
  USER_EXISTS: REFUSED,
  USER_NOT_FOUND: REFUSED,
  ROLE_EXISTS: REFUSED,
  ROLE_NOT_FOUND: REFUSED,
  ROLE_NOT_GRANTED: REFUSED,
  PERMISSION_NOT_GRANTED: REFUSED,
  TOKEN_NOT_FOUND: REFUSED,
  ROOT_NOT_FOUND: REFUSED,
  ROOT_WITHOUT_ROLE: REFUSED,
  ROOT_PROTECTED: REFUSED,
  TOO_MANY_USERS: REFUSED,
  NO_SPACE: REFUSED,
  LOCK_HELD: LATER,
  IDEMPOTENCY_CONFLICT: REFUSED,
  // The node or the cluster cannot serve the request now.
  NO_LEADER: LATER,
  NOT_LEADER: LATER,
  NOT_READY: LATER,
  OVERLOADED: LATER,
  TOO_MANY_WATCHERS: LATER,
  TOO_MANY_REQUESTS: LATER,
  TOO_STALE: LATER,
  SHUTTING_DOWN: LATER,
  CORRUPT: LATER,
  READ_TIMEOUT: LATER,
  REVISION_NOT_REACHED: LATER,
  // The write may have been applied.
  COMMIT_TIMEOUT: UNKNOWN,
  FORWARD_FAILED: UNKNOWN,
  INTERNAL: UNKNOWN,
} as const satisfies Record<string, Meaning>;

export type ErrorCode = keyof typeof MEANINGS;

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(MEANINGS, text);
}

/** More fields for the response. */
export type ErrorDetails = Readonly<Record<string, string | number | boolean | null>>;

interface About {
  readonly details?: ErrorDetails;
  readonly cause?: Error;
  readonly isReplay?: boolean;
}

/** A request that failed, or whose outcome is unknown. The message is for the client's user. */
export class ServiceError extends Error {
  override readonly name = "ServiceError";
  readonly code: ErrorCode;
  readonly details: ErrorDetails;
  /** This is the stored result of an earlier request with the same idempotency key. */
  readonly isReplay: boolean;

  constructor(code: ErrorCode, message: string, about: About = {}) {
    super(message, about.cause === undefined ? {} : { cause: about.cause });
    this.code = code;
    this.details = about.details ?? {};
    this.isReplay = about.isReplay ?? false;
  }

  get outcome(): FailureOutcome {
    return MEANINGS[this.code].outcome;
  }

  get retryable(): boolean {
    return MEANINGS[this.code].retryable;
  }
}

/** The client did not allow forwarding, so it must send its request to the leader. */
export class NotLeaderError extends ServiceError {
  /** The leader's URL for clients; null: unknown. */
  readonly leaderUrl: string | null;

  constructor(leader: string, leaderUrl: string | null) {
    const where = leaderUrl === null ? ", at an address not known here" : "";
    super("NOT_LEADER", `the leader is ${leader}${where}`);
    this.leaderUrl = leaderUrl;
  }
}
