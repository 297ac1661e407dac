/** Calls into the system that a node or a command can do without. */
import { readFileSync } from "node:fs";
import { uptime } from "node:os";

/**
 * Returns null if the call fails. A sandbox can refuse any call, and those that read /proc also
 * fail while the process has no free file descriptor.
 */
export function unlessRefused<T>(call: () => T): T | null {
  try {
    return call();
  } catch {
    return null;
  }
}

/** Returns the text of a file in /proc or /sys, or "" if it cannot be read. */
export function readSystemFile(path: string): string {
  return unlessRefused(() => readFileSync(path, "utf8")) ?? "";
}

let bootedAt = 0;

/** A clock that runs during a suspend. Where the uptime is refused, it follows the wall clock. */
export function uptimeMs(): number {
  const seconds = unlessRefused(uptime);
  if (seconds === null) return Date.now() - bootedAt;
  bootedAt = Date.now() - seconds * 1_000;
  return seconds * 1_000;
}

/** The resident memory of this process, or null if the system does not tell. */
export function residentBytes(): number | null {
  return unlessRefused(() => process.memoryUsage.rss());
}
