/**
 * Verifies passwords one at a time, with rate limits, so that guessing cannot starve other clients.
 */
import type { Clock } from "../../lib/clock.ts";
import { RateLimit } from "../../lib/rate-limit.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { hashToken, verifyPassword, newToken } from "./secrets.nodejs.ts";

export interface Password {
  readonly user: string;
  readonly password: string;
}

/** The rate limit on wrong passwords for one user from one address. */
const FAILURES_PER_ACCOUNT = { perSecond: 1, burst: 10 } as const;
/** The limit per address, across users. It is higher, so that one user cannot exhaust it. */
const FAILURES_PER_ADDRESS = { perSecond: 2, burst: 20 } as const;
/** The limit on queued checks. One address cannot fill the whole queue. */
const WAITING_MAX = 100;
/**
 * After a wrong password, the next check is delayed by this multiple of the failed check's time.
 */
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
  readonly #queueSlots = new FairShares(WAITING_MAX);
  /** The callbacks that start queued checks, by address. The first address is next. */
  readonly #waiting = new Map<string, readonly (() => void)[]>();
  /** Running and queued checks. After a restart, all requests from a client share one check. */
  readonly #checks = new Map<string, Promise<boolean>>();
  /** Fast hashes of verified passwords, because one user may connect from many addresses. */
  readonly #verified = new Set<string>();
  readonly #secret = newToken();
  #isChecking = false;

  constructor(clock: Clock, compare: typeof verifyPassword = verifyPassword) {
    this.#clock = clock;
    this.#verifyPassword = compare;
  }

  /**
   * Whether the password matches `hash`, which is null for an unknown user. Rejects with
   * TOO_MANY_REQUESTS after many wrong passwords from this address, or if the queue is full.
   */
  check(given: Password, hash: string | null, client: string): Promise<boolean> {
    const attempt = this.#attemptOf(given, hash, client);
    const { id } = attempt;
    const current = this.#checks.get(id);
    if (current !== undefined) return current;
    const check = this.#check(given.password, hash, attempt).finally(() => this.#checks.delete(id));
    this.#checks.set(id, check);
    return check;
  }

  #attemptOf({ user, password }: Password, hash: string | null, client: string): Attempt {
    // The id includes the name. Otherwise unknown users would share one check, and timing would
    // reveal which users exist.
    const id = hashToken(JSON.stringify([this.#secret, client, user, hash, password]));
    return { id, account: hashToken(JSON.stringify([client, user])), client };
  }

  async #check(password: string, hash: string | null, attempt: Attempt): Promise<boolean> {
    const { id, client } = attempt;
    this.#checkLoginRateLimit(attempt);
    if (this.#failed.has(id)) {
      this.#repetitions.take(id, this.#clock.now());
      return false;
    }
    if (!this.#queueSlots.hasRoom(client))
      throw rateLimited(1_000, "too many users are signing in at once");
    this.#queueSlots.take(client);
    await this.#waitInQueue(client);
    let delayMs = 0;
    try {
      // Other attempts from this address may have failed while this one was queued.
      this.#checkLoginRateLimit(attempt);
      const startedAt = this.#clock.now();
      const isCorrect = await this.#verify(password, hash);
      const now = this.#clock.now();
      if (!isCorrect) {
        this.#recordFailure(attempt, now);
        delayMs = FAILURE_DELAY_FACTOR * (now - startedAt);
      }
      return isCorrect;
    } finally {
      this.#queueSlots.release(client);
      this.#clock.after(delayMs, () => this.#next());
    }
  }

  #recordFailure({ id, account, client }: Attempt, now: number): void {
    this.#accountFailures.take(account, now);
    this.#addressFailures.take(client, now);
    this.#repetitions.take(id, now);
    if (this.#failed.size >= CACHE_SIZE_MAX) this.#failed.clear();
    this.#failed.add(id);
  }

  async #verify(password: string, hash: string | null): Promise<boolean> {
    const id = hashToken(JSON.stringify([this.#secret, hash, password]));
    if (this.#verified.has(id)) return true;
    if (!(await this.#verifyPassword(password, hash))) return false;
    if (this.#verified.size >= CACHE_SIZE_MAX) this.#verified.clear();
    this.#verified.add(id);
    return true;
  }

  /** Serves addresses round-robin, so that one that is guessing does not delay the others. */
  #waitInQueue(client: string): Promise<void> {
    return new Promise((begin) => {
      this.#waiting.set(client, [...(this.#waiting.get(client) ?? []), begin]);
      if (!this.#isChecking) this.#next();
    });
  }

  #next(): void {
    const [first] = this.#waiting;
    this.#isChecking = first !== undefined;
    if (first === undefined) return;
    const [client, [begin, ...others]] = first;
    this.#waiting.delete(client);
    if (others.length > 0) this.#waiting.set(client, others);
    begin?.();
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
    if (waitMs > 0) throw rateLimited(waitMs, "too many wrong passwords came from this address");
  }
}

function rateLimited(waitMs: number, why: string): ServiceError {
  const details = { retry_after_ms: Math.ceil(waitMs) };
  return new ServiceError("TOO_MANY_REQUESTS", `${why}: wait before trying again`, { details });
}
