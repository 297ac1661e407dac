/**
 * Sends Raft messages to one peer over a stream. A slow or unreachable peer costs one bounded
 * outbox.
 */
import type { Dispatcher } from "undici";
import type { Message } from "../../../core/raft/message.ts";
import { Backoff, type BackoffOptions } from "./backoff.ts";
import { encodeMessages } from "../wire/codec.ts";
import { HeartbeatStream, type OvertakingLimits } from "./heartbeat-stream.ts";
import { Outbox, type OutboxLimits } from "./outbox.ts";
import { PeerCallError, type PeerLink } from "./peer-link.ts";
import type { PeerStream } from "./peer-stream.ts";

export interface MessageSenderOptions {
  readonly link: PeerLink;
  readonly outbox: OutboxLimits;
  readonly backoff: BackoffOptions;
  /** The size limit of a batch. A single larger message is sent by itself. */
  readonly batchBytesMax: number;
  /** How long the peer may make no progress. See `transferTimeoutMs`. */
  readonly timeoutMs: number;
  readonly overtaking: OvertakingLimits;
  /** Called when messages to the peer may have been lost. */
  onUnreachable(): void;
}

export interface MessageStats {
  /** The batches and messages taken from the outbox, whether or not they arrived. */
  readonly batches: number;
  readonly messages: number;
  /** The bytes encoded for an open connection. A batch that had no connection adds none. */
  readonly bytes: number;
  readonly failures: number;
  /** The messages in the outbox now. */
  readonly queued: number;
  /** The messages that were dropped from a full outbox. */
  readonly dropped: number;
}

export class MessageSender {
  readonly #options: MessageSenderOptions;
  readonly #outbox: Outbox;
  readonly #backoff: Backoff;
  readonly #connection: Dispatcher;
  readonly #heartbeats: HeartbeatStream;
  readonly #closing = new AbortController();
  #isClosed = false;
  #isDraining = false;
  /** Whether to open a stream even if no message waits. */
  #mustReconnect = false;
  #batches = 0;
  #messages = 0;
  #bytes = 0;
  #failures = 0;

  constructor(options: MessageSenderOptions) {
    this.#options = options;
    this.#outbox = new Outbox(options.outbox);
    this.#backoff = new Backoff(options.backoff);
    this.#connection = options.link.connect(1);
    this.#heartbeats = new HeartbeatStream({
      ...options.overtaking,
      link: options.link,
      timeoutMs: options.timeoutMs,
      encode: (messages) => this.#encode(messages),
    });
  }

  /**
   * Sends messages without blocking. Those that cannot be written now are queued, and later sent as
   * a batch.
   */
  send(messages: readonly Message[]): void {
    if (this.#isClosed) return;
    const stream = this.#options.link.openStream;
    for (const message of messages) this.#outbox.push(message);
    this.#flush(stream);
    if (stream !== null) this.#heartbeats.overtake(stream, messages);
  }

  #flush(stream: PeerStream | null): void {
    if (this.#isDraining || this.#outbox.length === 0) return;
    const full = stream?.send(this.#encode(this.#takeBatch())) ?? null;
    if (full === null && this.#outbox.length === 0) return;
    this.#drainAfter(full ?? Promise.resolve());
  }

  #drainAfter(ready: Promise<void>): void {
    this.#isDraining = true;
    // `#drain` rejects only on a bug, and the unhandled rejection then exits the process.
    void ready.then(() => this.#drain());
  }

  /** A follower has nothing to send to a dead leader, but must find out that it is dead. */
  #reconnect(): void {
    this.#mustReconnect = true;
    if (!this.#isDraining) this.#drainAfter(Promise.resolve());
  }

  /**
   * Ends the backoff, so that the next attempt starts at once. Returns whether the last attempt had
   * failed.
   */
  retryNow(): boolean {
    const { hasFailed } = this.#backoff;
    this.#backoff.reset();
    return hasFailed;
  }

  stats(): MessageStats {
    return {
      batches: this.#batches,
      messages: this.#messages,
      bytes: this.#bytes,
      failures: this.#failures,
      queued: this.#outbox.length,
      dropped: this.#outbox.dropped,
    };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#closing.abort();
    await Promise.all([this.#options.link.disconnect(this.#connection), this.#heartbeats.close()]);
  }

  #takeBatch(): readonly Message[] {
    const batch = this.#outbox.take(this.#options.batchBytesMax);
    this.#batches += 1;
    this.#messages += batch.length;
    return batch;
  }

  #encode(batch: readonly Message[]): Uint8Array {
    const body = encodeMessages(batch);
    this.#bytes += body.length;
    return body;
  }

  async #drain(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted && (this.#outbox.length > 0 || this.#mustReconnect)) {
      this.#mustReconnect = false;
      const batch = this.#outbox.length > 0 ? this.#takeBatch() : [];
      while (!(await this.#sendBatch(batch)) && !signal.aborted) await this.#backoff.wait(signal);
    }
    this.#isDraining = false;
  }

  /**
   * Sends one batch, and resolves to false if it should be resent. That happens only while the peer
   * is still recording this node's incarnation, so that an election right after startup can
   * succeed. After any other failure the batch is dropped, and Raft resends what is needed.
   */
  async #sendBatch(batch: readonly Message[]): Promise<boolean> {
    try {
      await this.#deliver(batch);
      this.#backoff.reset();
      return true;
    } catch (error) {
      if (!(error instanceof PeerCallError)) throw error;
      if (error.refusal === "INCARNATION_PENDING") return false;
      this.#onLost();
      await this.#backoff.wait(this.#closing.signal);
      return true;
    }
  }

  async #deliver(batch: readonly Message[]): Promise<void> {
    const { link, timeoutMs } = this.#options;
    const onLost = (): void => {
      // The queued appends follow a gap, so the peer would reject them after they have arrived.
      this.#outbox.dropAppends();
      this.#onLost();
      if (stream.isInterrupted) this.#reconnect();
    };
    const stream = await link.stream(this.#connection, { timeoutMs, onLost });
    if (batch.length > 0) await stream.send(this.#encode(batch));
  }

  #onLost(): void {
    if (this.#isClosed) return;
    this.#failures += 1;
    this.#options.onUnreachable();
  }
}
