/**
 * Upper bounds on the use of prefixes. They let a write far below a quota skip summing its prefix,
 * which costs more than the write. A bound only ever proves that a write fits, so no result depends
 * on what a node has cached.
 */
import type { Key } from "./key.ts";
import { VERSION_BYTES } from "./version.ts";

interface Sums {
  readonly count: number;
  readonly bytes: number;
}

const PREFIXES_MAX = 2_048;

/**
 * Caches the last measured usage of each prefix. In its methods, `addedBytes` is the total size of
 * all versions that the keyspace has ever stored.
 */
export class PrefixBounds {
  readonly #measured = new Map<Key, Sums & { readonly addedBytes: number }>();

  /**
   * Returns an upper bound on the prefix's usage, or null if it was never measured. The bound
   * assumes that all writes since the last measurement went to this prefix.
   */
  get(prefix: Key, addedBytes: number): Sums | null {
    const last = this.#measured.get(prefix);
    if (last === undefined) return null;
    const since = addedBytes - last.addedBytes;
    return { count: last.count + since / VERSION_BYTES, bytes: last.bytes + since };
  }

  set(prefix: Key, { count, bytes }: Sums, addedBytes: number): void {
    if (this.#measured.size >= PREFIXES_MAX) this.#measured.clear();
    this.#measured.set(prefix, { count, bytes, addedBytes });
  }
}
