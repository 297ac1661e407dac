/**
 * An open stream to a peer. It carries messages, which are not answered, and calls, which are.
 *
 * A peer that reads nothing must be noticed, and must cost little memory. So the stream asks for a
 * response now and then, which shows that the peer has read everything before.
 */
import type { Duplex } from "node:stream";
import { MalformedError } from "../lib/bytes.ts";
import type { Histogram } from "../lib/histogram.ts";
import { TransientMap } from "../lib/transient.ts";
import { type Frame, FrameReader, idAfter, writeFrame } from "./frames.ts";
import { PostError } from "./post.ts";
import { ANSWERED, MESSAGES_FRAME, PING, REFUSED } from "./protocol.ts";

export interface PeerStreamOptions {
  readonly socket: Duplex;
  /** The time that the peer has to read what was sent, beside the time that the bytes take. */
  readonly timeoutMs: number;
  /** Gets the time of each response to a ping. */
  readonly roundTrips: Histogram;
  /** Called once, when the stream is closed by anything but `close`: messages may be lost. */
  onLost(): void;
}

interface Waiting extends PromiseWithResolvers<Uint8Array> {
  readonly timer: NodeJS.Timeout;
}

/** How much may be sent that the peer has not read. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** The stream asks for a response after so many bytes, … */
const PING_BYTES = WINDOW_BYTES / 4;
/** … and after this part of the timeout. */
const PINGS_PER_TIMEOUT = 2;
/** The slowest connection that large messages may take: one MiB a second. */
const BYTES_PER_MS = 1024;
const NOTHING = new Uint8Array(0);

/** The time that a peer has to read so many bytes, and to respond. */
export function patienceMs(timeoutMs: number, bytes: number): number {
  return timeoutMs + Math.ceil(bytes / BYTES_PER_MS);
}

export class PeerStream {
  readonly #options: PeerStreamOptions;
  readonly #frames = new FrameReader();
  readonly #waiting = new TransientMap<number, Waiting>();
  #lastId = 0;
  #unread = 0;
  #pingedAt = 0;
  #ping: Promise<void> | null = null;
  /** This node itself closes the stream. */
  #isClosing = false;
  /** The peer takes no more requests, but still answers earlier ones. */
  #isRefused = false;

  constructor(options: PeerStreamOptions) {
    this.#options = options;
    const { socket } = options;
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("error", () => socket.destroy());
    socket.on("end", () => socket.destroy());
    socket.on("close", () => {
      for (const { timer, reject } of this.#waiting.values()) {
        clearTimeout(timer);
        reject(new PostError(new Error("the connection was closed"), true));
      }
      this.#waiting.clear();
      if (!this.#isClosing) options.onLost();
    });
  }

  get isClosed(): boolean {
    return this.#isRefused || this.#options.socket.destroyed;
  }

  /** Sends messages. Null: more can be sent. Otherwise the peer is slow: the caller waits. */
  send(body: Uint8Array): Promise<void> | null {
    this.#write({ kind: MESSAGES_FRAME, id: 0, body });
    this.#unread += body.length;
    const sinceMs = performance.now() - this.#pingedAt;
    const isLate = sinceMs >= this.#options.timeoutMs / PINGS_PER_TIMEOUT;
    if (isLate || this.#unread >= PING_BYTES) this.#ping ??= this.#askForResponse();
    return this.#unread < WINDOW_BYTES ? null : this.#untilRead();
  }

  async #untilRead(): Promise<void> {
    while (this.#unread >= WINDOW_BYTES && !this.isClosed) {
      this.#ping ??= this.#askForResponse();
      await this.#ping;
    }
  }

  /** Resolves when all running calls have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#waiting.values()].map(({ promise }) => promise));
  }

  /** Running calls fail. */
  close(): void {
    this.#isClosing = true;
    this.#options.socket.destroy();
  }

  async #askForResponse(): Promise<void> {
    const bytes = this.#unread;
    this.#pingedAt = performance.now();
    try {
      const timeoutMs = patienceMs(this.#options.timeoutMs, bytes);
      await this.call({ kind: PING, body: NOTHING }, timeoutMs);
      this.#unread -= bytes;
      const now = performance.now();
      this.#options.roundTrips.observe(now, now - this.#pingedAt);
    } catch (error) {
      if (!(error instanceof PostError)) throw error;
      this.#options.socket.destroy();
    }
    this.#ping = null;
  }

  /** Resolves to the response. Rejects with a PostError. */
  call({ kind, body }: Omit<Frame, "id">, timeoutMs: number): Promise<Uint8Array> {
    if (this.isClosed) return Promise.reject(new PostError(new Error("closed"), false));
    const id = idAfter(this.#lastId);
    this.#lastId = id;
    const call = Promise.withResolvers<Uint8Array>();
    const timer = setTimeout(() => {
      this.#waiting.delete(id);
      call.reject(new PostError(new Error(`no response within ${timeoutMs} ms`), true));
    }, timeoutMs);
    this.#waiting.set(id, { ...call, timer });
    this.#write({ kind, id, body });
    return call.promise;
  }

  #write(frame: Frame): void {
    if (!this.isClosed) writeFrame(this.#options.socket, frame);
  }

  #onData(chunk: Buffer): void {
    try {
      for (const frame of this.#frames.read(chunk)) this.#settle(frame);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#options.socket.destroy();
    }
  }

  /** A response may come after its timeout. */
  #settle({ kind, id, body }: Frame): void {
    const waiting = this.#waiting.get(id);
    if (waiting !== undefined) {
      this.#waiting.delete(id);
      clearTimeout(waiting.timer);
      if (kind === ANSWERED) return waiting.resolve(body);
      waiting.reject(new PostError(new Error("no longer accepts requests from this node"), false));
    }
    if (kind === REFUSED) this.#onRefused();
  }

  /** A new stream will be refused with the reason. */
  #onRefused(): void {
    if (this.#isRefused) return;
    this.#isRefused = true;
    void this.settled().then(() => this.#options.socket.destroy());
  }
}
