/** Limits how often a repeated log line is written. */

/** Calls `run` at most once in `pauseMs`, and drops the calls in between. */
export function throttled<Args extends readonly unknown[]>(
  run: (...args: Args) => void,
  pauseMs = 10_000,
): (...args: Args) => void {
  let last = Number.NEGATIVE_INFINITY;
  return (...args) => {
    const now = performance.now();
    if (now - last < pauseMs) return;
    last = now;
    run(...args);
  };
}
