/** Runs the server until a signal or a fatal error, then logs the reason and sets the exit code. */
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { exitCodeOf, SHUTDOWN_SIGNALS } from "./signals.ts";
import { NewerFormatError } from "../../lib/bytes.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { ApplyError } from "../../core/driver/apply-error.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import type { Log } from "./log.ts";

/** The names of requests that run on the thread pool, and that can hang. */
const THREAD_REQUESTS = new Set(["FSReqCallback", "FSReqPromise", "GetAddrInfoReqWrap"]);
/** How long a node that has stopped waits for such requests, such as a write to its log. */
const THREAD_WAIT_MS = 250;
const THREAD_POLL_MS = 5;

export interface RunningServer {
  /** Resolves if the server is to stop without a signal. */
  readonly finished?: Promise<void>;
  /** Waits for running requests, within a bounded time. */
  stop(): Promise<void>;
}

export interface StopOptions {
  /** After this long, a stop ends the process with an error. */
  readonly timeoutSeconds: number;
  readonly signals?: readonly NodeJS.Signals[];
}

/**
 * Calls `begin` to start the server, waits for one of `signals`, stops the server and exits with 0.
 * A second signal exits immediately. An uncaught exception is logged, and exits with 1.
 *
 * If a signal arrives during startup, the AbortSignal fires, and `begin` rejects with AbortError.
 */
export async function runUntilSignal(
  log: Log,
  begin: (signal: AbortSignal) => Promise<RunningServer>,
  { timeoutSeconds, signals = SHUTDOWN_SIGNALS }: StopOptions,
): Promise<never> {
  process.on("exit", exitDespiteHungThreads);
  process.on("uncaughtException", (error) => failStop(log, error));
  const late = `shutdown did not finish within ${timeoutSeconds} s: check that the disk responds`;
  const abort = new AbortController();
  const stopping = new Promise<void>((resolve) => {
    for (const name of signals) {
      process.on(name, () => {
        if (abort.signal.aborted) process.exit(exitCodeOf(name));
        log.info(`${name}: shutting down gracefully`);
        setTimeout(() => failStop(log, new OperatorError(late)), 1_000 * timeoutSeconds).unref();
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
    // The request whose callback has caused the error counts as pending until that has returned.
    await setImmediate();
    if (!isAbort(error)) failStop(log, error);
  }
  await waitForThreads();
  log.info("stopped");
  process.exit(0);
}

async function waitForThreads(): Promise<void> {
  for (let ms = 0; ms < THREAD_WAIT_MS && hasThreadWork(); ms += THREAD_POLL_MS) {
    await sleep(THREAD_POLL_MS);
  }
}

function hasThreadWork(): boolean {
  return process.getActiveResourcesInfo().some((name) => THREAD_REQUESTS.has(name));
}

/**
 * Node.js joins its worker threads on exit, but a thread can hang in a write to a failed disk or in
 * a DNS lookup. If such work is pending, `execve` a shell that exits immediately with `code`.
 */
function exitDespiteHungThreads(code: number): void {
  if (!hasThreadWork()) return;
  try {
    process.execve?.("/bin/sh", ["sh", "-c", `exit ${code}`], {});
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
}

/** Logs the error and ends the process, as nothing may be acknowledged after it. */
export function failStop(log: Log, error: unknown): never {
  if (error instanceof OperatorError || error instanceof StorageError) log.fatal(error.message);
  else if (error instanceof Error && error.cause instanceof NewerFormatError)
    log.fatal(error.message);
  else if (error instanceof ApplyError)
    log.fatal({ err: error.cause, ...error.entry }, applyErrorMessage(error));
  else
    log.fatal({ err: error }, "this node stopped because of a bug: it is safe to start it again");
  process.exit(1);
}

function applyErrorMessage({ message, entry }: ApplyError): string {
  return (
    `${message}. The entry is committed, so this node may fail on it at every start. If other ` +
    "members keep running, replace this one. If all fail on this entry, stop them, copy the data " +
    `directory of one, and run on it: quorate recover --before-entry ${entry.index}`
  );
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === "AbortError";
}
