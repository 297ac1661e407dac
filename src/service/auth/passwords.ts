/** Checks passwords, one at a time, so that guessing takes little from other clients. */
import type { Clock } from "../../lib/clock.ts";
import { RateLimit } from "../../lib/rate-limit.ts";
import { Shares } from "../../lib/shares.ts";
import { ServiceError } from "../errors.ts";
import { hashToken, isPassword, newToken } from "./node-secrets.ts";

export interface Password {
  readonly user: string;
  readonly password: string;
}

/** Wrong passwords of one address: so many at once, and then one each second. */
const WRONG = { perSecond: 1, burst: 10 } as const;
/** Checks that wait for others. One address cannot have all places. */
const WAITING_MAX = 100;
/** After a wrong password, the next check waits for so many times as long as that took. */
const REST = 2;
/** As many as there can be users. */
const RIGHT_MAX = 10_000;

export class Passwords {
  readonly #clock: Clock;
  readonly #wrong = new RateLimit(WRONG);
  readonly #places = new Shares(WAITING_MAX);
  /** How to begin what waits, by address. The first one is next. */
  readonly #waiting = new Map<string, readonly (() => void)[]>();
  /** The checks that run or wait: after a start, all requests of a client need the same one. */
  readonly #checks = new Map<string, Promise<boolean>>();
  /** Fast hashes of passwords that were right: one user may come from a thousand addresses. */
  readonly #right = new Set<string>();
  readonly #secret = newToken();
  #isAtWork = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Whether the password has this hash; null: there is no such user. Rejects with TOO_MANY_REQUESTS
   * after many wrong ones from this address, or while too many others wait.
   */
  check({ user, password }: Password, hash: string | null, client: string): Promise<boolean> {
    // Without the name, unknown users would share one check, and timing would show who exists.
    const id = JSON.stringify([client, user, hash, password]);
    const current = this.#checks.get(id);
    if (current !== undefined) return current;
    const check = this.#check(password, hash, client).finally(() => this.#checks.delete(id));
    this.#checks.set(id, check);
    return check;
  }

  async #check(password: string, hash: string | null, client: string): Promise<boolean> {
    this.mustNotWait(client);
    if (!this.#places.hasRoom(client)) throw refused(1_000, "too many users sign in at once");
    this.#places.take(client);
    await this.#turnOf(client);
    let restMs = 0;
    try {
      // Others of the same address may have been wrong since it began to wait.
      this.mustNotWait(client);
      const begunAt = this.#clock.now();
      const isRight = await this.#isRight(password, hash);
      const now = this.#clock.now();
      if (!isRight) {
        this.#wrong.take(client, now);
        restMs = REST * (now - begunAt);
      }
      return isRight;
    } finally {
      this.#places.give(client);
      this.#clock.after(restMs, () => this.#next());
    }
  }

  async #isRight(password: string, hash: string | null): Promise<boolean> {
    const id = hashToken(JSON.stringify([this.#secret, hash, password]));
    if (this.#right.has(id)) return true;
    if (!(await isPassword(password, hash))) return false;
    if (this.#right.size >= RIGHT_MAX) this.#right.clear();
    this.#right.add(id);
    return true;
  }

  /** Addresses take turns, so that one that guesses does not hold up the others. */
  #turnOf(client: string): Promise<void> {
    return new Promise((begin) => {
      this.#waiting.set(client, [...(this.#waiting.get(client) ?? []), begin]);
      if (!this.#isAtWork) this.#next();
    });
  }

  #next(): void {
    const [first] = this.#waiting;
    this.#isAtWork = first !== undefined;
    if (first === undefined) return;
    const [client, [begin, ...others]] = first;
    this.#waiting.delete(client);
    if (others.length > 0) this.#waiting.set(client, others);
    begin?.();
  }

  /** Throws a ServiceError if too many wrong passwords came from this address. */
  mustNotWait(client: string): void {
    const waitMs = this.#wrong.waitMs(client, this.#clock.now());
    if (waitMs > 0) throw refused(waitMs, "too many wrong passwords came from this address");
  }
}

function refused(waitMs: number, why: string): ServiceError {
  const details = { retry_after_ms: Math.ceil(waitMs) };
  return new ServiceError("TOO_MANY_REQUESTS", `${why}: wait before the next one`, { details });
}
