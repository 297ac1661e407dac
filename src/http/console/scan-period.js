/** How often a view repeats a read that may scan keys. */
import { useRef } from "./html.js";
import { periodically } from "./hooks.js";

/** A scan of more keys than this is repeated less often. */
const QUICK_KEYS_MAX = 5_000;
const SLOW_PERIOD_MS = 30_000;

/** Calls `useData(trigger)`, and returns its result. Its data can have the number `scanned`. */
export function useScanPeriod(useData) {
  const isSlow = useRef(false);
  const result = useData(periodically(isSlow.current ? SLOW_PERIOD_MS : undefined));
  isSlow.current = result.data?.scanned > QUICK_KEYS_MAX;
  return result;
}
