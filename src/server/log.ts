/** The log of the server: text at a terminal, JSON in a pipe. Nothing waits for it. */
import { type DestinationStream, type Logger, pino, stdTimeFunctions } from "pino";
import { prettyFactory } from "pino-pretty";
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
}

/**
 * Opens the log. Writing never blocks the event loop, even if nobody reads the log. A line of level
 * `fatal` is written at once, with all that waits. So are the last lines when the process ends.
 */
export function openLog(options: LogOptions): Log {
  const { name, level, isPretty, isColourful, fd } = options;
  const sink = new LogSink(fd, (lines) => {
    log.warn(`${lines} lines were dropped: the reader of this log was too slow`);
  });
  const log = pino(
    {
      level,
      base: { node: name },
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    isPretty ? readable(sink, isColourful) : sink,
  );
  return log;
}

function readable(
  sink: LogSink,
  colorize: boolean,
): DestinationStream & Pick<LogSink, "flushSync"> {
  const format = prettyFactory({
    colorize,
    ignore: "pid,hostname,node,during",
    translateTime: "SYS:HH:MM:ss.l",
    singleLine: true,
  });
  return { write: (line) => sink.write(format(line)), flushSync: () => sink.flushSync() };
}
