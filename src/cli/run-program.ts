/** Runs the program that the user gives behind `--`, as a shell would. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { isatty } from "node:tty";
import { exitCodeOf, ENDING_SIGNALS } from "../process/signals.ts";
import { CommandError, EXIT } from "./exit.ts";

export interface ProgramOptions {
  /** Added to the environment of this process. Undefined values are removed from it. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Ends the program by SIGTERM and, 5 seconds later, by SIGKILL. */
  readonly ending?: AbortSignal | undefined;
}

type Ended = [number | null, NodeJS.Signals | null];

/** Between SIGTERM and SIGKILL. */
const END_WITHIN_MS = 5_000;

/**
 * Splits the arguments of a command into those before and those behind `--`, which commander has
 * left out. `line` is the whole command line.
 */
export function splitAtDashes(args: readonly string[], line: readonly string[]) {
  const dashes = line.indexOf("--");
  const count = dashes === -1 ? 0 : line.length - dashes - 1;
  const start = Math.max(0, args.length - count);
  return { before: args.slice(0, start), behind: args.slice(start) };
}

/**
 * Runs it on the terminal of this process, passes signals on to it, and returns its exit code.
 * Rejects with CommandError if there is no such program.
 */
export async function runProgram(
  [name = "", ...args]: readonly string[],
  { env, ending }: ProgramOptions,
): Promise<number> {
  let child: ChildProcess | undefined;
  const passOn = (signal: NodeJS.Signals) => {
    if (signal !== "SIGINT" || !hasTerminal()) child?.kill(signal);
  };
  let killing: NodeJS.Timeout | undefined;
  const end = () => {
    if (child !== undefined) killing = endSoon(child);
  };
  // Before the program starts: a signal that comes at once must not end only this process.
  for (const signal of ENDING_SIGNALS) process.on(signal, passOn);
  ending?.addEventListener("abort", end);
  try {
    child = spawn(name, args, { stdio: "inherit", env: { ...process.env, ...env } });
    if (ending?.aborted === true) end();
    const [code, signal] = (await once(child, "exit")) as Ended;
    return signal === null ? (code ?? EXIT.failed) : exitCodeOf(signal);
  } catch (error) {
    throw cannotRun(name, error as NodeJS.ErrnoException);
  } finally {
    clearTimeout(killing);
    ending?.removeEventListener("abort", end);
    for (const signal of ENDING_SIGNALS) process.off(signal, passOn);
  }
}

/** A terminal sends Ctrl-C to all its programs, so the program would get it twice. */
function hasTerminal(): boolean {
  return [0, 1, 2].some((fd) => isatty(fd));
}

function endSoon(child: ChildProcess): NodeJS.Timeout {
  child.kill("SIGTERM");
  return setTimeout(() => child.kill("SIGKILL"), END_WITHIN_MS);
}

function cannotRun(name: string, { code, message }: NodeJS.ErrnoException): CommandError {
  if (code === "ENOENT") {
    return new CommandError(`${name}: command not found; check PATH`, EXIT.noProgram);
  }
  return new CommandError(`${name} cannot be run: ${message}`, EXIT.cannotRun);
}
