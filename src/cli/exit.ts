/** Exit codes, the errors that map to them, and interruption by signals. */
import { isatty } from "node:tty";
import { SHUTDOWN_SIGNALS, exitCodeOf } from "../server/process/signals.ts";

export const EXIT = {
  done: 0,
  /** The key, lease or member does not exist, a condition does not hold, or the lock is held. */
  no: 1,
  usage: 2,
  /** The command failed, and definitely changed nothing. */
  failed: 3,
  /** The write may have been applied, or it was applied and its result is unknown. */
  unknown: 4,
  /** The lock was lost while the command ran. */
  lockLost: 5,
  /** Partial success: some nodes did not respond, or some keys were skipped. */
  partly: 6,
  /** As in shells: the program exists, but cannot be run. */
  cannotRun: 126,
  /** As in shells: there is no such program. */
  noProgram: 127,
} as const;

/** The last section of most commands' help. */
export const EXIT_CODES = `
Exit codes: 0 success; 1 not found, or a condition failed; 2 usage error; 3 failed, not applied;
4 applied or possibly applied, but the result is unknown.`;

/** A command that failed. The message is one line, and says what to do. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  readonly exitCode: number;

  constructor(message: string, exitCode: number) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** The command was ended by a signal, such as with Ctrl-C. No message is printed. */
export class Interrupted extends Error {
  override readonly name = "Interrupted";
  readonly exitCode: number;

  constructor(signal: NodeJS.Signals) {
    super(`interrupted by ${signal}`);
    this.exitCode = exitCodeOf(signal);
  }
}

/**
 * The path of `nohup` if it has started this process, or null. Node.js undoes its effect, but bash
 * and zsh export the path of the command that they run.
 */
export const NOHUP = process.env["_"]?.endsWith("/nohup") && !isatty(1) ? process.env["_"] : null;

/** Runs `work` with an AbortSignal. A termination signal aborts it with an Interrupted error. */
export async function interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const ending = new AbortController();
  const end = (name: NodeJS.Signals) => {
    if (name !== "SIGHUP" || NOHUP === null) ending.abort(new Interrupted(name));
  };
  for (const name of SHUTDOWN_SIGNALS) process.on(name, end);
  try {
    return await work(ending.signal);
  } finally {
    for (const name of SHUTDOWN_SIGNALS) process.off(name, end);
  }
}
