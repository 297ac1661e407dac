/** A request to a cluster with its retry policy, and the options of a call. */
import { validateOptions } from "../arguments.ts";
import type { HttpRequest } from "./http-client.ts";

/** Options of every call. */
export interface CallOptions {
  /** Overrides the client's timeout for this request, including retries. At most five minutes. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the request, which rejects with the signal's reason. A write may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

/** A method without options refuses any, so that it does not drop a signal or an expiry. */
export type NoOptions = Readonly<Record<string, never>>;

/**
 * Each lane has its own limit on connections, so a call waits only for calls of the same lane.
 *
 * - `ordinary`: all calls that the other lanes do not name.
 * - `local`: reads that need no quorum. Without one, ordinary calls fill their lane.
 * - `locking`: requests for a lock that do not wait for it.
 * - `renewals`: also their repeats. No other call takes or closes one of their connections.
 * - `releases`: calls that give up a lock or a lease.
 * - `repeats`: attempts that start beside a slow one, whose connection may be dead.
 * - `unlimited`: the calls of a watch or of a wait for a lock. Each of those holds a connection for
 *   a long time anyway, and sends one request at a time.
 */
export type Lane =
  "ordinary" | "local" | "locking" | "renewals" | "releases" | "repeats" | "unlimited";

/**
 * A connection that one lock or lease keeps for itself, from its first request on. A saturated node
 * can take longer than a TTL to accept a new connection.
 */
export interface OwnConnection {
  /** See `HttpRequest.pool`. */
  readonly pool: string;
  /** The index of the endpoint that has responded last, which gets the next renewal. */
  node: number | undefined;
  /** Leaves the connection to the next lock or lease. Call it once. */
  readonly release: () => void;
}

/** The options that only the client's own calls set. */
export interface InternalCallOptions extends CallOptions {
  /** For a renewal: after this long without a response, another attempt starts beside the first. */
  readonly hedgeMs?: number | undefined;
  /** The default is `ordinary`. */
  readonly connectionLane?: Lane;
  readonly ownConnection?: OwnConnection | undefined;
}

/** Adds a lane to a caller's options. Throws TypeError if they are invalid. */
export function inLane(connectionLane: Lane, options: InternalCallOptions): InternalCallOptions {
  validateOptions(options);
  const { timeoutMs, signal, hedgeMs, ownConnection } = options;
  return { timeoutMs, signal, hedgeMs, ownConnection, connectionLane };
}

/** The options of the reads that a watch or a followed value makes. */
export function watchCall(signal: AbortSignal): InternalCallOptions {
  return { signal, connectionLane: "unlimited" };
}

/** A request with its retry policy. */
export interface Call extends HttpRequest {
  /**
   * - `read` changes nothing.
   * - `write` gets an idempotency key.
   * - `idempotent` has the same effect when it is done twice, such as a renewal.
   * - `release` also does no harm if it arrives late. Other clients wait for it, so it is retried
   *   until its timeout, even while all nodes refuse connections.
   * - `once` must not reach a node twice.
   */
  readonly kind: "read" | "write" | "idempotent" | "release" | "once";
  /** How long the node may block before it responds, as for a lock. Extends the timeout. */
  readonly waitMs?: number;
}
