/** Gives a write its idempotency key, and takes it away if the cluster cannot store it. */
import { randomUUID } from "node:crypto";
import { latestRetryOf, type PendingCall } from "./attempts.ts";
import type { Call } from "./call.ts";
import { recentNow } from "../clock.ts";
import type { QuorateError } from "../error.ts";

const HEADER = "idempotency-key";

export function withIdempotencyKey(call: Call): Call {
  if (call.kind !== "write") return call;
  return { ...call, headers: { ...call.headers, ...newKeyHeader() } };
}

/** With this header, parallel attempts of one renewal share a log entry. */
export function newKeyHeader(): Readonly<Record<string, string>> {
  return { [HEADER]: randomUUID() };
}

/**
 * Whether a write may be sent without its key after `error`. An attempt that is still running
 * counts as a failure with an unknown outcome, so it rules that out.
 */
export function mayOmitKey(pending: PendingCall, error: QuorateError): boolean {
  if (pending.call.kind !== "write" || error.details["idempotency_cache_full"] !== true) {
    return false;
  }
  const isUnapplied = [...pending.failures, error].every((each) => each.outcome === "not_applied");
  return isUnapplied && recentNow() < latestRetryOf(pending);
}

/** Without its key, a write must not reach a node twice. */
export function withoutIdempotencyKey(call: Call): Call {
  const { [HEADER]: _key, ...headers } = call.headers ?? {};
  return { ...call, kind: "once", headers };
}
