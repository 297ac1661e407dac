/**
 * Limits the requests in progress at each node, and so the connections to it.
 *
 * A waiting request is not yet bound to a node. So it never waits for a node that the client has
 * left, and it certainly has not been sent if it gives up.
 */
import { recentNow } from "../clock.ts";

/** Starts a waiting request at this node. */
type Admit = (node: number) => void;

export interface Wait {
  /** The time at which the request gives up, by `now()`. */
  readonly until: number;
  readonly signal: AbortSignal;
  readonly isRetry: boolean;
}

/** A queue from which any item can also be removed in constant time. */
class Waiters {
  readonly all = new Set<Admit>();
  /** A new iterator would step over all removed items. This one also sees items added later. */
  readonly #cursor = this.all.values();

  shift(): Admit | undefined {
    // An iterator that has reached the end never continues.
    const first = this.all.size === 0 ? undefined : this.#cursor.next().value;
    if (first !== undefined) this.all.delete(first);
    return first;
  }
}

export class ConnectionQueue {
  readonly #limit: number;
  readonly #currentNode: () => number;
  /** The number of requests in progress, by the index of their node. */
  readonly #busy: number[] = [];
  /** These go first, because their outcome may be unknown until they succeed. */
  readonly #retries = new Waiters();
  readonly #others = new Waiters();

  /** Call `admit` whenever the result of `currentNode` changes. */
  constructor(limit: number, currentNode: () => number) {
    this.#limit = limit;
    this.#currentNode = currentNode;
  }

  /** Occupies a connection, and returns its node. Returns null if the request must wait. */
  take(): number | null {
    const node = this.#currentNode();
    const busy = this.#busy[node] ?? 0;
    if (busy >= this.#limit) return null;
    this.#busy[node] = busy + 1;
    return node;
  }

  /** Waits until a connection is free, and occupies it. Returns null if the wait ends first. */
  async wait({ until, signal, isRetry }: Wait): Promise<number | null> {
    if (signal.aborted) return null;
    const { promise, resolve } = Promise.withResolvers<number | null>();
    const waiters = isRetry ? this.#retries : this.#others;
    const giveUp = (): void => {
      waiters.all.delete(resolve);
      resolve(null);
    };
    waiters.all.add(resolve);
    signal.addEventListener("abort", giveUp);
    const timer = setTimeout(giveUp, Math.max(0, until - recentNow()));
    const node = await promise;
    clearTimeout(timer);
    signal.removeEventListener("abort", giveUp);
    // The timer is late if the event loop is busy, or after a suspend.
    if (node === null || recentNow() < until) return node;
    this.release(node);
    return null;
  }

  release(node: number): void {
    this.#busy[node] = (this.#busy[node] ?? 1) - 1;
    this.admit();
  }

  /** Starts as many waiting requests as the current node has room for. */
  admit(): void {
    while (this.#retries.all.size + this.#others.all.size > 0) {
      const node = this.take();
      if (node === null) return;
      (this.#retries.shift() ?? this.#others.shift())?.(node);
    }
  }
}
