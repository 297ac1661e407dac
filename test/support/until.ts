/** Waits for a condition to hold, an assertion to pass or a socket to close. */
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** The interval grows with the wait, because polling takes CPU time from the nodes. */
const POLL = { minMs: 10, maxMs: 100, shareOfWait: 1 / 10 } as const;
/** Long enough for a heavily loaded machine. Only failing tests wait this long. */
const DEFAULT_TIMEOUT_MS = 120_000;

interface Options {
  readonly timeoutMs?: number;
  /** A fixed interval, for callers that measure the wait. */
  readonly intervalMs?: number;
}

/**
 * Polls until `check` returns neither null nor false, and returns that result. After the timeout,
 * throws an error that includes `what`. A number as `options` is the timeout in milliseconds.
 */
export async function until<T>(
  what: string,
  check: () => Promise<T | null | false> | T | null | false,
  options: number | Options = {},
): Promise<T> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, intervalMs }: Options =
    typeof options === "number" ? { timeoutMs: options } : options;
  // Some tests replace `performance.now`.
  const startedAt = process.uptime();
  for (;;) {
    const found = await check();
    if (found !== null && found !== false) return found;
    const waitedMs = (process.uptime() - startedAt) * 1_000;
    if (waitedMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    const growingMs = Math.min(POLL.maxMs, Math.max(POLL.minMs, waitedMs * POLL.shareOfWait));
    await sleep(intervalMs ?? growingMs);
  }
}

/** Retries `check` until it does not throw, and returns its result. Throws its last error. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  let lastError: unknown;
  const attempt = async () => {
    try {
      return { result: await check() };
    } catch (error) {
      lastError = error;
      return null;
    }
  };
  const passed = until("the check passes", attempt, { intervalMs: POLL.minMs });
  return (await passed.catch(() => Promise.reject(lastError))).result;
}

/** Resolves when the connection closes, including by a reset. */
export function closed(socket: Socket): Promise<void> {
  socket.on("error", () => {});
  return new Promise((resolve) => {
    socket.once("close", () => resolve());
  });
}
