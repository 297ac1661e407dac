/**
 * A second stream to a peer, on which heartbeats and votes overtake a backlog of the main stream.
 *
 * It carries copies, which Raft tolerates. The main stream still carries every message in order,
 * and only its failure makes the peer unreachable. So a failure of this stream loses nothing.
 */
import type { Dispatcher } from "undici";
import type { Message } from "../../../core/raft/message.ts";
import { PeerCallError, type PeerLink } from "./peer-link.ts";
import { PeerStream } from "./peer-stream.ts";
import { KIB, PROGRESS_BYTES_MIN } from "../wire/protocol.ts";

export interface OvertakingLimits {
  /** The shortest interval between copies of heartbeats. Reads cause far more than Raft needs. */
  readonly intervalMs: number;
  /** Nothing overtakes a backlog that has not moved for this long. */
  readonly stallMs: number;
  /** How long the stream may be idle. The peer closes it after twice this time. */
  readonly keepAliveMs: number;
}

export interface HeartbeatStreamOptions extends OvertakingLimits {
  readonly link: PeerLink;
  /** The timeout of the main stream. */
  readonly timeoutMs: number;
  encode(messages: readonly Message[]): Uint8Array;
}

/** The main stream has a backlog from this size. Four that share 1 Mbit/s need 260 ms for it. */
export const BACKLOG_BYTES = 8 * KIB;
/** This stream is needed when queues are long, and a new one is then slow to open. */
const TIMEOUT_FACTOR = 3;
const URGENT_TYPES: ReadonlySet<Message["type"]> = new Set([
  "preVote",
  "preVoteResponse",
  "vote",
  "voteResponse",
  "timeoutNow",
]);

export function isHeartbeat({ type }: Message): boolean {
  return type === "heartbeat" || type === "heartbeatResponse";
}

/** Whether a change of leader waits for this message. */
export function isUrgent({ type }: Message): boolean {
  return URGENT_TYPES.has(type);
}

export class HeartbeatStream {
  readonly #options: HeartbeatStreamOptions;
  readonly #connection: Dispatcher;
  #stream: PeerStream | null = null;
  /** The main stream beside which it was opened. Both have the same identity and peer process. */
  #main: PeerStream | null = null;
  /** When the next attempt to open it may start. It is infinite during an attempt. */
  #opensAt = 0;
  #sentAt = 0;
  #isClosed = false;
  /** The last progress of a main stream. */
  #progress: { readonly main: PeerStream; readonly readBytes: number } | null = null;
  /** When a backlog was first seen after that progress. */
  #backlogAt: number | null = null;

  constructor(options: HeartbeatStreamOptions) {
    this.#options = options;
    this.#connection = options.link.connect(1);
  }

  /**
   * Copies the urgent messages, if they would wait on the main stream. Otherwise it sends a ping
   * now and then. That keeps the stream open, and reveals a dead one before it is needed.
   */
  overtake(main: PeerStream, messages: readonly Message[]): void {
    const { intervalMs, keepAliveMs } = this.#options;
    const stream = this.#beside(main);
    const hasBacklog = this.#hasMovingBacklog(main);
    if (stream === null) return;
    const now = performance.now();
    const idleMs = now - this.#sentAt;
    const copies = hasBacklog
      ? messages.filter((m) => isUrgent(m) || (idleMs >= intervalMs && isHeartbeat(m)))
      : [];
    if (copies.length === 0 && idleMs < keepAliveMs) return;
    this.#sentAt = now;
    if (copies.length === 0) void stream.ping();
    else void stream.send(this.#options.encode(copies));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stream?.close();
    await this.#options.link.disconnect(this.#connection);
  }

  /**
   * A link may pass small packets and lose large ones. Heartbeats must then stop too, or a leader
   * that cannot replicate would stay. Only progress ends a stall, and a new stream does not.
   */
  #hasMovingBacklog(main: PeerStream): boolean {
    const { readBytes, unreadBytes } = main;
    const readBefore = this.#progress?.main === main ? this.#progress.readBytes : 0;
    if (readBytes - readBefore >= PROGRESS_BYTES_MIN) {
      this.#progress = { main, readBytes };
      this.#backlogAt = null;
    }
    if (unreadBytes < BACKLOG_BYTES) return false;
    const now = performance.now();
    this.#backlogAt ??= now;
    return now - this.#backlogAt < this.#options.stallMs;
  }

  /** Returns the stream, or starts to open it. It opens early, because a full link delays that. */
  #beside(main: PeerStream): PeerStream | null {
    if (this.#main === main && this.#stream?.isClosed === false) return this.#stream;
    // Rejects only on a bug, and the unhandled rejection then exits the process.
    if (performance.now() >= this.#opensAt) void this.#open(main);
    return null;
  }

  async #open(main: PeerStream): Promise<void> {
    const { link } = this.#options;
    const timeoutMs = TIMEOUT_FACTOR * this.#options.timeoutMs;
    this.#opensAt = Number.POSITIVE_INFINITY;
    this.#stream?.close();
    try {
      const { socket, handshakeMs } = await link.upgrade(this.#connection, timeoutMs);
      const options = { socket, handshakeMs, timeoutMs };
      this.#stream = new PeerStream({ ...options, roundTrips: null, onLost: () => {} });
      this.#main = main;
      this.#sentAt = performance.now();
    } catch (error) {
      if (!(error instanceof PeerCallError)) throw error;
    }
    if (this.#isClosed) this.#stream?.close();
    const isOpen = this.#stream?.isClosed === false;
    this.#opensAt =
      performance.now() + (isOpen ? this.#options.intervalMs : this.#options.timeoutMs);
  }
}
