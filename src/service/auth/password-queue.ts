/**
 * Runs password checks one at a time, and shares both the turns and the queue among addresses.
 *
 * The timeout of a request includes its wait in the queue. If the timeout ends first, the request
 * is not applied, and fails with READ_TIMEOUT, or with DeadlineExceeded in the etcd API.
 */
import { must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { ServiceError, SignInTimeoutError } from "../../net/request/errors.ts";
import { cancelled, type RequestScope } from "../../net/request/scope.ts";

/** The limit on queued checks: about half of the open requests that the smallest node allows. */
const CHECKS_MAX = 2_000;
/** The limit on a request's wait. It is long enough for a full queue of bcrypt hashes. */
const WAIT_MS_MAX = 300_000;

/** Tells a waiting request that its client is gone. */
export type Cancellation = Pick<RequestScope, "onClose">;

export interface Requester {
  /** The client's address. */
  readonly client: string;
  readonly scope?: Cancellation | undefined;
}

interface CheckRequest extends Requester {
  /** Requests with the same id share one check. */
  readonly id: string;
  readonly check: () => Promise<boolean>;
}

interface Waiter {
  readonly check: CheckRequest["check"];
  /** Ends the wait, and gives the request its outcome. */
  readonly settle: (outcome: Promise<boolean>) => void;
}

/**
 * Only the waiters hold the password. A check without waiters keeps its place until its turn,
 * because a client that has timed out may try again.
 */
interface QueuedCheck {
  readonly id: string;
  readonly waiters: Set<Waiter>;
}

export class PasswordQueue {
  readonly #clock: Clock;
  readonly #byId = new Map<string, QueuedCheck>();
  /** The same checks by address, oldest first. The first address is next. */
  readonly #byClient = new Map<string, QueuedCheck[]>();
  #running: { readonly id: string; readonly outcome: Promise<boolean> } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Resolves to the result of the check. Rejects with a ServiceError if the queue is full, the wait
   * is too long, or the scope closes before the check starts.
   */
  run(request: CheckRequest): Promise<boolean> {
    const { id, client } = request;
    if (this.#running?.id === id) return this.#running.outcome;
    const outcome = this.#wait(this.#byId.get(id) ?? this.#add(id, client), request);
    if (this.#byId.size > CHECKS_MAX) this.#refuseOne(client);
    if (this.#running === null) this.#startNext();
    return outcome;
  }

  #add(id: string, client: string): QueuedCheck {
    const queued = { id, waiters: new Set<Waiter>() };
    const checks = this.#byClient.get(client) ?? [];
    checks.push(queued);
    this.#byClient.set(client, checks);
    this.#byId.set(id, queued);
    return queued;
  }

  #wait({ waiters }: QueuedCheck, { check, scope }: CheckRequest): Promise<boolean> {
    return new Promise((resolve) => {
      const settle: Waiter["settle"] = (outcome) => {
        waiters.delete(waiter);
        stopTimer();
        stopListening?.();
        resolve(outcome);
      };
      const waiter = { check, settle };
      const stopTimer = this.#clock.after(WAIT_MS_MAX, () =>
        settle(Promise.reject(new SignInTimeoutError())),
      );
      const stopListening = scope?.onClose(() => settle(Promise.reject(cancelled())));
      waiters.add(waiter);
    });
  }

  /**
   * Refuses the newest check of the address that has the most, so that a guesser cannot take the
   * place of others. In a tie, that is the address that has just arrived.
   */
  #refuseOne(newcomer: string): void {
    let longest = must(this.#byClient.get(newcomer), "the address has no check");
    for (const checks of this.#byClient.values()) {
      if (checks.length > longest.length) longest = checks;
    }
    const { id, waiters } = must(longest.pop(), "an address has an empty queue");
    if (longest.length === 0) this.#byClient.delete(newcomer);
    this.#byId.delete(id);
    for (const { settle } of waiters) settle(Promise.reject(queueFull()));
  }

  #startNext(): void {
    this.#running = null;
    const queued = this.#takeNext();
    if (queued === null) return;
    const [first] = queued.waiters;
    const outcome = must(first, "the check has no waiter").check();
    this.#running = { id: queued.id, outcome };
    // Without a timer, because a busy node would then serve only one client in each of its turns.
    const startNext = (): void => this.#startNext();
    outcome.then(startNext, startNext);
    for (const { settle } of queued.waiters) settle(outcome);
  }

  /** Serves addresses round-robin. Checks without waiters are dropped, and cost no turn. */
  #takeNext(): QueuedCheck | null {
    for (const [client, checks] of this.#byClient) {
      this.#byClient.delete(client);
      for (let queued = checks.shift(); queued !== undefined; queued = checks.shift()) {
        this.#byId.delete(queued.id);
        if (queued.waiters.size === 0) continue;
        if (checks.length > 0) this.#byClient.set(client, checks);
        return queued;
      }
    }
    return null;
  }
}

function queueFull(): ServiceError {
  const text = "too many users are signing in at once: wait before trying again";
  return new ServiceError("TOO_MANY_REQUESTS", text, { details: { retry_after_ms: 1_000 } });
}
