/** The queue of unsent messages to one peer. */
import { assert } from "../../../lib/assert.ts";
import type { Message } from "../../../core/raft/message.ts";
import { messageBytes } from "../wire/codec.ts";
import { MESSAGES_BODY_BYTES_MAX, MESSAGES_COUNT_MAX } from "../wire/protocol.ts";

/** The capacity of an outbox. `bytes` should be at least the size of the largest request body. */
export interface OutboxLimits {
  readonly messages: number;
  readonly bytes: number;
}

/**
 * A bounded queue. When it is full, the oldest append is dropped: appends are large, and Raft
 * resends whatever the peer still needs. Empty appends go first, because their loss leaves no gap.
 */
export class Outbox {
  readonly #limits: OutboxLimits;
  #queue: Message[] = [];
  #bytes = 0;
  #dropped = 0;
  #term = 0;

  constructor(limits: OutboxLimits) {
    this.#limits = limits;
  }

  get length(): number {
    return this.#queue.length;
  }

  /** The total number of messages dropped because the queue was full. */
  get dropped(): number {
    return this.#dropped;
  }

  push(message: Message): void {
    const bytes = messageBytes(message);
    assert(bytes <= MESSAGES_BODY_BYTES_MAX, "an append exceeds the body size limit");
    if (this.#supersede(message)) return;
    // The peer would reject appends of an earlier term, after they have taken a slow link for long.
    if (message.term > this.#term) this.dropAppends();
    this.#term = Math.max(this.#term, message.term);
    this.#queue.push(message);
    this.#bytes += bytes;
    while (this.#isOverLimit()) this.#drop();
  }

  /**
   * Dequeues the next batch, of at most `bytesMax` bytes. The first message is always included,
   * even if it is larger.
   */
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

  dropAppends(): void {
    this.#queue = this.#queue.filter(({ type }) => type !== "append");
    this.#bytes = this.#queue.reduce((sum, message) => sum + messageBytes(message), 0);
  }

  /**
   * Coalesces a message with a queued one of the same type and term. A new heartbeat takes the
   * place of the queued one, so that it does not move to the back of the queue. A new commit
   * message only removes the queued one, because it must follow the appends that it covers. Returns
   * true if `message` is now in the queue, and false if the caller must still add it.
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
    const empty = this.#queue.findIndex((m) => m.type === "append" && m.entries.length === 0);
    const at = empty >= 0 ? empty : this.#queue.findIndex(({ type }) => type === "append");
    this.#remove(Math.max(at, 0));
    this.#dropped += 1;
  }

  #remove(at: number): void {
    for (const message of this.#queue.splice(at, 1)) this.#bytes -= messageBytes(message);
  }
}
