/** A rotating set of keys. The cost of checking grows with the history of a single key. */
import type { Prng } from "../../support/prng.ts";

/** A key is retired after this many operations. */
const OPERATIONS_MAX = 200;
/** A key is also retired after this many unknown outcomes, as each can double the search. */
const UNKNOWN_MAX = 5;

/** The clients' view of a key. */
export interface LoadedKey {
  readonly name: string;
  /** The last version that any client saw, used as a guess in conditions. */
  version: number;
  operations: number;
  unknown: number;
}

export class Keys {
  /** All keys that were ever in use. */
  readonly names: string[] = [];
  readonly #random: Prng;
  readonly #present: LoadedKey[];

  /** `count` keys are in use at any time. */
  constructor(count: number, random: Prng) {
    this.#random = random;
    this.#present = Array.from({ length: count }, () => this.#make());
  }

  /** Picks an active key, and counts one more operation on it. */
  next(): LoadedKey {
    const at = this.#random.below(this.#present.length);
    let key = this.#present[at];
    if (key === undefined || key.operations >= OPERATIONS_MAX || key.unknown >= UNKNOWN_MAX) {
      key = this.#make();
      this.#present[at] = key;
    }
    key.operations += 1;
    return key;
  }

  #make(): LoadedKey {
    const name = `chaos/${this.names.length}`;
    this.names.push(name);
    return { name, version: 0, operations: 0, unknown: 0 };
  }
}
