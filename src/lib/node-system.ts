/** Calls into the system that a node or a command can do without. */
import { readFileSync } from "node:fs";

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
