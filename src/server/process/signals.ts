/** The signals that end a process, and their exit codes. */
import { constants as fileConstants } from "node:fs";
import { constants } from "node:os";
import { readSystemFile } from "../../lib/system.nodejs.ts";

/** The exit code that shells use for a program that a signal has ended. */
export function exitCodeOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

export const SHUTDOWN_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

const MASKS = { catch: /^SigCgt:.*(\w{8})$/m, ignore: /^SigIgn:.*(\w{8})$/m };

/**
 * Whether a script that runs under `nohup` has started this process. Node.js resets the ignored
 * SIGHUP that it inherits, so only two traces remain, and only Linux shows them.
 */
export function isBelowNohup(): boolean {
  // GNU nohup replaces a terminal on standard input with a write-only /dev/null.
  const [, flags = "0"] = /^flags:\s*(\d+)$/m.exec(readSystemFile("/proc/self/fdinfo/0")) ?? [];
  const isWriteOnly = (Number.parseInt(flags, 8) & fileConstants.O_WRONLY) !== 0;
  return isWriteOnly || hasAction(process.ppid, "SIGHUP", "ignore");
}

/** Only Linux tells which signals a process catches or ignores. */
export function hasAction(
  pid: number | "self" | undefined,
  signal: NodeJS.Signals,
  action: keyof typeof MASKS,
): boolean {
  const [, mask = "0"] = MASKS[action].exec(readSystemFile(`/proc/${pid}/status`)) ?? [];
  return (Number.parseInt(mask, 16) & (1 << (constants.signals[signal] - 1))) !== 0;
}
