/** A seeded PRNG with helper methods for tests. */
import { Prng as SourcePrng } from "../../src/lib/random.ts";

export class Prng extends SourcePrng {
  /** Returns true with a probability of `percent` percent. */
  chance(percent: number): boolean {
    return this.below(10_000) < percent * 100;
  }

  /** A number in `[min, max]`. */
  between(min: number, max: number): number {
    return min + this.below(max - min + 1);
  }

  /** One element of a list that is not empty. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }
}
