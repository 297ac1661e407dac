/**
 * Sends Raft messages to one peer, over a stream. A slow or lost peer costs one bounded outbox. A
 * peer of version 0.1 gets them by one request after the other.
 */
import type { Dispatcher } from "undici";
import type { Message } from "../raft/message.ts";
import { Backoff, type BackoffOptions } from "./backoff.ts";
import { encodeMessages } from "./codec.ts";
import { Outbox, type OutboxLimits } from "./outbox.ts";
import { PEER_CALLS } from "./peer-calls.ts";
import { PeerCallError, type PeerLink } from "./peer-link.ts";
import { patienceMs } from "./peer-stream.ts";

export interface MessageSenderOptions {
  readonly link: PeerLink;
  readonly outbox: OutboxLimits;
  readonly backoff: BackoffOptions;
  /** A batch ends before the message that would make it larger. */
  readonly batchBytesMax: number;
  /** The time that a peer has to read a batch, beside the time that its bytes take. */
  readonly timeoutMs: number;
  /** Called when messages may be lost. */
  onUnreachable(): void;
}

export interface MessageStats {
  /** Batches that were sent, whether or not they arrived, and the messages in them. */
  readonly batches: number;
  readonly messages: number;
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
  readonly #closing = new AbortController();
  #isClosed = false;
  #isDraining = false;
  /** The peer had no streams when it was asked. */
  #isOld = false;
  #batches = 0;
  #messages = 0;
  #bytes = 0;
  #failures = 0;

  constructor(options: MessageSenderOptions) {
    this.#options = options;
    this.#outbox = new Outbox(options.outbox);
    this.#backoff = new Backoff(options.backoff);
    this.#connection = options.link.connect(1);
  }

  /** Returns at once. Messages that cannot be written now wait, and then share a batch. */
  send(messages: readonly Message[]): void {
    if (this.#isClosed) return;
    for (const message of messages) this.#outbox.push(message);
    if (this.#isDraining || this.#outbox.length === 0) return;
    const full = this.#options.link.openStream?.send(this.#takeBatch()) ?? null;
    if (full === null && this.#outbox.length === 0) return;
    this.#isDraining = true;
    // Only a bug can reject it. An unhandled rejection ends the process, as it should.
    void (full ?? Promise.resolve()).then(() => this.#drain());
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
    await this.#options.link.disconnect(this.#connection);
  }

  #takeBatch(): Uint8Array {
    const batch = this.#outbox.take(this.#options.batchBytesMax);
    const body = encodeMessages(batch);
    this.#batches += 1;
    this.#messages += batch.length;
    this.#bytes += body.length;
    return body;
  }

  async #drain(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted && this.#outbox.length > 0) {
      const body = this.#takeBatch();
      while (!(await this.#sendBatch(body)) && !signal.aborted) await this.#backoff.wait(signal);
    }
    this.#isDraining = false;
  }

  /**
   * Resolves to false if the batch should be sent again: the peer is still recording this start of
   * the node, and an election right after a start would fail without its messages. Raft sends lost
   * messages again.
   */
  async #sendBatch(body: Uint8Array): Promise<boolean> {
    try {
      await this.#deliver(body);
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

  async #deliver(body: Uint8Array): Promise<void> {
    const { link, timeoutMs } = this.#options;
    const onLost = () => this.#onLost();
    const stream = this.#isOld ? null : await link.stream(this.#connection, { timeoutMs, onLost });
    if (stream !== null) return void (await stream.send(body));
    this.#isOld = true;
    const patience = patienceMs(timeoutMs, body.length);
    const { path } = PEER_CALLS.messages;
    await link.post(this.#connection, { path, body, timeoutMs: patience });
  }

  #onLost(): void {
    if (this.#isClosed) return;
    // The peer may come back with another version.
    this.#isOld = false;
    this.#failures += 1;
    this.#options.onUnreachable();
  }
}
