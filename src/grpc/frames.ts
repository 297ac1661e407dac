/** Messages of gRPC on a stream: `[uint8 compressed, uint32 length]`, and the message. */
import { Code, RpcError } from "./status.ts";

const HEAD_BYTES = 5;
const EMPTY = Buffer.alloc(0);
/** As in etcd: the largest request, and room for what is around it. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;

/** A message, which can come in parts. */
export function frameOf(...parts: readonly Uint8Array[]): Buffer {
  return Buffer.concat([headOf(parts), ...parts]);
}

/** What comes before a message. A large one need not be copied behind it. */
export function headOf(parts: readonly { readonly length: number }[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(length, 1);
  return head;
}

/** Throws RpcError if the message is damaged, or decompresses to more than `bytesMax` bytes. */
export type Decompress = (message: Uint8Array, bytesMax: number) => Uint8Array;

interface FrameOptions {
  /** Larger messages are refused. */
  readonly bytesMax?: number;
  /** Without it, compressed messages are refused. */
  readonly decompress?: Decompress | undefined;
}

/** Finds the messages in what a stream delivers. */
export class FrameReader {
  readonly #bytesMax: number;
  readonly #decompress: Decompress;
  /** Has the beginning of a message. A copy, as tiny chunks would take much more than they have. */
  #buffer = EMPTY;
  #bytes = 0;

  constructor({ bytesMax = REQUEST_BYTES_MAX, decompress = refuseCompressed }: FrameOptions = {}) {
    this.#bytesMax = bytesMax;
    this.#decompress = decompress;
  }

  /** The memory for a message that is not complete; 0: all messages are. */
  get pendingBytes(): number {
    return this.#buffer.length;
  }

  /** The messages that this chunk completes. Throws RpcError. */
  *read(chunk: Buffer): Generator<Uint8Array, void> {
    let rest = this.#bytes === 0 ? chunk : this.#append(chunk);
    while (rest.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + rest.readUInt32BE(1);
      if (end - HEAD_BYTES > this.#bytesMax) throw tooLarge(end - HEAD_BYTES, this.#bytesMax);
      const isCompressed = rest[0] !== 0;
      if (rest.length < end) break;
      const message = rest.subarray(HEAD_BYTES, end);
      rest = rest.subarray(end);
      // The message keeps its bytes, so what follows goes elsewhere.
      this.#buffer = EMPTY;
      this.#bytes = 0;
      yield isCompressed ? this.#decompress(message, this.#bytesMax) : message;
    }
    if (this.#bytes === 0 && rest.length > 0) this.#append(rest);
  }

  #append(chunk: Buffer): Buffer {
    const bytes = this.#bytes + chunk.length;
    if (bytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(2 * bytes);
      this.#buffer.copy(larger, 0, 0, this.#bytes);
      this.#buffer = larger;
    }
    chunk.copy(this.#buffer, this.#bytes);
    this.#bytes = bytes;
    return this.#buffer.subarray(0, bytes);
  }
}

function tooLarge(length: number, bytesMax: number): RpcError {
  const text = `grpc: received message larger than max (${length} vs. ${bytesMax})`;
  return new RpcError(Code.resourceExhausted, text);
}

function refuseCompressed(): never {
  const text = "grpc: compressed flag set with identity or empty encoding";
  throw new RpcError(Code.internal, text);
}
