/**
 * An open stream to a peer. It carries one-way Raft messages, and calls with responses.
 *
 * A peer that stops reading must be detected, and must cost little memory. So the stream sends
 * periodic pings. A ping response shows that the peer has read everything before it. On a narrow
 * link that takes long, so the peer also reports its progress. The socket cannot show that, because
 * buffers on the way accept megabytes at once.
 *
 * A receiver reports at most four times in an election timeout: with a frame on a stream, and with
 * the interim response 102 for a request. An HTTP proxy between the members hides the progress of
 * a request, so fixed limits then apply: 10 s for each MiB of a snapshot, and four election
 * timeouts for a forwarded write.
 */
import type { Duplex } from "node:stream";
import { MalformedError } from "../../../lib/bytes.ts";
import type { Histogram } from "../../../lib/histogram.ts";
import { TransientMap } from "../../../lib/transient-map.ts";
import {
  type Frame,
  frameBytes,
  FrameReader,
  nextFrameId,
  progressBody,
  writeFrame,
} from "../wire/frames.ts";
import { PostError } from "./post.ts";
import { HANDLED, MESSAGES_FRAME, PING, PROGRESS, REFUSED } from "../wire/protocol.ts";

export interface PeerStreamOptions {
  readonly socket: Duplex;
  /** How long the peer may make no progress. See `transferTimeoutMs`. */
  readonly timeoutMs: number;
  /** How long the stream took to open. That is the first estimate of its round-trip time. */
  readonly handshakeMs: number;
  /** Records the round-trip time of each ping. */
  readonly roundTrips: Histogram | null;
  /** Called once, when the stream is closed by anything but `close`: messages may be lost. */
  onLost(): void;
}

export interface StreamCall extends Omit<Frame, "id"> {
  readonly timeoutMs: number;
  /** Whether the timeout starts again with each progress, until the peer has read the request. */
  readonly outlastsBacklog: boolean;
}

interface PendingCall extends PromiseWithResolvers<Uint8Array> {
  readonly timer: NodeJS.Timeout;
  /** Progress before this position in the stream starts the timer again. */
  readonly end: number;
}

/** The limit on bytes that the peer has not confirmed reading, and so on those per round trip. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** The stream sends a ping after this many bytes. */
const PING_BYTES = WINDOW_BYTES / 8;
/** Besides pinging by volume, the stream pings this many times per timeout. */
const PINGS_PER_TIMEOUT = 2;
/** A timeout grows by about a second for each MiB that is on its way. */
const BYTES_PER_MS = 1024;
/** Further bytes do not extend a timeout, so that a dead peer is noticed soon. */
const TIMED_BYTES_MAX = 2 * 1024 * 1024;
/** The weight of the latest ping in the smoothed round-trip time. */
const ROUND_TRIP_GAIN = 1 / 4;
const RESET_CODES: ReadonlySet<unknown> = new Set(["ECONNRESET", "EPIPE"]);
const EMPTY = new Uint8Array(0);

/**
 * How long a peer may be silent while this many bytes are on their way. TCP pauses after losses on
 * a full link.
 */
function transferTimeoutMs(timeoutMs: number, bytes: number): number {
  return timeoutMs + Math.ceil(bytes / BYTES_PER_MS);
}

export class PeerStream {
  readonly #options: PeerStreamOptions;
  readonly #frames = new FrameReader();
  readonly #waiting = new TransientMap<number, PendingCall>();
  #lastId = 0;
  /** Positions in the stream: its end, the end of the last ping, and what the peer has read. */
  #written = 0;
  #pinged = 0;
  #read = 0;
  #pingedAt = Number.NEGATIVE_INFINITY;
  /** Set while a sender waits for room in the window. */
  #window: PromiseWithResolvers<void> | null = null;
  /** Whether this node is closing the stream. */
  #isClosing = false;
  /** The peer accepts no more requests, but still responds to earlier ones. */
  #isRefused = false;
  #isInterrupted = false;
  #roundTripMs: number;

  constructor(options: PeerStreamOptions) {
    this.#options = options;
    this.#roundTripMs = options.handshakeMs;
    const { socket } = options;
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (RESET_CODES.has(code)) this.#onEndedByPeer();
      socket.destroy();
    });
    socket.on("end", () => {
      this.#onEndedByPeer();
      socket.destroy();
    });
    socket.on("close", () => {
      for (const { timer, reject } of this.#waiting.values()) {
        clearTimeout(timer);
        reject(new PostError(new Error("the connection was closed"), true));
      }
      this.#waiting.clear();
      if (!this.#isClosing) options.onLost();
      this.#openWindow();
    });
  }

  get isClosed(): boolean {
    return this.#isRefused || this.#options.socket.destroyed;
  }

  /** Whether the peer has closed, reset or refused the stream while it was in use. */
  get isInterrupted(): boolean {
    return this.#isInterrupted;
  }

  /** The smoothed round-trip time of the pings. */
  get roundTripMs(): number {
    return this.#roundTripMs;
  }

  /** The bytes that the peer has confirmed reading. */
  get readBytes(): number {
    return this.#read;
  }

  /** The bytes that the peer has not confirmed reading. */
  get unreadBytes(): number {
    return this.#written - this.#read;
  }

  /** Sends messages. Returns null if more can be sent, or else a promise to wait for first. */
  send(body: Uint8Array): Promise<void> | null {
    this.#write({ kind: MESSAGES_FRAME, id: 0, body });
    const sinceMs = performance.now() - this.#pingedAt;
    const isLate = sinceMs >= this.#options.timeoutMs / PINGS_PER_TIMEOUT;
    if (isLate || this.#written - this.#pinged >= PING_BYTES) void this.ping();
    if (this.unreadBytes < WINDOW_BYTES || this.isClosed) return null;
    this.#window ??= Promise.withResolvers();
    return this.#window.promise;
  }

  /** Resolves when all running calls have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#waiting.values()].map(({ promise }) => promise));
  }

  /** Closes the stream, which fails all calls in flight. */
  close(): void {
    // The event of an earlier loss may still be pending.
    this.#isClosing ||= !this.#options.socket.destroyed;
    this.#options.socket.destroy();
  }

  /** Closes the stream unless the peer responds in time. */
  async ping(): Promise<void> {
    const { roundTrips, socket } = this.#options;
    const bytes = Math.min(this.unreadBytes, TIMED_BYTES_MAX);
    const timeoutMs = transferTimeoutMs(this.#options.timeoutMs, bytes);
    const sentAt = performance.now();
    const response = this.call({ kind: PING, body: EMPTY, timeoutMs, outlastsBacklog: true });
    const end = this.#written;
    this.#pinged = end;
    this.#pingedAt = sentAt;
    try {
      await response;
      this.#onProgress(end);
      const now = performance.now();
      roundTrips?.observe(now, now - sentAt);
      this.#roundTripMs += ROUND_TRIP_GAIN * (now - sentAt - this.#roundTripMs);
    } catch (error) {
      if (!(error instanceof PostError)) throw error;
      socket.destroy();
    }
  }

  /** Resolves to the response. Rejects with a PostError. */
  call({ kind, body, timeoutMs, outlastsBacklog }: StreamCall): Promise<Uint8Array> {
    if (this.isClosed) return Promise.reject(new PostError(new Error("closed"), false));
    const id = nextFrameId(this.#lastId);
    this.#lastId = id;
    const call = Promise.withResolvers<Uint8Array>();
    const timer = setTimeout(() => {
      this.#waiting.delete(id);
      call.reject(new PostError(new Error(`no response within ${timeoutMs} ms`), true));
    }, timeoutMs);
    this.#write({ kind, id, body });
    this.#waiting.set(id, { ...call, timer, end: outlastsBacklog ? this.#written : 0 });
    return call.promise;
  }

  #write(frame: Frame): void {
    if (this.isClosed) return;
    writeFrame(this.#options.socket, frame);
    this.#written += frameBytes(frame);
  }

  /** The peer has read the stream up to this position. */
  #onProgress(read: number): void {
    if (read <= this.#read || read > this.#written) return;
    this.#read = read;
    for (const { end, timer } of this.#waiting.values()) if (end > read) timer.refresh();
    if (this.unreadBytes < WINDOW_BYTES) this.#openWindow();
  }

  /** The end of an idle stream says nothing about the peer, because every peer closes those. */
  #onEndedByPeer(): void {
    this.#isInterrupted ||= performance.now() - this.#pingedAt < this.#options.timeoutMs;
  }

  #openWindow(): void {
    this.#window?.resolve();
    this.#window = null;
  }

  #onData(chunk: Buffer): void {
    try {
      for (const frame of this.#frames.read(chunk)) {
        if (frame.kind === PROGRESS) this.#onProgress(progressBody.decode(frame.body));
        else this.#settle(frame);
      }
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
    this.#onEndedByPeer();
    void this.settled().then(() => this.#options.socket.destroy());
  }
}
