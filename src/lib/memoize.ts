/** Time-limited memoization, for results that many callers request at about the same time. */
import type { Clock } from "./clock.ts";

/** Wraps `make` so that its result is cached for `ms` milliseconds. */
export function memoizeFor<T>(ms: number, clock: Clock, make: () => T): () => T {
  let last: { readonly at: number; readonly result: T } | null = null;
  return () => {
    const at = clock.now();
    if (last === null || at - last.at >= ms) last = { at, result: make() };
    return last.result;
  };
}
