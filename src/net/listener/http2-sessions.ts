/** Connects sockets to the HTTP/2 state machine, and decides when to read and to write. */
import type { Socket } from "node:net";
import { Connection, type Http2Limits } from "../http2/connection.ts";
import { WindowBudget } from "../http2/receive-windows.ts";
import type { Stream } from "../http2/stream.ts";
import type { Scheduler } from "../../lib/scheduler.ts";

export interface SessionsOptions {
  readonly limits: Http2Limits;
  /** How much all clients together may send before memory is reserved for it. Default: 0. */
  readonly overdraftBytes?: number;
  readonly scheduler: Pick<Scheduler, "mayStart" | "deferStart" | "defer">;
  /** Reports an unexpected exception. The affected connection is closed. */
  readonly report: (error: unknown, what: string) => void;
}

const TICK_MS = 1_000;
/** How long the acknowledgement of a PING waits for a response to share its write with. */
const LAZY_MS = 2;
/** How long a client has to read the last frames and close its side. */
const LINGER_MS = 1_000;
/** Input is parsed in slices of this size, each with at most about a thousand requests. */
const SLICE_BYTES = 16 * 1024;
const TASK_NAME = "an HTTP/2 connection";

/** The HTTP/2 connections of a server. They share their timers. */
export class Sessions {
  readonly #options: SessionsOptions;
  readonly #windowBudget: WindowBudget;
  readonly #all = new Set<Session>();
  #due: Session[] = [];
  #lazy: Session[] = [];
  #ticker: NodeJS.Timeout | undefined;

  constructor(options: SessionsOptions) {
    this.#options = options;
    this.#windowBudget = new WindowBudget(options.overdraftBytes ?? 0);
  }

  /** `onStream` must set the handler of each stream. */
  add(socket: Socket, onStream: (stream: Stream) => void): void {
    const onOutput = (when: "now" | "lazily") => {
      if (when === "now") this.#flushNow(session);
      else this.#flushLazily(session);
    };
    const connection = new Connection(
      { onStream, onOutput, windowBudget: this.#windowBudget },
      this.#options.limits,
      performance.now(),
    );
    const session = new Session(socket, connection, this.#options);
    if (this.#all.size === 0) this.#ticker = setInterval(() => this.#tick(), TICK_MS).unref();
    this.#all.add(session);
    socket.once("close", () => {
      this.#all.delete(session);
      if (this.#all.size === 0) clearInterval(this.#ticker);
      session.guarded(() => connection.destroy());
    });
    this.#flushNow(session);
  }

  /** Sends GOAWAY. Each connection closes when its streams have ended. */
  shutDown(): void {
    for (const { connection } of this.#all) connection.shutDown();
  }

  #tick(): void {
    const now = performance.now();
    for (const session of this.#all) session.guarded(() => session.connection.tick(now));
  }

  /**
   * Flushes after the current callback and its microtasks. The responses from one Raft turn then
   * share a write, and a single response does not wait for the next event loop iteration.
   */
  #flushNow(session: Session): void {
    if (session.isDue) return;
    session.isDue = true;
    if (this.#due.push(session) === 1) void SETTLED.then(this.#afterPromises);
  }

  readonly #afterPromises = () => process.nextTick(this.#flushDue);

  readonly #flushDue = () => {
    const due = this.#due;
    this.#due = [];
    for (const session of due) {
      session.isDue = false;
      session.flush();
    }
  };

  #flushLazily(session: Session): void {
    if (session.isLazy) return;
    session.isLazy = true;
    if (this.#lazy.push(session) === 1) setTimeout(this.#flushLazy, LAZY_MS);
  }

  readonly #flushLazy = () => {
    const lazy = this.#lazy;
    this.#lazy = [];
    for (const session of lazy) {
      session.isLazy = false;
      session.flush();
    }
  };
}

const SETTLED = Promise.resolve();

class Session {
  readonly connection: Connection;
  isDue = false;
  isLazy = false;
  readonly #socket: Socket;
  readonly #options: SessionsOptions;
  #isLingering = false;

  constructor(socket: Socket, connection: Connection, options: SessionsOptions) {
    this.connection = connection;
    this.#socket = socket;
    this.#options = options;
    socket.on("data", (chunk: Buffer) => this.guarded(() => this.#receive(chunk, "inline")));
    // Close on end of input, because a half-closed client can no longer send WINDOW_UPDATE.
    socket.on("end", () => socket.destroy());
    socket.resume();
  }

  guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#options.report(error, TASK_NAME);
      this.#socket.destroy();
    }
  }

  readonly flush = (): void => this.guarded(this.#write);

  /**
   * When the iteration's time budget is spent, defers the remaining input and pauses the socket.
   */
  #receive(chunk: Buffer, mode: "inline" | "deferred"): void {
    const { scheduler } = this.#options;
    for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
      if (this.#socket.destroyed) return;
      const hasTurn = mode === "deferred" && at === 0;
      if (!hasTurn && !scheduler.mayStart("HTTP/2")) {
        this.#socket.pause();
        const rest = chunk.subarray(at);
        return scheduler.deferStart(TASK_NAME, () =>
          this.guarded(() => this.#receive(rest, "deferred")),
        );
      }
      const isWhole = chunk.length <= SLICE_BYTES;
      this.connection.receive(isWhole ? chunk : chunk.subarray(at, at + SLICE_BYTES));
    }
    if (mode === "deferred") this.#socket.resume();
  }

  readonly #write = (): void => {
    const { connection } = this;
    const socket = this.#socket;
    if (!socket.writable) return;
    const pieces = connection.takeOutput();
    const last = pieces.pop();
    if (pieces.length > 0) socket.cork();
    for (const piece of pieces) socket.write(piece);
    if (last !== undefined) socket.write(last, this.#onWritten);
    if (pieces.length > 0) socket.uncork();
    if (!connection.isFinished) return;
    if (!connection.hasOutput) socket.end();
    if (!this.#isLingering) setTimeout(() => socket.destroy(), LINGER_MS).unref();
    this.#isLingering = true;
  };

  readonly #onWritten = (): void => this.guarded(this.#continue);

  /**
   * Continues through the scheduler, or a fast client could block the event loop for a whole
   * backup.
   */
  readonly #continue = (): void => {
    this.connection.written();
    if (this.connection.hasOutput && !this.isDue)
      this.#options.scheduler.defer(TASK_NAME, this.flush);
  };
}
