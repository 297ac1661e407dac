/**
 * Runs the program after `--` as a child process, with the exit codes of a shell.
 *
 * Node.js resets ignored signals, raises the soft limit on open files, and restores the settings of
 * the terminal at its exit. `nohup quorate` is detected only in bash and zsh. If a real-time
 * signal kills the program, the exit code is 0.
 */
import { exitCodeOf, hasAction, SHUTDOWN_SIGNALS } from "../../server/process/signals.ts";
import { CommandError, EXIT, NOHUP } from "../exit.ts";
import { type HeldLock, LockGuard, orphanGraceMs } from "./lock-guard.ts";
import { orphanOrder } from "./orphan-script.ts";
import { ProcessTree, type TreeMembers } from "./process-tree.ts";
import { onProgramSignal } from "./program-signals.ts";

export interface ProgramOptions {
  /** Added to the environment of this process. Undefined values are removed from it. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly warn: (text: string) => void;
  /** The program may run only while this lock is held, so it does not outlive this process. */
  readonly held?: HeldLock;
  /** The time from a stop until SIGKILL. By default, a stop by a signal has no limit. */
  readonly graceMs?: number | undefined;
}

/** These end the whole work. Other signals are only passed on to the program. */
const STOP_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set([...SHUTDOWN_SIGNALS, "SIGQUIT"]);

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
 * Runs a program with inherited stdio, and returns its exit code when its work has ended. Unless
 * the program finishes undisturbed, the work includes the processes that it has started. Rejects
 * with CommandError if the program cannot be started, and with LOCK_LOST.
 */
export async function runProgram(
  words: readonly string[],
  { env, warn, held, graceMs }: ProgramOptions,
): Promise<number> {
  held?.lock.throwIfLost();
  const leaveOrder =
    held &&
    ((members: TreeMembers): void =>
      listener.leaveOrder(orphanOrder(members, orphanGraceMs(held, graceMs))));
  const tree = new ProcessTree(warn, leaveOrder);
  let stops = 0;
  const passOn = async (signal: NodeJS.Signals, isForGroup: Promise<boolean>): Promise<void> => {
    if (signal === "SIGHUP" && (NOHUP !== null || hasAction(tree.root, signal, "ignore"))) return;
    const isStop = STOP_SIGNALS.has(signal);
    const number = isStop ? ++stops : stops;
    // The signal may orphan the program's children, so they are noted first.
    tree.scan();
    if (isStop && graceMs !== undefined) void tree.killAfter(graceMs);
    const groupSignal = (await isForGroup) ? signal : undefined;
    const root = tree.scan(groupSignal).find((pid) => pid === tree.root);
    if (root !== undefined) tree.send(signal, root);
    if (!isStop) return;
    await exited;
    // A second Ctrl-C ends all, because only Linux tells that background jobs ignore it.
    const isForAll = signal === "SIGINT" && number > 1;
    if (number === stops) tree.terminate(isForAll ? undefined : groupSignal);
  };
  // Handlers are installed before the spawn, so that an early signal cannot orphan the child.
  const listener = onProgramSignal((signal, isForGroup) => void passOn(signal, isForGroup));
  const exited = tree.run(NOHUP === null ? words : [NOHUP, ...words], env);
  const guard = held && new LockGuard(held, tree, graceMs);
  try {
    const [code, signal] = await exited.catch((error) => {
      throw cannotRun(words[0] ?? "", error as NodeJS.ErrnoException);
    });
    // SIGPIPE is the usual end of a program whose output is no longer read.
    if (stops > 0 || (signal !== null && signal !== "SIGPIPE")) await tree.awaitExit();
    guard?.throwIfStopped();
    return signal === null ? (code ?? EXIT.failed) : exitCodeOf(signal);
  } finally {
    await guard?.close();
    listener.stop();
  }
}

function cannotRun(name: string, { code, message }: NodeJS.ErrnoException): CommandError {
  if (code === "ENOENT") {
    return new CommandError(`${name}: command not found; check PATH`, EXIT.noProgram);
  }
  return new CommandError(`${name} cannot be run: ${message}`, EXIT.cannotRun);
}
