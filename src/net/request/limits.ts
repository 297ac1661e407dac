/** The limits that decide how a request is counted and scheduled. */

/** The default timeout of work that needs no other member. Otherwise see lib/timeouts.ts. */
export const TIMEOUT_DEFAULT_MS = 5_000;

/** Data up to this size is covered by the limit on the number of requests. */
export const UNRESERVED_BYTES_MAX = 2 * 1024;
/** Work up to this size is done at once, and never waits for memory. */
export const INLINE_WORK_BYTES = 16 * 1024;
/** A large response is encoded in pieces of about this size, one in each slice. */
export const PIECE_BYTES = 256 * 1024;
/** The memory for sending a large response: one piece is sent while the next is encoded. */
export const WINDOW_BYTES = 2 * PIECE_BYTES;

/** The memory needed to process `dataBytes`, which exist as input, as objects and as output. */
export function workingMemoryBytes(dataBytes: number): number {
  return dataBytes <= INLINE_WORK_BYTES ? 0 : 3 * dataBytes;
}

/** The memory for sending a list that holds only references to stored items, even if sorted. */
export function listMemoryBytes(count: number): number {
  const bytes = 32 * count;
  return bytes <= INLINE_WORK_BYTES ? 0 : bytes + WINDOW_BYTES;
}
