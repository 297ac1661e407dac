/** The server's non-blocking logger: readable text on a terminal, JSON otherwise. */
import { existsSync, mkdirSync, openSync } from "node:fs";
import { dirname, resolve } from "node:path";
import "./hostname-fallback.ts";
import { type DestinationStream, type Logger, pino, stdTimeFunctions } from "pino";
import { InputError } from "../../lib/input-error.ts";
import { stepsOnLines } from "../../lib/text.ts";
import { LogSink } from "./log-sink.ts";

export type Log = Logger;

export interface LogOptions {
  /** The name of the node. */
  readonly name: string;
  readonly level: string;
  readonly isPretty: boolean;
  /** Whether pretty lines have colours. */
  readonly isColourful: boolean;
  /** The open file, pipe or terminal to write to. A pipe or socket must be non-blocking. */
  readonly fd: number;
  /** Additional outputs that receive the same lines. */
  readonly moreFds?: readonly number[];
}

type FlushableStream = DestinationStream & Pick<LogSink, "flushSync">;

/** Opens one `--log-output` destination, creating its directory. Throws InputError. */
export function openLogOutput(place: string): number {
  const stream = /^(?:\/dev\/)?(stdout|stderr)$/.exec(place)?.[1] as
    | "stdout"
    | "stderr"
    | undefined;
  // Opening a stream makes Node set a pipe or socket to non-blocking, which the log relies on.
  if (stream !== undefined) return process[stream].on("error", () => {}).fd;
  try {
    createFolder(dirname(resolve(place)));
    return openSync(place, "a", 0o640);
  } catch (cause) {
    throw new InputError(`cannot open the log file: ${(cause as Error).message}`, { cause });
  }
}

/**
 * Creates a directory and its parents with mode 0700, as it may become the data directory. The
 * recursive mode of `mkdirSync` is avoided because it hangs for a path below /proc.
 */
function createFolder(path: string): void {
  if (existsSync(path)) return;
  createFolder(dirname(path));
  try {
    mkdirSync(path, 0o700);
  } catch (error) {
    // Another member on this machine may have created it meanwhile.
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
}

/**
 * Opens the log. Writing never blocks the event loop, even if the reader has stalled. Buffered
 * lines are flushed synchronously after a `fatal` line, and when the process exits.
 */
export async function openLog(options: LogOptions): Promise<Log> {
  const { name, level, isPretty, isColourful, fd, moreFds = [] } = options;
  const onDropped = (lines: number) => {
    log.warn(`${lines} lines were dropped: the reader of this log was too slow`);
  };
  const sinks = [fd, ...moreFds].map((each) => new LogSink(each, onDropped));
  const sink: FlushableStream = {
    write: (line) => sinks.forEach((each) => each.write(line)),
    flushSync: () => sinks.forEach((each) => each.flushSync()),
  };
  const log = pino(
    {
      level,
      base: { node: name },
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    isPretty ? await prettyStream(sink, isColourful) : sink,
  );
  return log;
}

async function prettyStream(sink: FlushableStream, colorize: boolean): Promise<FlushableStream> {
  const { prettyFactory } = await import("pino-pretty");
  const format = prettyFactory({
    colorize,
    ignore: "pid,hostname,node,during",
    translateTime: "SYS:HH:MM:ss.l",
    singleLine: true,
  });
  return {
    write: (line) => sink.write(stepsOnLines(format(line))),
    flushSync: () => sink.flushSync(),
  };
}
