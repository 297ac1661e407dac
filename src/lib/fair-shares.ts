/**
 * Divides a limited resource fairly among clients. A client that already holds some may take more
 * only if the amount left free is at least a tenth of what the client would then hold. So a single
 * client, such as a load balancer, can hold up to 10/11 of the resource, and the rest stays
 * available to other clients.
 */
const FREE_PART = 1 / 10;

/** Tracks how much of the resource each client holds. */
export class FairShares {
  readonly max: number;
  readonly #held = new Map<string, number>();
  #all = 0;

  constructor(max: number) {
    this.max = max;
  }

  /** The total amount that all clients hold. */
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

  /** Adds `amount` to the client's share, without checking the limit. Call `hasRoom` first. */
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
