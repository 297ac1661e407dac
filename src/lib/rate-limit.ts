/** Limits how often each client may do something (the generic cell rate algorithm, ITU-T I.371). */

/** With fewer clients, none is forgotten. */
const CLIENTS_MIN = 10_000;

export class RateLimit {
  readonly #intervalMs: number;
  readonly #burstMs: number;
  /** When each client has no more debts. */
  readonly #paidAt = new Map<string, number>();
  /** With so many clients, those without debts are forgotten. */
  #full = CLIENTS_MIN;

  /** `burst`: so many at once, after a pause. */
  constructor({ perSecond, burst }: { readonly perSecond: number; readonly burst: number }) {
    this.#intervalMs = 1_000 / perSecond;
    this.#burstMs = (burst - 1) * this.#intervalMs;
  }

  /** In how many milliseconds the client may do it again; 0: now. */
  waitMs(client: string, now: number): number {
    return Math.max(0, (this.#paidAt.get(client) ?? now) - now - this.#burstMs);
  }

  /** The client does it, `count` times. */
  take(client: string, now: number, count = 1): void {
    if (this.#paidAt.size >= this.#full) this.#forget(now);
    const from = Math.max(this.#paidAt.get(client) ?? now, now);
    this.#paidAt.set(client, from + count * this.#intervalMs);
  }

  #forget(now: number): void {
    for (const [client, paidAt] of this.#paidAt) if (paidAt <= now) this.#paidAt.delete(client);
    // All may have debts, and looking at each of them again would take long.
    this.#full = Math.max(CLIENTS_MIN, 2 * this.#paidAt.size);
  }
}
