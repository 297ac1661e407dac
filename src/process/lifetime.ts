/** Runs the server until a signal or an error ends it: exit codes, and the last line of the log. */
import { exitCodeOf, ENDING_SIGNALS } from "./signals.ts";
import { NewerFormatError } from "../lib/bytes.ts";
import { ApplyError } from "../node/apply-error.ts";
import { StorageError } from "../storage/storage-error.ts";
import type { Log } from "./log.ts";

/** The node cannot start with these settings. The message is one line that says what to do. */
export class StartError extends Error {
  override readonly name = "StartError";
}

export interface Running {
  /** Resolves if the server is to stop without a signal. */
  readonly finished?: Promise<void>;
  /** Waits for running requests, within a bounded time. */
  stop(): Promise<void>;
}

/** Longer than an orderly stop takes, but less than the 10 s after which Docker kills. */
const STOP_MS = 9_000;

/**
 * Starts the server by `begin`, waits for one of `signals`, stops the server and exits with 0. A
 * second signal ends the process at once. So does a bug, with one line and exit code 1.
 *
 * If a signal comes during the start, the AbortSignal fires, and `begin` rejects with AbortError.
 */
export async function runUntilSignal(
  log: Log,
  begin: (signal: AbortSignal) => Promise<Running>,
  signals: readonly NodeJS.Signals[] = ENDING_SIGNALS,
): Promise<never> {
  process.on("exit", leaveThreads);
  process.on("uncaughtException", (error) => failStop(log, error));
  // Without a listener, Node opens a port for debuggers.
  process.on("SIGUSR1", () => log.info("SIGUSR1 is ignored"));
  const abort = new AbortController();
  const stopping = new Promise<void>((resolve) => {
    for (const name of signals) {
      process.on(name, () => {
        if (abort.signal.aborted) process.exit(exitCodeOf(name));
        log.info(`${name}: shutting down gracefully`);
        setTimeout(() => failStop(log, new StartError(OVERDUE)), STOP_MS).unref();
        abort.abort();
        resolve();
      });
    }
  });
  try {
    const running = await begin(abort.signal);
    await Promise.race([stopping, running.finished ?? stopping]);
    await running.stop();
  } catch (error) {
    if (!isAbort(error)) failStop(log, error);
  }
  log.info("stopped");
  process.exit(0);
}

const OVERDUE = `shutdown did not finish within ${STOP_MS / 1_000} s: check that the disk responds`;

/**
 * Node waits for its threads before it exits, but a thread may hang in a write to a dead disk, or
 * in a DNS lookup. Then another program replaces this process, and exits at once with that code.
 */
function leaveThreads(code: number): void {
  const isWorking = process
    .getActiveResourcesInfo()
    .some((name) => name === "FSReqCallback" || name === "GetAddrInfoReqWrap");
  if (!isWorking) return;
  try {
    process.execve?.("/bin/sh", ["sh", "-c", `exit ${code}`], {});
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
}

/** Logs the error and ends the process, as nothing may be acknowledged after it. */
export function failStop(log: Log, error: unknown): never {
  if (error instanceof StartError || error instanceof StorageError) log.fatal(error.message);
  else if (error instanceof Error && error.cause instanceof NewerFormatError)
    log.fatal(error.message);
  else if (error instanceof ApplyError)
    log.fatal({ err: error.cause, ...error.entry }, adviceOn(error));
  else
    log.fatal({ err: error }, "this node stopped because of a bug: it is safe to start it again");
  process.exit(1);
}

function adviceOn({ message, entry }: ApplyError): string {
  return (
    `${message}. The entry is committed, so this node may fail on it at every start. If other ` +
    "members keep running, replace this one. If all fail on this entry, stop them, copy the data " +
    `directory of one, and run on it: quorate recover --before-entry ${entry.index}`
  );
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === "AbortError";
}
