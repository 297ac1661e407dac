/** Runs the program after `--` as a child process, with the exit codes of a shell. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Lock } from "../client/index.ts";
import { exitCodeOf } from "../server/process/signals.ts";
import { CommandError, EXIT } from "./exit.ts";
import { ignores, ProcessTree } from "./process-tree.ts";
import { onStopSignal } from "./stop-signals.ts";

export interface ProgramOptions {
  /** Added to the environment of this process. Undefined values are removed from it. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly warn: (text: string) => void;
  /** The program may run only while this lock is held. */
  readonly lock?: Lock;
  /** The time from a stop, or from the loss of the lock, until SIGKILL. */
  readonly graceMs?: number | undefined;
}

/** Without a lock, the work must end soon. A stop has no limit by default. */
const LOST_GRACE_MS = 5_000;
/** Members are noted at this interval, because a signal can orphan them. `ps` is slow. */
const SCAN_MS = process.platform === "linux" ? 1_000 : 5_000;
/** The pause between two rounds of waiting grows by this much. The notice comes after 2 s. */
const POLL_MS = 50;
const NOTICE_ROUND = 10;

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
 * Runs a program with inherited stdio, and returns its exit code when its work has ended. Unless
 * the program finishes undisturbed, the work includes the processes that it has started. Rejects
 * with CommandError if the program cannot be started, and with LOCK_LOST.
 */
export async function runProgram(
  [name = "", ...args]: readonly string[],
  { env, warn, lock, graceMs }: ProgramOptions,
): Promise<number> {
  lock?.throwIfLost();
  const tree = new ProcessTree();
  let child: ChildProcess | undefined;
  let exited: Promise<unknown> | undefined;
  let [stops, isKilling] = [0, false];
  const send = (pids: readonly number[], signal: NodeJS.Signals): void => {
    for (const pid of pids) {
      try {
        process.kill(pid, signal);
      } catch (error) {
        const isRefused = (error as NodeJS.ErrnoException).code === "EPERM" && !isKilling;
        if (isRefused) warn(`${signal} cannot be sent to process ${pid} of another user`);
      }
    }
  };
  const scan = (groupSignal?: NodeJS.Signals): number[] => {
    const pids = child === undefined ? [] : tree.scan(child, groupSignal);
    // A member can start another process between a scan and the signal.
    if (isKilling) send(pids, "SIGKILL");
    return pids;
  };
  const kill = (): void => {
    isKilling = true;
    scan();
  };
  const onLost = (): void => {
    send(scan(), "SIGTERM");
    setTimeout(kill, graceMs ?? LOST_GRACE_MS).unref();
  };
  const stop = async (signal: NodeJS.Signals, isForGroup: Promise<boolean>): Promise<void> => {
    // As under nohup.
    if (signal === "SIGHUP" && ignores(child?.pid, signal)) return;
    const number = ++stops;
    // The signal may orphan the program's children, so they are noted first.
    scan();
    if (graceMs !== undefined) setTimeout(kill, graceMs).unref();
    const groupSignal = (await isForGroup) ? signal : undefined;
    if (!groupSignal)
      send(
        scan().filter((pid) => pid === child?.pid),
        signal,
      );
    await exited;
    // A repeated stop also reaches the processes that the first one has not ended.
    if (number === stops) send(scan(number === 1 ? groupSignal : undefined), "SIGTERM");
  };
  // Handlers are installed before the spawn, so that an early signal cannot orphan the child.
  const stopListening = onStopSignal((signal, isForGroup) => void stop(signal, isForGroup));
  lock?.signal.addEventListener("abort", onLost);
  const scanner = setInterval(scan, SCAN_MS);
  try {
    child = spawn(name, args, { stdio: "inherit", env: { ...process.env, ...env, ...tree.env } });
    exited = new Promise((resolve) => child?.on("exit", resolve));
    const [code, signal] = (await once(child, "exit")) as ExitEvent;
    // SIGPIPE is the usual end of a program whose output is no longer read.
    if (stops > 0 || (signal !== null && signal !== "SIGPIPE")) await awaitEnd(scan, warn);
    // If this process was stopped, the lock may have expired without its signal aborting yet.
    lock?.throwIfLost();
    return signal === null ? (code ?? EXIT.failed) : exitCodeOf(signal);
  } catch (error) {
    throw child?.pid === undefined ? cannotRun(name, error as NodeJS.ErrnoException) : error;
  } finally {
    if (lock?.signal.aborted) await awaitEnd(scan, warn);
    clearInterval(scanner);
    lock?.signal.removeEventListener("abort", onLost);
    stopListening();
  }
}

/** Resolves when `scan` finds no process. Names the processes once if that takes long. */
async function awaitEnd(scan: () => number[], warn: ProgramOptions["warn"]): Promise<void> {
  for (let round = 1, pids = scan(); pids.length > 0; round++, pids = scan()) {
    if (round === NOTICE_ROUND) warn(`waiting for the program's processes: ${pids.join(", ")}`);
    await sleep(Math.min(round * POLL_MS, SCAN_MS));
  }
}

function cannotRun(name: string, { code, message }: NodeJS.ErrnoException): CommandError {
  if (code === "ENOENT") {
    return new CommandError(`${name}: command not found; check PATH`, EXIT.noProgram);
  }
  return new CommandError(`${name} cannot be run: ${message}`, EXIT.cannotRun);
}
