/** The context of a request to the service, the same for every front end. */
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import { nodeClock } from "../../lib/clock.nodejs.ts";
import type { RequestScope } from "./scope.ts";

export interface Call {
  /** The time on the service's clock by which the request must succeed or fail. */
  readonly deadline: Millis;
  /** The client's address, or empty for an internal call. */
  readonly client: string;
  /** Null: the client is anonymous. `node`: this node itself, which may do everything. */
  readonly author: AuthInfo | "node" | null;
  /** Writes with the same key are applied once. */
  readonly idempotencyKey: string | null;
  /** Whether this node may forward the request to the leader. If not, it throws NotLeaderError. */
  readonly mayForward: boolean;
  /** The console sends the request. Its polling does not count as traffic of the keys. */
  readonly isFromConsole?: boolean | undefined;
  /** Accounts for memory, and closes when the client disconnects. Omitted for an internal call. */
  readonly scope?: RequestScope | undefined;
}

/**
 * `linearizable`: sees every acknowledged write. `lease`: the same, provided that clock drift stays
 * within the configured bound. `stale`: reads this node's local state immediately.
 */
export type Consistency = "linearizable" | "lease" | "stale";

/** The context of a read, with its freshness requirements. */
export interface ReadCall extends Call {
  /** If the leader has no lease, a `lease` read becomes a `linearizable` one. */
  readonly consistency: Consistency;
  /** A stale read fails if the node's lag is longer than this. Null means no limit. */
  readonly maxStaleMs: number | null;
  /** If set, the read waits until the store has reached this revision. */
  readonly minRevision: number | null;
  /** The revision that the client continues from. A lagging node catches up before it checks it. */
  readonly since?: number;
  /** Whether `since` may be a revision in the near future. */
  readonly mayBeAhead?: boolean;
}

/** Returns the authenticated user, or null for an anonymous or internal call. */
export function userOf({ author }: Pick<Call, "author">): AuthInfo | null {
  return author === "node" ? null : author;
}

/** Builds a ReadCall. It lists each field, because an object spread with extra fields is slow. */
export function toReadCall(
  call: Call,
  {
    consistency,
    maxStaleMs,
    minRevision,
  }: Pick<ReadCall, "consistency" | "maxStaleMs" | "minRevision">,
): ReadCall {
  const { deadline, client, author, idempotencyKey, mayForward, isFromConsole, scope } = call;
  return {
    deadline,
    client,
    author,
    idempotencyKey,
    mayForward,
    isFromConsole,
    scope,
    consistency,
    maxStaleMs,
    minRevision,
  };
}

/** An anonymous call with only a timeout. */
export function callWithTimeout(timeoutMs: number, clock: Pick<Clock, "now"> = nodeClock): Call {
  const deadline = (clock.now() + timeoutMs) as Millis;
  return {
    deadline,
    client: "",
    author: null,
    idempotencyKey: null,
    mayForward: true,
  };
}

/** Returns the call with a new deadline, for the work that follows a wait. */
export function withNewDeadline<Given extends Call>(call: Given, timeoutMs: number): Given {
  const { deadline } = callWithTimeout(timeoutMs);
  if (call.scope !== undefined) call.scope.deadline = deadline;
  return { ...call, deadline };
}

/** An internal call, which has all permissions. */
export function internalCall(timeoutMs: number, clock?: Pick<Clock, "now">): Call {
  return { ...callWithTimeout(timeoutMs, clock), author: "node" };
}
