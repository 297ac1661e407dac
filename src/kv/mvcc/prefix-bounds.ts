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

/** `addedBytes` is the size of all versions that the keyspace has ever stored. */
export class PrefixBounds {
  readonly #measured = new Map<Key, Sums & { readonly addedBytes: number }>();

  /** Assumes that everything since the last measurement was added to this prefix. */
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
