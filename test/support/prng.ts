/** Seeded randomness with the kinds of draws that tests need. */
import { Prng as SourcePrng } from "../../src/lib/random.ts";

export class Prng extends SourcePrng {
  /** True `percent` times in a hundred. */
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
