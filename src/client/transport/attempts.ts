/** The state of a call across its attempts, and their timing. */
import type { Call, Lane, OwnConnection } from "./call.ts";
import { combineFailures } from "./call-failures.ts";
import { recentNow } from "../clock.ts";
import type { Wait } from "./connection-queue.ts";
import { isTransient, QuorateError } from "../error.ts";
import { connectTimeoutMs, type HttpRequest } from "./http-client.ts";
import { backoffMs } from "./retries.ts";

/** The minimum wait for an attempt before the next. Normally that is half of the remaining time. */
const ATTEMPT_MIN_MS = 1_000;
/**
 * The minimum time left for a retry. A retry that times out would turn a definite rejection into an
 * unknown outcome.
 */
const RETRY_MIN_MS = 100;
/** The same for a call that has waited for a connection, which suggests a slow link or node. */
const WAITED_MIN_MS = 1_000;
/** Neither minimum exceeds this fraction of the timeout. */
const TIME_LEFT_SHARE = 1 / 10;
/** How long a renewal or a release waits for a connection, as a fraction of its timeout. */
const URGENT_WAIT_SHARE = 1 / 8;
/**
 * How long a write is retried after an attempt with an unknown outcome. This is half of the minimum
 * time for which the cluster retains idempotency keys.
 */
export const WRITE_RETRY_MAX_MS = 30_000;
/** The maximum wait for one write attempt, which leaves time for a retry. */
const WRITE_ATTEMPT_MAX_MS = WRITE_RETRY_MAX_MS / 2;
/**
 * The longest time that the timeout header of a write is based on. A node may hold a write until
 * that timeout, and the cluster must then still have the idempotency key of a retry.
 */
export const WRITE_HOLD_MAX_MS = 2 * WRITE_RETRY_MAX_MS;
/** The longest timeout that a node accepts. */
const SERVER_TIMEOUT_MAX_MS = 60_000;
/** The codes of a handshake that was cut short. Unlike a refused one, the next may well succeed. */
const INTERRUPTIONS: ReadonlySet<unknown> = new Set([
  "ECONNRESET",
  "EPIPE",
  "ETIMEDOUT",
  "UND_ERR_CONNECT_TIMEOUT",
]);
/** The longest backoff of a release as a fraction of its timeout, so it tries until the end. */
const RELEASE_BACKOFF_SHARE = 1 / 10;
/** A crash of the leader can fail a call twice: at that node, and at one that forwards to it. */
const CRASH_CODES: ReadonlySet<unknown> = new Set(["NO_ANSWER", "FORWARD_FAILED"]);

/** An attempt that continues beside later ones. */
interface SlowAttempt {
  /** The index of its endpoint. */
  readonly node: number;
  /** Never rejects. */
  readonly ended: Promise<void>;
  /** Whether it has ended with an error that allows a retry. */
  hasFailed: boolean;
}

/** A call that has no response yet. */
export interface PendingCall<Body = unknown> {
  /** What the next attempt sends. */
  call: Call;
  readonly lane: Lane;
  readonly ownConnection: OwnConnection | undefined;
  /** The index of the endpoint of the latest attempt. */
  lastNode: number;
  readonly timeoutMs: number;
  /** The deadline of the call, by `now()`. */
  endsAt: number;
  readonly hedgeMs: number | undefined;
  readonly signal: AbortSignal;
  readonly failures: QuorateError[];
  /** The indexes of the endpoints that the latest attempts could not reach. */
  readonly unreachable: Set<number>;
  /** On a slow cluster, the first one ends first. */
  readonly slow: SlowAttempt[];
  /** Ends the call with the result of a slow attempt. */
  readonly late: { resolve(body: Body): void; reject(error: QuorateError): void };
}

/** The latest time, by `now()`, at which a retry may start. */
export function latestRetryOf({ endsAt, timeoutMs }: PendingCall): number {
  return endsAt - Math.min(RETRY_MIN_MS, timeoutMs * TIME_LEFT_SHARE);
}

/** The latest time, by `now()`, at which an attempt may start after a wait for a connection. */
export function latestStartOf(call: Pick<PendingCall, "endsAt" | "timeoutMs">): number {
  return call.endsAt - Math.min(WAITED_MIN_MS, call.timeoutMs * TIME_LEFT_SHARE);
}

/**
 * The backoff after the latest failure. A retry after a crash needs none, because the next node
 * holds the request until it knows the new leader.
 */
export function retryDelayMs({ failures, call, timeoutMs }: PendingCall): number {
  const code = failures.at(-1)?.code;
  const isFirstOfKind = failures.filter((each) => each.code === code).length === 1;
  if (isFirstOfKind && CRASH_CODES.has(code)) return 0;
  const longestMs = call.kind === "release" ? timeoutMs * RELEASE_BACKOFF_SHARE : undefined;
  return backoffMs(failures.length, longestMs);
}

/** Describes the wait of the next attempt for a connection. */
export function waitOf(pending: PendingCall): Wait {
  const { timeoutMs, signal, failures } = pending;
  const longestMs = mayExceedLimit(pending) ? timeoutMs * URGENT_WAIT_SHARE : timeoutMs;
  const until = Math.min(recentNow() + longestMs, latestStartOf(pending));
  return { until, signal, isRetry: failures.length > 0 };
}

/**
 * Whether the attempt starts after its wait, even without a free connection. With slow disks, the
 * renewals of many locks would otherwise not fit into their TTL. A repeat beside a running attempt
 * stays within the limit, and a suspend may have ended the call.
 */
export function mayExceedLimit(pending: PendingCall): boolean {
  const { lane, endsAt } = pending;
  if (lane !== "renewals" && lane !== "releases") return false;
  return runningAttemptsOf(pending).length === 0 && recentNow() < endsAt;
}

export function runningAttemptsOf({ slow }: PendingCall): SlowAttempt[] {
  return slow.filter(({ hasFailed }) => !hasFailed);
}

/** Waits until a running attempt ends. Resolves to whether another one may take its place. */
export async function mayReplaceAttempt(pending: PendingCall): Promise<boolean> {
  const running = runningAttemptsOf(pending);
  await Promise.race(running.map(({ ended }) => ended));
  return running.some(({ hasFailed }) => hasFailed) && recentNow() < latestRetryOf(pending);
}

/**
 * Whether a call is retried until its timeout, regardless of the retry budget and of nodes that
 * refuse connections. Otherwise a renewal would only wait for its attempt at a frozen node.
 */
export function isPersistent(pending: PendingCall): boolean {
  if (pending.call.kind === "release") return true;
  return pending.lane === "renewals" && runningAttemptsOf(pending).length > 0;
}

/** Whether each of the nodes has refused the connection, or still has an attempt of a renewal. */
export function hasTriedAll(pending: PendingCall, nodeCount: number): boolean {
  const running = pending.lane === "renewals" ? runningAttemptsOf(pending) : [];
  return new Set([...pending.unreachable, ...running.map(({ node }) => node)]).size === nodeCount;
}

/**
 * Whether a call that has reached no endpoint tries them all again after `delayMs`. It needs time
 * to spare, because an attempt that the deadline ends has an unknown outcome.
 */
export function mayConnectAgain(
  { failures, unreachable, endsAt }: PendingCall,
  { delayMs, clientTimeoutMs }: { readonly delayMs: number; readonly clientTimeoutMs: number },
): boolean {
  // The retry after a crash had no backoff, so a proxy had no time to restart.
  if (CRASH_CODES.has(failures.at(-unreachable.size - 1)?.code)) return true;
  const causes = failures
    .slice(-unreachable.size)
    .map(({ cause }) => cause as NodeJS.ErrnoException | undefined);
  const neededMs = delayMs + (unreachable.size + 1) * connectTimeoutMs(clientTimeoutMs);
  return causes.some((cause) => INTERRUPTIONS.has(cause?.code)) && recentNow() + neededMs < endsAt;
}

/** The deadline of a call after an attempt that a node may have applied at `sentAt` or later. */
export function retriesEndOf({ call, endsAt }: PendingCall, sentAt: number): number {
  return call.kind === "write" ? Math.min(endsAt, sentAt + WRITE_RETRY_MAX_MS) : endsAt;
}

/**
 * The timeout of the next attempt, and how long it runs alone without progress. A large write may
 * take all the remaining time, which `retriesEndOf` has limited after an unknown outcome.
 */
export function attemptTimes(
  pending: PendingCall,
  { isLarge }: { readonly isLarge: boolean },
): { timeoutMs: number; hedgeMs: number } {
  const { kind, waitMs = 0 } = pending.call;
  const timeoutMs = Math.ceil(Math.max(1, pending.endsAt - recentNow()));
  if (kind === "once") return { timeoutMs, hedgeMs: timeoutMs };
  const halfMs = Math.ceil(waitMs + Math.max((timeoutMs - waitMs) / 2, ATTEMPT_MIN_MS));
  const hedgeMs = Math.min(halfMs, pending.hedgeMs ?? halfMs);
  if (kind === "release") {
    // The retry budget does not apply, so the doubling limits the attempts in progress.
    return { timeoutMs, hedgeMs: Math.min(hedgeMs, ATTEMPT_MIN_MS * 2 ** pending.slow.length) };
  }
  if (kind === "write") {
    return {
      timeoutMs: isLarge ? timeoutMs : Math.min(timeoutMs, WRITE_RETRY_MAX_MS),
      hedgeMs: Math.min(hedgeMs, WRITE_ATTEMPT_MAX_MS),
    };
  }
  // Without an idempotency key, an attempt that outlives its call could undo a later change.
  const mayOverlap = kind === "read" || pending.hedgeMs !== undefined;
  return { timeoutMs: mayOverlap ? timeoutMs : Math.min(timeoutMs, halfMs), hedgeMs };
}

/** The node's timeout is slightly shorter, so that its error arrives before the client's. */
export function withTimeoutHeader(request: HttpRequest, ms: number): HttpRequest {
  const serverMs = Math.max(1, Math.min(Math.floor(ms * 0.9), SERVER_TIMEOUT_MAX_MS));
  return { ...request, headers: { ...request.headers, "quorate-timeout-ms": String(serverMs) } };
}

export async function isPendingAfter(attempt: Promise<unknown>, ms: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(resolve, ms, true);
  return Promise.race([attempt.then(() => false), promise]).finally(() => clearTimeout(timer));
}

/** Lets the latest attempt continue. It counts as `timeout` until it ends, and may end the call. */
export function keepSlowAttempt<Body>(
  pending: PendingCall<Body>,
  attempt: Promise<Body>,
  timeout: QuorateError,
): void {
  const { failures, call, late, signal } = pending;
  failures.push(timeout);
  const onError = (error: unknown): void => {
    if (signal.aborted || !(error instanceof QuorateError)) return;
    failures[failures.indexOf(timeout)] = error;
    slow.hasFailed = isTransient(error);
    if (slow.hasFailed) return;
    // The latest attempt may still be running.
    late.reject(combineFailures([...failures, timeout, error], call));
  };
  const ended = attempt.then((body) => late.resolve(body), onError);
  const slow: SlowAttempt = { node: pending.lastNode, ended, hasFailed: false };
  pending.slow.push(slow);
}
