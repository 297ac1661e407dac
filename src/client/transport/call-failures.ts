/** The errors with which a call ends. */
import type { Call } from "./call.ts";
import type { Endpoint } from "./endpoint.ts";
import { type Outcome, QuorateError } from "../error.ts";

/**
 * The refusals that the cluster stores under an idempotency key. They prove that no attempt was
 * applied. Any other error can come from a node that has not looked at the key.
 */
const STORED_REFUSALS: ReadonlySet<string> = new Set([
  "KEY_NOT_FOUND",
  "LEASE_EXISTS",
  "LEASE_NOT_FOUND",
  "NOT_A_NUMBER",
  "PRECONDITION_FAILED",
  "REVISION_COMPACTED",
  "REVISION_IN_FUTURE",
  "TXN_FAILED",
  "VERSION_MISMATCH",
]);

/**
 * Combines the failures of all attempts into one error. An attempt with an unknown outcome may have
 * been applied, unless the last failure rules that out.
 */
export function combineFailures(
  failures: readonly QuorateError[],
  { kind }: Pick<Call, "kind">,
): QuorateError {
  const last = failures.at(-1);
  if (last === undefined) throw new TypeError("there was no failure");
  const isSettled = kind === "write" && STORED_REFUSALS.has(last.code);
  const decisive = isSettled ? [last] : failures;
  const isUnknown = kind !== "read" && decisive.some(({ outcome }) => outcome === "unknown");
  const { code, retryable, status, details } = last;
  const outcome = isUnknown ? "unknown" : "not_applied";
  if (failures.length === 1 && outcome === last.outcome) return last;
  const message = [...new Set(failures.map((failure) => failure.message))].join("; ");
  return new QuorateError(message, { code, outcome, retryable, status, details, cause: last });
}

export function timeoutError({ url }: Endpoint): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "unknown", retryable: true } as const;
  return new QuorateError(`${url}: the request timed out`, facts);
}

/** Restates the lack of a response to a request whose body was never completed. */
export function incompleteUploadError(cause: QuorateError): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "not_applied", retryable: true, cause } as const;
  return new QuorateError(`${cause.message} before the upload was complete`, facts);
}

export function closedError(outcome: Outcome): QuorateError {
  return new QuorateError("the client is closed", { code: "CLOSED", outcome, retryable: false });
}

export function queueTimeoutError(): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "not_applied", retryable: true } as const;
  const advice = "if the cluster is healthy, raise timeoutMs or maxConnections";
  const text = "the request timed out while it waited for a free connection";
  return new QuorateError(`${text}: ${advice}`, facts);
}
