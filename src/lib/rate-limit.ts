/** A per-client rate limiter that uses the generic cell rate algorithm (GCRA, ITU-T I.371). */

/** Idle clients are evicted only once the table has this many entries. */
const CLIENTS_MIN = 10_000;

export class RateLimit {
  readonly #intervalMs: number;
  readonly #burstMs: number;
  /** Each client's theoretical arrival time (GCRA). */
  readonly #arrivalTimes = new Map<string, number>();
  /** The table size that triggers the next eviction of idle clients. */
  #evictAtSize = CLIENTS_MIN;

  /** `burst` is the number of requests that an idle client may make at once. */
  constructor({ perSecond, burst }: { readonly perSecond: number; readonly burst: number }) {
    this.#intervalMs = 1_000 / perSecond;
    this.#burstMs = (burst - 1) * this.#intervalMs;
  }

  /** How long the client must wait before its next request, or 0 if it is allowed now. */
  waitMs(client: string, now: number): number {
    return Math.max(0, (this.#arrivalTimes.get(client) ?? now) - now - this.#burstMs);
  }

  /** Records `count` requests by the client. */
  take(client: string, now: number, count = 1): void {
    if (this.#arrivalTimes.size >= this.#evictAtSize) this.#evictIdle(now);
    const from = Math.max(this.#arrivalTimes.get(client) ?? now, now);
    this.#arrivalTimes.set(client, from + count * this.#intervalMs);
  }

  #evictIdle(now: number): void {
    for (const [client, time] of this.#arrivalTimes)
      if (time <= now) this.#arrivalTimes.delete(client);
    // Raise the threshold, so that a table of active clients is not scanned on every call.
    this.#evictAtSize = Math.max(CLIENTS_MIN, 2 * this.#arrivalTimes.size);
  }
}
