/** Decides which queue an attempt waits in, and which connections it may use. */
import { type PendingCall, runningAttemptsOf } from "./attempts.ts";
import type { OwnConnection } from "./call.ts";
import { ConnectionQueue } from "./connection-queue.ts";
import { NEW_CONNECTION } from "./http-client.ts";

export interface LanesOptions {
  /** The limit on the connections of the ordinary lane to each node. */
  readonly maxConnections: number;
  readonly nodeCount: number;
  /** The index of the endpoint that gets the next request. Call `admit` when it changes. */
  readonly currentNode: () => number;
}

/** The way of one attempt. */
export interface Route {
  /** Null if the attempt starts at once. */
  readonly queue: ConnectionQueue | null;
  /** The node of an attempt without a queue. The default is the current one. */
  readonly node?: number | undefined;
  /** See `HttpRequest.pool`. */
  readonly pool: string | undefined;
}

/** The size of each further lane as a fraction of the ordinary one. */
const SIDE_LANE_SHARE = 1 / 2;
/** Each stays open at a node, so further locks and leases share the connections of their lane. */
const OWN_CONNECTIONS_MAX = 8;

export class Lanes {
  readonly #options: LanesOptions;
  readonly #sideLimit: number;
  readonly #queues = new Map<string, ConnectionQueue>();
  /** The last one has been used most recently, so it is the likeliest to be open. */
  readonly #freeConnections: OwnConnection[] = [];

  constructor(options: LanesOptions) {
    this.#options = options;
    this.#sideLimit = Math.ceil(options.maxConnections * SIDE_LANE_SHARE);
    for (let count = 0; count < Math.min(OWN_CONNECTIONS_MAX, this.#sideLimit); count++) {
      const connection: OwnConnection = {
        pool: `own ${count}`,
        node: undefined,
        release: () => void this.#freeConnections.push(connection),
      };
      this.#freeConnections.push(connection);
    }
  }

  /** Returns undefined if all are taken. */
  reserveConnection(): OwnConnection | undefined {
    return this.#freeConnections.pop();
  }

  /** Starts the waiting requests that the current node has room for. */
  admit(): void {
    for (const queue of this.#queues.values()) queue.admit();
  }

  /** Returns null if the call must wait until one of its running attempts has ended. */
  routeOf(pending: PendingCall): Route | null {
    const { lane, ownConnection, slow } = pending;
    const pool = ownConnection?.pool;
    if (lane === "renewals") return this.#routeOfRenewal(pending);
    if (lane === "unlimited") return { queue: null, pool };
    return { queue: this.#queueOf(slow.length === 0 ? lane : "repeats"), pool };
  }

  #routeOfRenewal(pending: PendingCall): Route | null {
    const { ownConnection, failures } = pending;
    if (runningAttemptsOf(pending).length > 0) return this.#routeOfRepeat(pending);
    if (ownConnection === undefined) return { queue: this.#queueOf("renewals"), pool: "renewals" };
    const node = failures.length === 0 ? ownConnection.node : undefined;
    return { queue: null, node, pool: ownConnection.pool };
  }

  /**
   * A renewal is repeated at the next node without a running attempt, because a second one would
   * only add to the load of a slow node. A single endpoint may be a load balancer with any number
   * of nodes. If the first connection is dead, so may be all that are open.
   */
  #routeOfRepeat(pending: PendingCall): Route | null {
    const { nodeCount } = this.#options;
    const running = nodeCount === 1 ? [] : runningAttemptsOf(pending);
    for (let step = 1; step <= nodeCount; step++) {
      const next = (pending.lastNode + step) % nodeCount;
      if (running.some(({ node }) => node === next)) continue;
      return { queue: this.#queueOf(`repeated renewals at ${next}`, next), pool: NEW_CONNECTION };
    }
    return null;
  }

  /** Without `node`, the queue's requests go to the node that is current when they start. */
  #queueOf(name: string, node?: number): ConnectionQueue {
    const known = this.#queues.get(name);
    if (known !== undefined) return known;
    const { maxConnections, currentNode } = this.#options;
    const limit = name === "ordinary" ? maxConnections : this.#sideLimit;
    const queue = new ConnectionQueue(limit, () => node ?? currentNode());
    this.#queues.set(name, queue);
    return queue;
  }
}
