/**
 * The times on which `isStale` rests. test/client/freshness-times.test.ts asserts how they relate
 * to each other and to the server's, which the client cannot import.
 */

/** The promise of `isStale`. */
export const STALE_AFTER_MS = 30_000;
/** The interval of confirmations, both by reads and by a stream. */
export const CONFIRM_INTERVAL_MS = 10_000;
/** How late a stream's own confirmation may be, before a read replaces it. */
export const CONFIRM_GRACE_MS = 5_000;
/** A read also replaces a stream's confirmation at this age, however late that has arrived. */
export const CONFIRM_AGE_MAX_MS = 20_000;
/** Leaves time to try another node before a value becomes stale. */
export const READ_TIMEOUT_MAX_MS = 8_000;
/** How long a stream may take to reach a revision. */
export const CATCH_UP_MS = 12_000;
/** The same while the copy is stale. A new stream reports its revision at once. */
export const STALE_CATCH_UP_MS = 250;
/** A stream that has received data within this time may be in the middle of a large revision. */
export const ACTIVE_MS = 1_000;
