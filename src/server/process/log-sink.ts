/** Writes log lines without blocking the event loop, even if the reader has stalled. */
import { closeSync, constants, fstatSync, openSync, write, writeSync } from "node:fs";
import { isatty } from "node:tty";

/** The maximum size of the buffer. Further lines are dropped and counted. */
const BUFFER_CHARS_MAX = 4 * 1024 * 1024;
/** The time between two attempts to write after an error. */
const RETRY_MS = 100;
/** The first delay if a pipe is full. It doubles, and the write counts as failed at `RETRY_MS`. */
const FULL_PIPE_RETRY_MS = 1;
/** The timeout for the final flush when the process exits. */
const FLUSH_TIMEOUT_MS = 1_000;
/** The retry interval during the final flush. */
const FLUSH_RETRY_MS = 10;

type Written = (error: NodeJS.ErrnoException | null, count: number) => void;

/** Performs one write at a time, and buffers the lines that arrive meanwhile. */
export class LogSink {
  #fd: number;
  /** The descriptor to switch to after the current write. */
  #next: number | null = null;
  /** File writes can block, so they use the thread pool. Pipes and terminals return EAGAIN. */
  readonly #mayBlock: boolean;
  readonly #onDropped: (lines: number) => void;
  #buffer = "";
  /** The unwritten remainder of the current write. */
  #rest: Uint8Array = new Uint8Array();
  #isBusy = false;
  /** The write in flight on the thread pool: its start time, and the file size once it is done. */
  #threadWrite: { readonly since: number; readonly size: number } | null = null;
  #dropped = 0;
  #lost = 0;
  #fullPipeRetryMs = FULL_PIPE_RETRY_MS;
  /** Whether the last write has failed. */
  hasFailed = false;

  /** A pipe or socket must be non-blocking. `onDropped` is called once writing has resumed. */
  constructor(fd: number, onDropped: (lines: number) => void) {
    this.#fd = isatty(fd) ? reopenTerminal(fd) : fd;
    const stats = fstatSync(fd);
    this.#mayBlock = !stats.isFIFO() && !stats.isSocket() && this.#fd === fd;
    this.#onDropped = onDropped;
    // Flush before the exit listener in lifetime.ts, which may end the process immediately.
    process.prependListener("exit", () => this.flushSync());
  }

  /** How many lines were dropped since the start. */
  get lostLines(): number {
    return this.#lost;
  }

  /** Switches to another file of the same kind, and closes the old one after its current write. */
  moveTo(fd: number): void {
    if (this.#next !== null) closeSync(this.#next);
    this.#next = fd;
  }

  /** Whether the buffer has room for `chars` more characters. */
  hasRoom(chars: number): boolean {
    return this.#buffer.length + chars <= BUFFER_CHARS_MAX;
  }

  /** Whether a writer that can wait should do so, and leave the rest of the buffer to others. */
  get isHalfFull(): boolean {
    return !this.hasRoom(BUFFER_CHARS_MAX / 2);
  }

  /** Drops the line if there is no room. */
  write(line: string): void {
    if (this.hasRoom(line.length)) return this.writeAlways(line);
    this.#dropped += 1;
    this.#lost += 1;
  }

  /** Buffers the line even if the buffer is full. The caller must bound memory with `hasRoom`. */
  writeAlways(line: string): void {
    this.#buffer += line;
    if (this.#isBusy) return;
    this.#isBusy = true;
    setImmediate(() => this.#writeNext());
  }

  /** Writes all buffered lines synchronously, but gives up after FLUSH_TIMEOUT_MS. */
  flushSync(): void {
    const end = performance.now() + FLUSH_TIMEOUT_MS;
    const pause = () =>
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FLUSH_RETRY_MS);
    const current = this.#threadWrite;
    if (current !== null) {
      // The write on the thread pool is hanging, so a synchronous write would hang too.
      if (performance.now() - current.since > FLUSH_TIMEOUT_MS) return;
      while (fstatSync(this.#fd).size < current.size && performance.now() < end) pause();
      this.#rest = new Uint8Array();
    }
    if (this.#rest.length === 0) this.#switchFile();
    let left: Uint8Array = Buffer.concat([this.#rest, Buffer.from(this.#buffer)]);
    this.#buffer = "";
    this.#rest = new Uint8Array();
    while (left.length > 0) {
      try {
        left = left.subarray(writeSync(this.#fd, left));
      } catch (error) {
        const isFull = (error as NodeJS.ErrnoException).code === "EAGAIN";
        if (!isFull || performance.now() > end) return;
        pause();
      }
    }
  }

  #writeNext(): void {
    if (this.#rest.length === 0) {
      this.#switchFile();
      this.#rest = Buffer.from(this.#buffer);
      this.#buffer = "";
    }
    this.#isBusy = this.#rest.length > 0;
    if (!this.#isBusy) return this.#reportDropped();
    this.#writeBytes(this.#rest, (error, count) => {
      this.#rest = this.#rest.subarray(count);
      // Retry after any error: a full disk can be freed, and a named pipe can get a new reader.
      if (error !== null) return this.#retryAfter(error);
      this.hasFailed = false;
      this.#fullPipeRetryMs = FULL_PIPE_RETRY_MS;
      setImmediate(() => this.#writeNext());
    });
  }

  /** A burst of lines fills the pipe of a healthy reader too, but only for a moment. */
  #retryAfter({ code }: NodeJS.ErrnoException): void {
    const delayMs = code === "EAGAIN" ? this.#fullPipeRetryMs : RETRY_MS;
    this.#fullPipeRetryMs = Math.min(2 * delayMs, RETRY_MS);
    this.hasFailed = delayMs === RETRY_MS;
    setTimeout(() => this.#writeNext(), delayMs);
  }

  #switchFile(): void {
    if (this.#next === null) return;
    closeSync(this.#fd);
    this.#fd = this.#next;
    this.#next = null;
  }

  #writeBytes(bytes: Uint8Array, done: Written): void {
    if (this.#mayBlock) {
      const stats = fstatSync(this.#fd);
      const size = stats.isFile() ? stats.size + bytes.length : 0;
      this.#threadWrite = { since: performance.now(), size };
      return write(this.#fd, bytes, (error, count) => {
        this.#threadWrite = null;
        done(error, count);
      });
    }
    let count = 0;
    try {
      count = writeSync(this.#fd, bytes);
    } catch (error) {
      return done(error as NodeJS.ErrnoException, 0);
    }
    done(null, count);
  }

  #reportDropped(): void {
    const lines = this.#dropped;
    this.#dropped = 0;
    if (lines > 0) this.#onDropped(lines);
  }
}

/**
 * Opens the terminal again in non-blocking mode, so that Ctrl-S cannot block this process. Other
 * programs on the terminal are not affected. Returns `fd` itself if that is not possible.
 */
function reopenTerminal(fd: number): number {
  try {
    const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants;
    return openSync(`/proc/self/fd/${fd}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    return fd;
  }
}
