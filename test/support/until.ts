/** Waiting for what must become true, and saying what did not. */
import { setTimeout as sleep } from "node:timers/promises";

/** Long waits ask less often, as asking takes processor time from what is awaited. */
const POLL = { minMs: 10, maxMs: 100, shareOfWait: 1 / 10 } as const;
/** It costs nothing where all is well, and is enough on a machine that is ten times as busy. */
const PATIENCE_MS = 120_000;

/**
 * Asks again and again until there is an answer that is not null or false, and returns it. Fails,
 * saying what was waited for, after `timeoutMs`.
 */
export async function until<T>(
  what: string,
  check: () => Promise<T | null | false> | T | null | false,
  timeoutMs = PATIENCE_MS,
): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    const found = await check();
    if (found !== null && found !== false) return found;
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    await sleep(Math.min(POLL.maxMs, Math.max(POLL.minMs, waitedMs * POLL.shareOfWait)));
  }
}
