/** Runs the program after `--` as a child process, with the exit codes of a shell. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { isatty } from "node:tty";
import type { Lock } from "../client/index.ts";
import { exitCodeOf, SHUTDOWN_SIGNALS } from "../server/process/signals.ts";
import { CommandError, EXIT } from "./exit.ts";
import { ProcessTree } from "./process-tree.ts";

export interface ProgramOptions {
  /** Added to the environment of this process. Undefined values are removed from it. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The program may run only while this lock is held. */
  readonly lock?: Lock;
}

const FORWARDED: readonly NodeJS.Signals[] = [...SHUTDOWN_SIGNALS, "SIGQUIT"];
/** After Ctrl-C, the program's children get this long for their own cleanup before SIGTERM. */
const CLEANUP_MS = 2_000;

type ExitEvent = [number | null, NodeJS.Signals | null];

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
 * with CommandError if the program cannot be started, and with LOCK_LOST. The processes that the
 * program has started may outlive it only if no signal has ended it.
 */
export async function runProgram(
  [name = "", ...args]: readonly string[],
  { env, lock }: ProgramOptions,
): Promise<number> {
  lock?.throwIfLost();
  const tree = new ProcessTree();
  let child: ChildProcess | undefined;
  let [isInterrupted, isFromTerminal] = [false, false];
  const forwardSignal = (signal: NodeJS.Signals): void => {
    isInterrupted = true;
    // The signal may orphan the program's children, so they are noted first.
    if (child !== undefined) tree.scan(child);
    if (["SIGINT", "SIGQUIT"].includes(signal) && hasTerminal()) isFromTerminal = true;
    else child?.kill(signal);
  };
  let ended: Promise<void> | undefined;
  const end = (): void => {
    if (child !== undefined) ended ??= tree.end(child);
  };
  // Handlers are installed before the spawn, so that an early signal cannot orphan the child.
  for (const signal of FORWARDED) process.on(signal, forwardSignal);
  lock?.signal.addEventListener("abort", end);
  try {
    child = spawn(name, args, { stdio: "inherit", env: { ...process.env, ...env, ...tree.env } });
    const [code, signal] = (await once(child, "exit")) as ExitEvent;
    // The exit can be reported before the Ctrl-C that has caused it.
    if (isFromTerminal || signal === "SIGINT") await tree.awaitExit(child, CLEANUP_MS);
    if (isInterrupted || signal !== null) end();
    await ended;
    // If this process was stopped, the lock may have expired without its signal aborting yet.
    lock?.throwIfLost();
    return signal === null ? (code ?? EXIT.failed) : exitCodeOf(signal);
  } catch (error) {
    throw child?.pid === undefined ? cannotRun(name, error as NodeJS.ErrnoException) : error;
  } finally {
    await ended;
    lock?.signal.removeEventListener("abort", end);
    for (const signal of FORWARDED) process.off(signal, forwardSignal);
  }
}

/** A terminal sends its signals to the whole process group, so forwarding would repeat them. */
function hasTerminal(): boolean {
  return [0, 1, 2].some((fd) => isatty(fd));
}

function cannotRun(name: string, { code, message }: NodeJS.ErrnoException): CommandError {
  if (code === "ENOENT") {
    return new CommandError(`${name}: command not found; check PATH`, EXIT.noProgram);
  }
  return new CommandError(`${name} cannot be run: ${message}`, EXIT.cannotRun);
}
