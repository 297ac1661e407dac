/** Keys, and how large keys and values may be. */
import type { Brand } from "../../lib/brand.ts";
import { byteString, endOfPrefix } from "../../lib/bytes.ts";
import { FIXED } from "../rules.ts";

/**
 * A byte string: one character a byte, so that `<` compares bytewise and short keys cost little
 * memory. Any key may bound a range; only those of `isKeySize` can be stored.
 */
export type Key = Brand<string, "Key">;

/** The longest key: longer ones are data, and every comparison reads them. */
export const KEY_BYTES_MAX: number = FIXED.keyBytesMax;
/** A bound of a range may be longer, but its further bytes do not change which keys are in it. */
export const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
/**
 * The largest value that commands and snapshots take: one is copied, hashed and sent whole. What
 * serves clients sets smaller bounds.
 */
export const VALUE_BYTES_MAX = FIXED.valueBytesMax;

/** The first of all keys, as the start of a range. Not itself storable. */
export const FIRST_KEY = "" as Key;

export function keyOf(bytes: Uint8Array): Key {
  return byteString(bytes) as Key;
}

/** Whether a key of this many bytes can be stored. */
export function isKeySize(count: number): boolean {
  return count >= 1 && count <= KEY_BYTES_MAX;
}

/** The next possible key: where a range goes on after `key`. */
export function keyAfter(key: Key): Key {
  return `${key}\0` as Key;
}

/** The first key after all those that begin with `prefix`, or null where there is none. */
export function prefixEnd(prefix: Key): Key | null {
  return endOfPrefix(prefix) as Key | null;
}
