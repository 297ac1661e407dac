/**
 * CRC-32C (Castagnoli), the checksum of every record, frame and chunk.
 *
 * Node.js has no native one, and tables take more than a second for a gigabyte. So a long input is
 * first reduced to about 200 bytes with the same checksum: see crc32c-reducer.ts.
 */
import crc from "crc-32/crc32c.js";
import { createReducer, REDUCED_BYTES_MAX, REDUCED_BYTES_MIN } from "./crc32c-reducer.ts";

const reduce = createReducer();
/** The seed that sets the initial CRC register to zero. */
const NO_SEED = -1;

/** The checksum of `bytes`, as an unsigned 32-bit number; `seed` continues an earlier one. */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  if (bytes.length < REDUCED_BYTES_MIN || reduce === null) return crc.buf(bytes, seed) >>> 0;
  if (bytes.length <= REDUCED_BYTES_MAX) return crc.buf(reduce(bytes, seed), NO_SEED) >>> 0;
  let checksum = seed;
  for (let at = 0; at < bytes.length; at += REDUCED_BYTES_MAX) {
    checksum = crc32c(bytes.subarray(at, at + REDUCED_BYTES_MAX), checksum);
  }
  return checksum;
}
