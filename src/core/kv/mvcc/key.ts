/** Keys, and how large keys and values may be. */
import type { Brand } from "../../../lib/brand.ts";
import { byteString, endOfPrefix } from "../../../lib/bytes.ts";
import { FIXED_RULES } from "../rules.ts";

/**
 * A byte string with one character per byte, so that `<` compares bytewise and short keys are
 * compact. Any key can bound a range, but only keys that pass `isKeySize` can be stored.
 */
export type Key = Brand<string, "Key">;

/** Keys are limited in size, because every comparison reads them. */
export const KEY_BYTES_MAX: number = FIXED_RULES.keyBytesMax;
/** A longer range bound can be truncated to this length without changing which keys it selects. */
export const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
/**
 * The largest value in commands and snapshots, which copy, hash and send values whole. The client
 * APIs have lower limits.
 */
export const VALUE_BYTES_MAX = FIXED_RULES.valueBytesMax;

/** The lowest possible start of a range. It cannot be stored as a key. */
export const FIRST_KEY = "" as Key;

export function keyFromBytes(bytes: Uint8Array): Key {
  return byteString(bytes) as Key;
}

/** Whether a key of this many bytes can be stored. */
export function isKeySize(count: number): boolean {
  return count >= 1 && count <= KEY_BYTES_MAX;
}

/** The smallest key that is greater than `key`. */
export function keyAfter(key: Key): Key {
  return `${key}\0` as Key;
}

/** Binary search: the number of sorted `keys` that are less than `key`. */
export function lowerBound(keys: readonly Key[], key: Key): number {
  let from = 0;
  let to = keys.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((keys[middle] ?? FIRST_KEY) < key) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** The exclusive end of the range of keys with this prefix, or null if it is unbounded. */
export function prefixEnd(prefix: Key): Key | null {
  return endOfPrefix(prefix) as Key | null;
}
