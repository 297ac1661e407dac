/** The context of a request to the service, the same for every front end. */
import type { Author } from "../kv/auth/users.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import { nodeClock } from "../lib/node-clock.ts";
import type { RequestScope } from "./scope.ts";

export interface Call {
  /** By this time of the service's clock, the request ends in a result or an error. */
  readonly deadline: Millis;
  /** The address of the client; empty: there is none. */
  readonly client: string;
  /** Null: the client is anonymous. `node`: this node itself, which may do everything. */
  readonly author: Author | "node" | null;
  /** Writes with the same key are applied once. */
  readonly idempotencyKey: string | null;
  /** Whether this node may forward the request to the leader. If not, it throws NotLeaderError. */
  readonly mayForward: boolean;
  /** Counts memory, and closes when the client disconnects. Left out: there is no client. */
  readonly scope?: RequestScope | undefined;
}

/**
 * `linearizable`: sees every write that was acknowledged before. `lease`: the same, as long as the
 * clocks drift less than the operator has said. `stale`: reads this node's own state at once.
 */
export type Consistency = "linearizable" | "lease" | "stale";

/** The context of a read, with the oldest state that it accepts. */
export interface ReadCall extends Call {
  /** If the leader has no lease, a `lease` read becomes a `linearizable` one. */
  readonly consistency: Consistency;
  /** A stale read fails if the last contact with the leader is longer ago. Null: no limit. */
  readonly maxStaleMs: number | null;
  /** The read waits until the store has this revision. Null: it does not wait. */
  readonly minRevision: number | null;
  /** The revision that the client continues from. A lagging node catches up before it checks it. */
  readonly since?: number;
  /** Whether `since` may be a revision in the near future. */
  readonly mayBeAhead?: boolean;
}

/** The user who asks. Null: the client is anonymous, or this node itself asks. */
export function userOf({ author }: Pick<Call, "author">): Author | null {
  return author === "node" ? null : author;
}

/** The context of a read. It names each field, as a spread with more fields is slow. */
export function readCallWith(
  call: Call,
  {
    consistency,
    maxStaleMs,
    minRevision,
  }: Pick<ReadCall, "consistency" | "maxStaleMs" | "minRevision">,
): ReadCall {
  const { deadline, client, author, idempotencyKey, mayForward, scope } = call;
  return {
    deadline,
    client,
    author,
    idempotencyKey,
    mayForward,
    scope,
    consistency,
    maxStaleMs,
    minRevision,
  };
}

/** A call with a timeout, and nothing else. */
export function callWithin(timeoutMs: number, clock: Pick<Clock, "now"> = nodeClock): Call {
  const deadline = (clock.now() + timeoutMs) as Millis;
  return {
    deadline,
    client: "",
    author: null,
    idempotencyKey: null,
    mayForward: true,
  };
}

/** A call of this node itself, not of a client. */
export function ownCall(timeoutMs: number): Call {
  return { ...callWithin(timeoutMs), author: "node" };
}
