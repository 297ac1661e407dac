/**
 * An open stream to a peer. It carries one-way Raft messages, and calls with responses.
 *
 * A peer that stops reading must be detected, and must cost little memory. So the stream sends
 * periodic pings. A ping response shows that the peer has read everything before it.
 */
import type { Duplex } from "node:stream";
import { MalformedError } from "../../lib/bytes.ts";
import type { Histogram } from "../../lib/histogram.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import { type Frame, FrameReader, nextFrameId, writeFrame } from "./frames.ts";
import { PostError } from "./post.ts";
import { HANDLED, MESSAGES_FRAME, PING, REFUSED } from "./protocol.ts";

export interface PeerStreamOptions {
  readonly socket: Duplex;
  /** The base timeout for the peer to read what was sent. Transfer time is added to it. */
  readonly timeoutMs: number;
  /** Records the round-trip time of each ping. */
  readonly roundTrips: Histogram;
  /** Called once, when the stream is closed by anything but `close`: messages may be lost. */
  onLost(): void;
}

interface PendingCall extends PromiseWithResolvers<Uint8Array> {
  readonly timer: NodeJS.Timeout;
}

/** The limit on bytes that the peer has not confirmed reading. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** The stream sends a ping after this many bytes. */
const PING_BYTES = WINDOW_BYTES / 4;
/** Besides pinging by volume, the stream pings this many times per timeout. */
const PINGS_PER_TIMEOUT = 2;
/** The slowest transfer rate that timeouts allow for: about 1 MiB per second. */
const BYTES_PER_MS = 1024;
const EMPTY = new Uint8Array(0);

/** The timeout for a peer to read this many bytes and respond. */
export function transferTimeoutMs(timeoutMs: number, bytes: number): number {
  return timeoutMs + Math.ceil(bytes / BYTES_PER_MS);
}

export class PeerStream {
  readonly #options: PeerStreamOptions;
  readonly #frames = new FrameReader();
  readonly #waiting = new TransientMap<number, PendingCall>();
  #lastId = 0;
  #unread = 0;
  #pingedAt = 0;
  #ping: Promise<void> | null = null;
  /** Whether this node is closing the stream. */
  #isClosing = false;
  /** The peer accepts no more requests, but still responds to earlier ones. */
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

  /** Sends messages. Returns null if more can be sent, or else a promise to wait for first. */
  send(body: Uint8Array): Promise<void> | null {
    this.#write({ kind: MESSAGES_FRAME, id: 0, body });
    this.#unread += body.length;
    const sinceMs = performance.now() - this.#pingedAt;
    const isLate = sinceMs >= this.#options.timeoutMs / PINGS_PER_TIMEOUT;
    if (isLate || this.#unread >= PING_BYTES) this.#ping ??= this.#sendPing();
    return this.#unread < WINDOW_BYTES ? null : this.#untilRead();
  }

  async #untilRead(): Promise<void> {
    while (this.#unread >= WINDOW_BYTES && !this.isClosed) {
      this.#ping ??= this.#sendPing();
      await this.#ping;
    }
  }

  /** Resolves when all running calls have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#waiting.values()].map(({ promise }) => promise));
  }

  /** Closes the stream, which fails all calls in flight. */
  close(): void {
    this.#isClosing = true;
    this.#options.socket.destroy();
  }

  async #sendPing(): Promise<void> {
    const bytes = this.#unread;
    this.#pingedAt = performance.now();
    try {
      const timeoutMs = transferTimeoutMs(this.#options.timeoutMs, bytes);
      await this.call({ kind: PING, body: EMPTY }, timeoutMs);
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
    const id = nextFrameId(this.#lastId);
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

  /** Settles the call that a response belongs to, unless that call has already timed out. */
  #settle({ kind, id, body }: Frame): void {
    const waiting = this.#waiting.get(id);
    if (waiting !== undefined) {
      this.#waiting.delete(id);
      clearTimeout(waiting.timer);
      if (kind === HANDLED) return waiting.resolve(body);
      waiting.reject(new PostError(new Error("no longer accepts requests from this node"), false));
    }
    if (kind === REFUSED) this.#onRefused();
  }

  /**
   * Closes the stream after its calls end. Reconnecting then reveals the reason for the rejection.
   */
  #onRefused(): void {
    if (this.#isRefused) return;
    this.#isRefused = true;
    void this.settled().then(() => this.#options.socket.destroy());
  }
}
