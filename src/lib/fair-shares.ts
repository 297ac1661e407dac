/**
 * Divides a limited resource fairly among clients. A client may take more only if the free amount
 * stays above a tenth of what it holds. So a single client, such as a load balancer, can hold 10/11
 * of the resource, and the rest remains for others.
 */
const FREE_PART = 1 / 10;

/** Counts the share of each client. */
export class FairShares {
  readonly max: number;
  readonly #held = new Map<string, number>();
  #all = 0;

  constructor(max: number) {
    this.max = max;
  }

  /** The sum of all shares. */
  get taken(): number {
    return this.#all;
  }

  heldBy(client: string): number {
    return this.#held.get(client) ?? 0;
  }

  /** Whether the client may take `amount` more. */
  hasRoom(client: string, amount = 1): boolean {
    const held = this.#held.get(client);
    const left = this.max - this.#all - amount;
    return held === undefined ? left >= 0 : left >= (held + amount) * FREE_PART;
  }

  /** Does not check whether there is room. */
  take(client: string, amount = 1): void {
    this.#all += amount;
    this.#held.set(client, (this.#held.get(client) ?? 0) + amount);
  }

  release(client: string, amount = 1): void {
    this.#all -= amount;
    const left = (this.#held.get(client) ?? 0) - amount;
    if (left > 0) this.#held.set(client, left);
    else this.#held.delete(client);
  }
}
