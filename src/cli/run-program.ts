/** Runs the program after `--` as a child process, with the exit codes of a shell. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { isatty } from "node:tty";
import { exitCodeOf, SHUTDOWN_SIGNALS } from "../server/process/signals.ts";
import { CommandError, EXIT } from "./exit.ts";

export interface ProgramOptions {
  /** Added to the environment of this process. Undefined values are removed from it. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** On abort, the program gets SIGTERM, and SIGKILL 5 seconds later. */
  readonly ending?: AbortSignal | undefined;
}

type ExitEvent = [number | null, NodeJS.Signals | null];

/** The grace period between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 5_000;

/**
 * Splits a command's arguments at `--`. Commander removes that separator, so its position is taken
 * from `line`, the whole command line.
 */
export function splitAtDashes(args: readonly string[], line: readonly string[]) {
  const dashes = line.indexOf("--");
  const count = dashes === -1 ? 0 : line.length - dashes - 1;
  const start = Math.max(0, args.length - count);
  return { before: args.slice(0, start), after: args.slice(start) };
}

/**
 * Runs a program with inherited stdio, forwards signals to it, and returns its exit code. Rejects
 * with CommandError if the program cannot be started.
 */
export async function runProgram(
  [name = "", ...args]: readonly string[],
  { env, ending }: ProgramOptions,
): Promise<number> {
  let child: ChildProcess | undefined;
  const forwardSignal = (signal: NodeJS.Signals) => {
    if (signal !== "SIGINT" || !hasTerminal()) child?.kill(signal);
  };
  let killTimer: NodeJS.Timeout | undefined;
  const end = () => {
    if (child !== undefined) killTimer = terminate(child);
  };
  // Handlers are installed before the spawn, so that an early signal cannot orphan the child.
  for (const signal of SHUTDOWN_SIGNALS) process.on(signal, forwardSignal);
  ending?.addEventListener("abort", end);
  try {
    child = spawn(name, args, { stdio: "inherit", env: { ...process.env, ...env } });
    if (ending?.aborted === true) end();
    const [code, signal] = (await once(child, "exit")) as ExitEvent;
    return signal === null ? (code ?? EXIT.failed) : exitCodeOf(signal);
  } catch (error) {
    throw cannotRun(name, error as NodeJS.ErrnoException);
  } finally {
    clearTimeout(killTimer);
    ending?.removeEventListener("abort", end);
    for (const signal of SHUTDOWN_SIGNALS) process.off(signal, forwardSignal);
  }
}

/** A terminal sends SIGINT to the whole process group, so forwarding would deliver it twice. */
function hasTerminal(): boolean {
  return [0, 1, 2].some((fd) => isatty(fd));
}

function terminate(child: ChildProcess): NodeJS.Timeout {
  child.kill("SIGTERM");
  return setTimeout(() => child.kill("SIGKILL"), KILL_GRACE_MS);
}

function cannotRun(name: string, { code, message }: NodeJS.ErrnoException): CommandError {
  if (code === "ENOENT") {
    return new CommandError(`${name}: command not found; check PATH`, EXIT.noProgram);
  }
  return new CommandError(`${name} cannot be run: ${message}`, EXIT.cannotRun);
}
