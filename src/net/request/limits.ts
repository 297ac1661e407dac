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

/** What parsing `dataBytes` and encoding their command allocate at once, including garbage. */
export function parsingMemoryBytes(dataBytes: number): number {
  return 5 * dataBytes;
}

/** A list of up to this many items is built and sent at once, and never waits for memory. */
const INLINE_LIST_ITEMS = 512;

/** The memory for sending a list. By default it holds only references, even if it is sorted. */
export function listMemoryBytes(count: number, itemBytes = 32): number {
  return count <= INLINE_LIST_ITEMS ? 0 : count * itemBytes + WINDOW_BYTES;
}
