/**
 * Verifies passwords one at a time, with rate limits, so that guessing cannot starve other clients.
 *
 * In two cases, a node cannot recognize that a password was set to the same value again, and treats
 * the password as changed. The first case is a password of 72 bytes or more. The second case is a
 * password that etcd has hashed with a `--bcrypt-cost` other than 10.
 */
import type { Clock } from "../../lib/clock.ts";
import { RateLimit } from "../../lib/rate-limit.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { PasswordQueue, type Requester } from "./password-queue.ts";
import { hashToken, verifyPassword, newToken } from "./secrets.nodejs.ts";

export interface Password {
  readonly user: string;
  readonly password: string;
}

/** The rate limit on wrong passwords for one user from one address. */
const FAILURES_PER_ACCOUNT = { perSecond: 1, burst: 10 } as const;
/** The limit per address, across users. It is higher, so that one user cannot exhaust it. */
const FAILURES_PER_ADDRESS = { perSecond: 2, burst: 20 } as const;
/** After a wrong password, the next hash is delayed by this multiple of the failed hash's time. */
const FAILURE_DELAY_FACTOR = 2;
/** The size limit of both caches. It equals the maximum number of users. */
const CACHE_SIZE_MAX = 10_000;

/** The rate limit keys of one attempt. */
interface Attempt {
  /** Distinguishes this attempt from those with another address, user, password or stored hash. */
  readonly id: string;
  /** A hash of the address and user. The name may be long, and is retained after a failure. */
  readonly account: string;
  readonly client: string;
}

export class Passwords {
  readonly #clock: Clock;
  readonly #verifyPassword: typeof verifyPassword;
  readonly #accountFailures = new RateLimit(FAILURES_PER_ACCOUNT);
  readonly #addressFailures = new RateLimit(FAILURES_PER_ADDRESS);
  /**
   * The ids of failed attempts. A client with an outdated password repeats the same attempt, which
   * is not a new guess. Repeats have their own rate limit, so that they do not lock out others.
   */
  readonly #failed = new Set<string>();
  readonly #repetitions = new RateLimit(FAILURES_PER_ACCOUNT);
  readonly #queue: PasswordQueue;
  /**
   * Whether a password was right, by a fast hash, because one user may connect from many addresses.
   * It is read only when an attempt has its turn. An earlier answer would bypass the rate limits.
   */
  readonly #results = new Map<string, boolean>();
  readonly #secret = newToken();
  /** Resolves when the delay after the last wrong password is over. */
  #failureDelay: Promise<void> = Promise.resolve();

  constructor(clock: Clock, compare: typeof verifyPassword = verifyPassword) {
    this.#clock = clock;
    this.#verifyPassword = compare;
    this.#queue = new PasswordQueue(clock);
  }

  /**
   * Whether the password matches `hash`, which is null for an unknown user. Rejects with
   * TOO_MANY_REQUESTS after many wrong passwords from this address, and like `PasswordQueue.run`.
   */
  async check(
    given: Password,
    hash: string | null,
    { client, scope }: Requester,
  ): Promise<boolean> {
    const attempt = this.#attemptOf(given, hash, client);
    const { id } = attempt;
    this.#checkLoginRateLimit(attempt);
    if (this.#failed.has(id)) {
      this.#repetitions.take(id, this.#clock.now());
      return false;
    }
    return this.#queue.run({ id, client, scope, check: () => this.#check(given, hash, attempt) });
  }

  #attemptOf({ user, password }: Password, hash: string | null, client: string): Attempt {
    // The id includes the name. Otherwise unknown users would share one check, and timing would
    // reveal which users exist.
    const id = hashToken(JSON.stringify([this.#secret, client, user, hash, password]));
    return { id, account: hashToken(JSON.stringify([client, user])), client };
  }

  async #check(given: Password, hash: string | null, attempt: Attempt): Promise<boolean> {
    // Other attempts from this address may have failed while this one was queued.
    this.#checkLoginRateLimit(attempt);
    const isCorrect = await this.#verify(given, hash);
    if (!isCorrect) this.#recordFailure(attempt, this.#clock.now());
    return isCorrect;
  }

  #recordFailure({ id, account, client }: Attempt, now: number): void {
    this.#accountFailures.take(account, now);
    this.#addressFailures.take(client, now);
    this.#repetitions.take(id, now);
    if (this.#failed.size >= CACHE_SIZE_MAX) this.#failed.clear();
    this.#failed.add(id);
  }

  async #verify({ user, password }: Password, hash: string | null): Promise<boolean> {
    // As in an attempt's id, the name keeps unknown users from sharing a result.
    const id = hashToken(JSON.stringify([this.#secret, user, hash, password]));
    const known = this.#results.get(id);
    if (known !== undefined) return known;
    await this.#failureDelay;
    const startedAt = this.#clock.now();
    const isCorrect = await this.#verifyPassword(password, hash);
    if (!isCorrect) {
      const delayMs = FAILURE_DELAY_FACTOR * (this.#clock.now() - startedAt);
      this.#failureDelay = new Promise((resolve) => this.#clock.after(delayMs, resolve));
    }
    if (this.#results.size >= CACHE_SIZE_MAX) this.#results.clear();
    this.#results.set(id, isCorrect);
    return isCorrect;
  }

  /** Throws a ServiceError if too many wrong passwords came from this address. */
  checkLoginRateLimit(given: Password, hash: string | null, client: string): void {
    this.#checkLoginRateLimit(this.#attemptOf(given, hash, client));
  }

  #checkLoginRateLimit({ id, account, client }: Attempt): void {
    const now = this.#clock.now();
    const waitMs = this.#failed.has(id)
      ? this.#repetitions.waitMs(id, now)
      : Math.max(
          this.#accountFailures.waitMs(account, now),
          this.#addressFailures.waitMs(client, now),
        );
    if (waitMs > 0) throw rateLimited(waitMs);
  }
}

function rateLimited(waitMs: number): ServiceError {
  const text = "too many wrong passwords came from this address: wait before trying again";
  const details = { retry_after_ms: Math.ceil(waitMs) };
  return new ServiceError("TOO_MANY_REQUESTS", text, { details });
}
