/** A clock that all processes on this machine share. */

/** Monotonic milliseconds, comparable between processes. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
