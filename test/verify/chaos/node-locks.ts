/** Exclusive claims on nodes, so that two faults never act on the same process at once. */

interface Waiting {
  readonly count: number;
  readonly choose: (free: readonly string[]) => readonly string[];
  readonly resolve: (names: readonly string[]) => void;
}

/** Claims are granted in FIFO order, so one that needs all nodes blocks later ones. */
export class NodeLocks {
  readonly #free: Set<string>;
  #queue: Waiting[] = [];

  constructor(names: readonly string[]) {
    this.#free = new Set(names);
  }

  /** Waits until `count` nodes are free, then claims those that `choose` selects. */
  take(
    count: number,
    choose: (free: readonly string[]) => readonly string[],
  ): Promise<readonly string[]> {
    return new Promise((resolve) => {
      this.#queue.push({ count, choose, resolve });
      this.#serve();
    });
  }

  release(names: readonly string[]): void {
    for (const name of names) this.#free.add(name);
    this.#serve();
  }

  #serve(): void {
    const [first, ...rest] = this.#queue;
    if (first === undefined || first.count > this.#free.size) return;
    this.#queue = rest;
    const names = first.choose([...this.#free]);
    for (const name of names) this.#free.delete(name);
    first.resolve(names);
    this.#serve();
  }
}
