/**
 * A monotonic clock and timers that count the time of a suspend, as the rest of the cluster does.
 *
 * `performance.now()` and the timers of Node.js stop while the machine sleeps. The uptime does not.
 * Unlike the wall clock, it cannot be set.
 */
import { uptime } from "node:os";

/** Slightly more than the resolution of the uptime. */
const TOLERANCE_MS = process.platform === "linux" ? 50 : 1_050;
const POLL_MS = 100;

/** What the clock adds to each of its sources, so that it does not jump when the source changes. */
let uptimeOffsetMs: number | undefined;
let wallOffsetMs = -Date.now();
let uptimeAheadMs = readUptimeAheadMs();
/** What the clock adds to `performance.now()`. */
let offsetMs = 0;
/** The latest result of `now()`, and the wall clock before it. */
let latest = 0;
let latestWallMs = Number.NaN;
/** One interval serves all timers, because a process may hold thousands of leases. */
const checks = new Set<(time: number) => void>();
let poller: NodeJS.Timeout | undefined;
/** The number of sleeps that keep the process alive. */
let referenced = 0;

/** The uptime is read first, so that a pause between the reads does not look like a suspend. */
function readUptimeAheadMs(): number {
  try {
    const uptimeMs = uptime() * 1_000;
    uptimeOffsetMs ??= Date.now() + wallOffsetMs - uptimeMs;
    wallOffsetMs = uptimeMs + uptimeOffsetMs - Date.now();
    return uptimeMs + uptimeOffsetMs - performance.now();
  } catch {
    // A sandbox can refuse the uptime. The wall clock also shows a suspend.
    return Date.now() + wallOffsetMs - performance.now();
  }
}

/** Like `performance.now()`, but includes suspends. */
export function now(): number {
  latestWallMs = Date.now();
  const gainedMs = readUptimeAheadMs() - uptimeAheadMs;
  if (gainedMs > TOLERANCE_MS) {
    uptimeAheadMs += gainedMs;
    offsetMs += gainedMs;
  }
  const time = performance.now() + offsetMs;
  // `performance.now()` steps back when a test removes its fake timers.
  if (time < latest) offsetMs += latest - time;
  latest = Math.max(latest, time);
  return latest;
}

/**
 * Like `now()`, but up to a millisecond behind, and much cheaper in a loop. A suspend moves the
 * wall clock too, so the uptime is read only if a clock has moved.
 */
export function recentNow(): number {
  const hasMoved = Date.now() !== latestWallMs || performance.now() + offsetMs - latest >= 1;
  return hasMoved ? now() : latest;
}

/**
 * Resolves when `now()` has reached `due`, or when the signal aborts. With `ref: false`, the sleep
 * does not keep the process alive.
 */
export async function sleepUntil(
  due: number,
  signal: AbortSignal,
  { ref = true } = {},
): Promise<void> {
  if (signal.aborted) return;
  const { promise, resolve } = Promise.withResolvers<unknown>();
  let timer: NodeJS.Timeout | undefined;
  const check = (time: number): void => {
    clearTimeout(timer);
    if (time >= due) resolve(time);
    else if (due - time < 2 * POLL_MS) timer = setTimeout(() => check(now()), due - time).unref();
  };
  if (checks.size === 0) poller = setInterval(poll, POLL_MS);
  checks.add(check);
  changeReferences(ref ? 1 : 0);
  signal.addEventListener("abort", resolve);
  check(now());
  await promise;
  signal.removeEventListener("abort", resolve);
  clearTimeout(timer);
  checks.delete(check);
  changeReferences(ref ? -1 : 0);
  if (checks.size === 0) clearInterval(poller);
}

function changeReferences(by: number): void {
  referenced += by;
  if (referenced > 0) poller?.ref();
  else poller?.unref();
}

function poll(): void {
  const time = now();
  for (const check of checks) check(time);
}
