/** Polls for a condition, with a descriptive error on timeout. */
import { setTimeout as sleep } from "node:timers/promises";

/** The interval grows with the wait, because polling takes CPU time from the nodes. */
const POLL = { minMs: 10, maxMs: 100, shareOfWait: 1 / 10 } as const;
/** Long enough for a heavily loaded machine. Only failing tests wait this long. */
const DEFAULT_TIMEOUT_MS = 120_000;

/**
 * Polls until `check` returns neither null nor false, and returns that result. After `timeoutMs`,
 * throws an error that includes `what`.
 */
export async function until<T>(
  what: string,
  check: () => Promise<T | null | false> | T | null | false,
  timeoutMs = DEFAULT_TIMEOUT_MS,
): Promise<T> {
  // Some tests replace `performance.now`.
  const startedAt = process.uptime();
  for (;;) {
    const found = await check();
    if (found !== null && found !== false) return found;
    const waitedMs = (process.uptime() - startedAt) * 1_000;
    if (waitedMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    await sleep(Math.min(POLL.maxMs, Math.max(POLL.minMs, waitedMs * POLL.shareOfWait)));
  }
}
