/**
 * A map and a set for short-lived entries, such as requests in flight.
 *
 * When V8 rehashes a `Map` or `Set`, the old table keeps its entries and points to the new one.
 * Once a table is in the old generation, all later tables, and the requests in them, survive until
 * the next full garbage collection. These classes break that chain by periodically copying their
 * entries to a new `Map`.
 */

/** The map is copied after as many deletes as it has entries, but at least this many. */
const DELETES_MIN = 64;

export class TransientMap<Key, Value> {
  private map = new Map<Key, Value>();
  private deletes = 0;
  /** The number of open iterators. Copying waits for them, because they must see all changes. */
  private iterations = 0;

  get size(): number {
    return this.map.size;
  }

  has(key: Key): boolean {
    return this.map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.map.get(key);
  }

  set(key: Key, value: Value): void {
    if (this.deletes >= Math.max(DELETES_MIN, this.map.size) && this.iterations === 0) {
      this.map = new Map(this.map);
      this.deletes = 0;
    }
    this.map.set(key, value);
  }

  delete(key: Key): boolean {
    this.deletes += 1;
    return this.map.delete(key);
  }

  clear(): void {
    this.deletes += this.map.size;
    this.map.clear();
  }

  values(): Generator<Value, void> {
    return this.iterate((map) => map.values());
  }

  [Symbol.iterator](): Generator<[Key, Value], void> {
    return this.iterate((map) => map.entries());
  }

  private *iterate<Item>(itemsOf: (map: Map<Key, Value>) => Iterable<Item>): Generator<Item, void> {
    this.iterations += 1;
    try {
      yield* itemsOf(this.map);
    } finally {
      this.iterations -= 1;
    }
  }
}

export class TransientSet<Item> {
  private readonly map = new TransientMap<Item, Item>();

  get size(): number {
    return this.map.size;
  }

  has(item: Item): boolean {
    return this.map.has(item);
  }

  add(item: Item): void {
    this.map.set(item, item);
  }

  delete(item: Item): boolean {
    return this.map.delete(item);
  }

  clear(): void {
    this.map.clear();
  }

  [Symbol.iterator](): Generator<Item, void> {
    return this.map.values();
  }
}
