/** The queue of unsent messages to one peer. */
import { assert } from "../lib/assert.ts";
import type { Message } from "../raft/message.ts";
import { messageBytes } from "./codec.ts";
import { MESSAGES_BODY_BYTES_MAX, MESSAGES_COUNT_MAX } from "./protocol.ts";

/** `bytes` should allow at least one whole body. */
export interface OutboxLimits {
  readonly messages: number;
  readonly bytes: number;
}

/**
 * A bounded queue. When it is full, the oldest append is dropped: appends are large, and Raft
 * resends whatever the peer still needs.
 */
export class Outbox {
  readonly #limits: OutboxLimits;
  #queue: Message[] = [];
  #bytes = 0;
  #dropped = 0;

  constructor(limits: OutboxLimits) {
    this.#limits = limits;
  }

  get length(): number {
    return this.#queue.length;
  }

  /** How many messages were dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  push(message: Message): void {
    const bytes = messageBytes(message);
    assert(bytes <= MESSAGES_BODY_BYTES_MAX, "an append is larger than a body may be");
    if (this.#supersede(message)) return;
    this.#queue.push(message);
    this.#bytes += bytes;
    while (this.#isOverLimit()) this.#drop();
  }

  /** Removes the next batch: at least one message, however large, unless the queue is empty. */
  take(bytesMax: number): readonly Message[] {
    let count = 0;
    let bytes = 0;
    for (const message of this.#queue) {
      const size = messageBytes(message);
      if (count > 0 && (bytes + size > bytesMax || count === MESSAGES_COUNT_MAX)) break;
      count += 1;
      bytes += size;
    }
    this.#bytes -= bytes;
    return this.#queue.splice(0, count);
  }

  /**
   * Coalesces messages. A heartbeat replaces a queued heartbeat of the same term in place, so that
   * a slow peer cannot delay it repeatedly. A commit drops any queued commit, and is queued after
   * the appends that it covers. Returns whether the message is now queued.
   */
  #supersede(message: Message): boolean {
    const { type, term } = message;
    if (type !== "heartbeat" && type !== "commit") return false;
    const at = this.#queue.findLastIndex((m) => m.type === type && m.term === term);
    if (at < 0) return false;
    if (type === "commit") {
      this.#remove(at);
      return false;
    }
    this.#queue[at] = message;
    return true;
  }

  #isOverLimit(): boolean {
    const { messages, bytes } = this.#limits;
    return this.#queue.length > 1 && (this.#queue.length > messages || this.#bytes > bytes);
  }

  #drop(): void {
    const at = this.#queue.findIndex(({ type }) => type === "append");
    this.#remove(Math.max(at, 0));
    this.#dropped += 1;
  }

  #remove(at: number): void {
    for (const message of this.#queue.splice(at, 1)) this.#bytes -= messageBytes(message);
  }
}
