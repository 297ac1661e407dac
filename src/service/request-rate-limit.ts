/** Rate limits requests per user or address, so that one client cannot monopolize a node. */
import type { Clock } from "../lib/clock.ts";
import { RateLimit } from "../lib/rate-limit.ts";
import type { Actor } from "./auth/permissions.ts";
import { ServiceError } from "../net/request/errors.ts";

/** A large request counts as one extra request per this many bytes. */
const BYTES_PER_REQUEST = 64 * 1024;

export class RequestRateLimit {
  readonly #perSecond: number;
  readonly #clock: Clock;
  readonly #limit: RateLimit;

  /** The burst size is one second's worth of requests. */
  constructor(perSecond: number, clock: Clock) {
    this.#perSecond = perSecond;
    this.#clock = clock;
    this.#limit = new RateLimit({ perSecond, burst: perSecond });
  }

  /** Counts a request. Throws TOO_MANY_REQUESTS if it exceeds the limit. */
  take({ author, client }: Actor, bytes: number): void {
    if (author === "node") return;
    const who = author === null ? client : `user ${author.user}`;
    const now = this.#clock.now();
    const waitMs = this.#limit.waitMs(who, now);
    if (waitMs === 0) return this.#limit.take(who, now, 1 + Math.floor(bytes / BYTES_PER_REQUEST));
    const text = `a user or address may make ${this.#perSecond} requests a second on this node`;
    const details = { retry_after_ms: Math.ceil(waitMs) };
    throw new ServiceError("TOO_MANY_REQUESTS", `${text}: try again shortly`, { details });
  }
}
