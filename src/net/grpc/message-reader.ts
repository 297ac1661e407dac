/**
 * Splits a stream's data into messages. Each has the prefix `[uint8 compressed, uint32 length]`.
 */
import { InputBuffer } from "../../lib/input-buffer.ts";
import { INLINE_WORK_BYTES } from "../request/limits.ts";
import type { CompressedMessage, RpcCall } from "./rpc.ts";
import { Code, RpcError } from "./status.ts";

export const PREFIX_BYTES = 5;

export interface ReaderOptions {
  /** Larger messages are refused. */
  readonly messageBytesMax: number;
  /** Decompresses a message, or throws RpcError. If null, compressed messages are refused. */
  readonly decompress: ((message: Uint8Array) => Uint8Array | CompressedMessage) | null;
}

type Receiver = Pick<RpcCall, "expect" | "buffered" | "received" | "message">;

/** A message is copied if a view would keep more than this many extra bytes of input in memory. */
const SHARED_BYTES_MAX = 8 * 1024;
const allocate = (length: number): Uint8Array => Buffer.allocUnsafeSlow(length);

export class MessageReader {
  /** While paused, the call may not yet have memory for the announced message. */
  isPaused = false;
  readonly #options: ReaderOptions;
  #prefixBytes = 0;
  #isCompressed = false;
  #length = 0;
  /** A message that arrives in parts. */
  #partial: InputBuffer | null = null;
  #bufferedBytes = 0;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  get isInMessage(): boolean {
    return this.#prefixBytes > 0;
  }

  /** The size of the incomplete message, if no reservation covers it. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** The bytes that the current message still lacks. */
  get missingBytes(): number {
    return this.#prefixBytes === PREFIX_BYTES ? (this.#partial?.room ?? this.#length) : 0;
  }

  /** Throws RpcError. */
  read(data: Uint8Array, call: Receiver): void {
    for (let at = 0; at < data.length; ) {
      if (this.#prefixBytes < PREFIX_BYTES) at = this.#readPrefix(data, at, call);
      if (this.#prefixBytes < PREFIX_BYTES) return;
      const part = data.subarray(at, at + this.missingBytes);
      at += part.length;
      if (part.length === this.#length) this.#deliver(this.#detached(part), call);
      else if (part.length > 0) this.#append(part, call);
    }
  }

  #readPrefix(data: Uint8Array, start: number, call: Receiver): number {
    let at = start;
    for (; at < data.length && this.#prefixBytes < PREFIX_BYTES; at++) {
      const byte = data[at] ?? 0;
      if (this.#prefixBytes++ === 0) this.#isCompressed = byte !== 0;
      else this.#length = this.#length * 256 + byte;
    }
    if (this.#prefixBytes < PREFIX_BYTES) return at;
    const { messageBytesMax } = this.#options;
    if (this.#length > messageBytesMax) {
      const sizes = `${this.#length} vs. ${messageBytesMax}`;
      const text = `grpc: received message larger than max (${sizes})`;
      throw new RpcError(Code.resourceExhausted, text);
    }
    if (this.#length > INLINE_WORK_BYTES) call.expect(this.#length);
    return at;
  }

  #append(part: Uint8Array, call: Receiver): void {
    const partial = (this.#partial ??= new InputBuffer(this.#length, allocate));
    const isLarge = this.#length > INLINE_WORK_BYTES;
    const isReserved = isLarge && !this.isPaused;
    const mustGrow = partial.length + part.length > partial.capacity;
    if (mustGrow && (isReserved || !isLarge)) partial.preallocate();
    partial.append(part);
    if (mustGrow) this.#setBuffered(isReserved ? 0 : partial.capacity, call);
    if (partial.room === 0) this.#deliver(partial.bytes, call);
    else call.received(part.length);
  }

  #deliver(message: Uint8Array, call: Receiver): void {
    const { decompress } = this.#options;
    this.#prefixBytes = 0;
    this.#length = 0;
    this.#partial = null;
    this.#setBuffered(0, call);
    if (!this.#isCompressed) return call.message(message);
    if (decompress !== null) return call.message(decompress(message));
    throw new RpcError(Code.internal, "grpc: compressed flag set with identity or empty encoding");
  }

  #setBuffered(bytes: number, call: Receiver): void {
    if (bytes === this.#bufferedBytes) return;
    this.#bufferedBytes = bytes;
    call.buffered(bytes);
  }

  /** Copies the message if a view would retain much other input while the message is queued. */
  #detached(message: Uint8Array): Uint8Array {
    const isWasteful = message.buffer.byteLength - message.length > SHARED_BYTES_MAX;
    return isWasteful || this.isPaused ? message.slice() : message;
  }
}
