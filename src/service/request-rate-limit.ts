/** Rate limits requests per user or address, so that one client cannot monopolize a node. */
import type { Clock } from "../lib/clock.ts";
import { RateLimit } from "../lib/rate-limit.ts";
import type { Actor } from "./auth/permissions.ts";
import { ServiceError } from "../net/request/errors.ts";
import { cancelled, type RequestScope } from "../net/request/scope.ts";

/** A large request counts as one extra request per this many bytes. */
const BYTES_PER_REQUEST = 64 * 1024;

/** The requests of one user or address that wait for their turn. */
interface Queue {
  /** Each function admits a request. The oldest is first. */
  readonly waiters: Set<() => void>;
  stopTimer: () => void;
}

export class RequestRateLimit {
  readonly #perSecond: number;
  readonly #clock: Clock;
  readonly #limit: RateLimit;
  /** No queue is empty. A call has at most one waiter, so the limit on open calls bounds them. */
  readonly #queues = new Map<string, Queue>();

  /** The burst size is one second's worth of requests. */
  constructor(perSecond: number, clock: Clock) {
    this.#perSecond = perSecond;
    this.#clock = clock;
    this.#limit = new RateLimit({ perSecond, burst: perSecond });
  }

  /** Counts a request. Throws TOO_MANY_REQUESTS if it exceeds the limit, or if others wait. */
  take(actor: Actor, bytes: number): void {
    const who = nameOf(actor);
    if (who === null) return;
    const now = this.#clock.now();
    const waitMs = this.#waitMs(who, now);
    if (waitMs === 0) return this.#limit.take(who, now, 1 + extraRequestsFor(bytes));
    const text = `a user or address may make ${this.#perSecond} requests a second on this node`;
    const details = { retry_after_ms: Math.ceil(waitMs) };
    throw new ServiceError("TOO_MANY_REQUESTS", `${text}: try again shortly`, { details });
  }

  /**
   * Counts a request as soon as the limit allows it, after those that already wait. Returns null if
   * that is now. The promise rejects if the scope closes first. The etcd API's stream messages and
   * sign-ins wait in this way.
   */
  takeInTurn(actor: Actor, scope: Pick<RequestScope, "onClose">): Promise<void> | null {
    const who = nameOf(actor);
    if (who === null) return null;
    const now = this.#clock.now();
    if (this.#waitMs(who, now) > 0) return this.#wait(who, scope);
    this.#limit.take(who, now);
    return null;
  }

  /** Counts the size of a request that `takeInTurn` has admitted. It delays later requests. */
  addBytes(actor: Actor, bytes: number): void {
    const who = nameOf(actor);
    if (who !== null) this.#limit.take(who, this.#clock.now(), extraRequestsFor(bytes));
  }

  /** The time until a new request is allowed, including the turns of those that wait. */
  #waitMs(who: string, now: number): number {
    const waiting = this.#queues.get(who)?.waiters.size ?? 0;
    return this.#limit.waitMs(who, now) + (waiting * 1_000) / this.#perSecond;
  }

  #wait(who: string, scope: Pick<RequestScope, "onClose">): Promise<void> {
    const queue = this.#queues.get(who) ?? this.#addQueue(who);
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        stopListening();
        queue.waiters.delete(admit);
        if (queue.waiters.size > 0) return;
        queue.stopTimer();
        this.#queues.delete(who);
      };
      const admit = (): void => {
        leave();
        resolve();
      };
      const stopListening = scope.onClose(() => {
        leave();
        reject(cancelled());
      });
      queue.waiters.add(admit);
    });
  }

  #addQueue(who: string): Queue {
    const queue: Queue = { waiters: new Set(), stopTimer: () => {} };
    this.#queues.set(who, queue);
    this.#admitLater(who, queue);
    return queue;
  }

  #admitLater(who: string, queue: Queue): void {
    const waitMs = Math.ceil(this.#limit.waitMs(who, this.#clock.now()));
    queue.stopTimer = this.#clock.after(waitMs, () => this.#admitDue(who, queue));
  }

  #admitDue(who: string, queue: Queue): void {
    const now = this.#clock.now();
    for (const admit of queue.waiters) {
      if (this.#limit.waitMs(who, now) > 0) return this.#admitLater(who, queue);
      this.#limit.take(who, now);
      admit();
    }
  }
}

/** Null for the node itself, which has no limit. */
function nameOf({ author, client }: Actor): string | null {
  if (author === "node") return null;
  return author === null ? client : `user ${author.user}`;
}

function extraRequestsFor(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_REQUEST);
}
