/** Writes the lines of the log. It never blocks the process, even if nobody reads them. */
import { closeSync, constants, fstatSync, openSync, write, writeSync } from "node:fs";
import { isatty } from "node:tty";

/** How much may wait to be written. More lines are dropped and counted. */
const WAITING_CHARS_MAX = 4 * 1024 * 1024;
/** The time between two attempts to write after an error. */
const RETRY_MS = 100;
/** How long the exit of the process may wait for its last lines to be written. */
const LAST_MS = 1_000;
/** The time between two attempts to write those. */
const LAST_RETRY_MS = 10;

type Written = (error: NodeJS.ErrnoException | null, count: number) => void;

/** Does one write at a time. Lines that come meanwhile wait. */
export class LogSink {
  #fd: number;
  /** Another file, which takes the place of this one after the current write. */
  #next: number | null = null;
  /** A write to a file can block, so a thread does it. Pipes and terminals refuse instead. */
  readonly #mayBlock: boolean;
  readonly #onDropped: (lines: number) => void;
  #waiting = "";
  /** The bytes that are being written, without those that were written already. */
  #rest: Uint8Array = new Uint8Array();
  #isBusy = false;
  /** The write that a thread does: when it began, and the size of the file after it. */
  #threadWrite: { readonly since: number; readonly size: number } | null = null;
  #dropped = 0;
  #lost = 0;
  /** Whether the last write has failed. */
  hasFailed = false;

  /** A pipe or socket must be non-blocking. `onDropped` is called when lines are written again. */
  constructor(fd: number, onDropped: (lines: number) => void) {
    this.#fd = isatty(fd) ? ownTerminal(fd) : fd;
    const stats = fstatSync(fd);
    this.#mayBlock = !stats.isFIFO() && !stats.isSocket() && this.#fd === fd;
    this.#onDropped = onDropped;
    // Before the listener that ends the process though threads may still work.
    process.prependListener("exit", () => this.flushSync());
  }

  /** How many lines were dropped since the start. */
  get lostLines(): number {
    return this.#lost;
  }

  /** Goes on in another file of the same kind. The old one is closed when its lines are written. */
  moveTo(fd: number): void {
    if (this.#next !== null) closeSync(this.#next);
    this.#next = fd;
  }

  /** Whether so many more characters may wait. */
  hasRoom(chars: number): boolean {
    return this.#waiting.length + chars <= WAITING_CHARS_MAX;
  }

  /** Drops the line if there is no room. */
  write(line: string): void {
    if (this.hasRoom(line.length)) return this.writeAlways(line);
    this.#dropped += 1;
    this.#lost += 1;
  }

  /** The caller must limit the lines, by `hasRoom`. */
  writeAlways(line: string): void {
    this.#waiting += line;
    if (this.#isBusy) return;
    this.#isBusy = true;
    setImmediate(() => this.#writeNext());
  }

  /** Writes all that waits, but gives up after LAST_MS. */
  flushSync(): void {
    const end = performance.now() + LAST_MS;
    const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LAST_RETRY_MS);
    const current = this.#threadWrite;
    if (current !== null) {
      // The other thread hangs, and this one would hang too.
      if (performance.now() - current.since > LAST_MS) return;
      while (fstatSync(this.#fd).size < current.size && performance.now() < end) pause();
      this.#rest = new Uint8Array();
    }
    if (this.#rest.length === 0) this.#move();
    let left: Uint8Array = Buffer.concat([this.#rest, Buffer.from(this.#waiting)]);
    this.#waiting = "";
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
      this.#move();
      this.#rest = Buffer.from(this.#waiting);
      this.#waiting = "";
    }
    this.#isBusy = this.#rest.length > 0;
    if (!this.#isBusy) return this.#tellDropped();
    this.#put(this.#rest, (error, count) => {
      this.#rest = this.#rest.subarray(count);
      this.hasFailed = error !== null;
      // Any error can pass: a full disk gets space, and a named pipe gets another reader.
      if (error === null) setImmediate(() => this.#writeNext());
      else setTimeout(() => this.#writeNext(), RETRY_MS);
    });
  }

  #move(): void {
    if (this.#next === null) return;
    closeSync(this.#fd);
    this.#fd = this.#next;
    this.#next = null;
  }

  #put(bytes: Uint8Array, done: Written): void {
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

  #tellDropped(): void {
    const lines = this.#dropped;
    this.#dropped = 0;
    if (lines > 0) this.#onDropped(lines);
  }
}

/**
 * Opens the terminal again in non-blocking mode, so that Ctrl-S cannot block this process. Other
 * programs on the terminal are not affected. Returns `fd` itself if that is not possible.
 */
function ownTerminal(fd: number): number {
  try {
    const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants;
    return openSync(`/proc/self/fd/${fd}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    return fd;
  }
}
