/** Decompresses requests. Two kilobytes can become two megabytes, which take long to decode. */
import { gunzipSync } from "node:zlib";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { RateLimit } from "../../lib/rate-limit.ts";
import { INLINE_WORK_BYTES, workingMemoryBytes } from "../request/limits.ts";
import type { RequestScope } from "../request/scope.ts";
import type { CompressedMessage } from "./rpc.ts";
import { Code, RpcError } from "./status.ts";

/** A message that expands by at most this factor is not rate-limited. */
const FREE_RATIO = 16;
/** The per-address time budget, in milliseconds, for decoding messages with a higher ratio. */
const DECODING_MS = { perSecond: 250, burst: 1_000 } as const;
/** A gzip member ends with its uncompressed size (RFC 1952, section 2.3.1). */
const SIZE_BYTES = 4;

export class Decompressor {
  readonly #decodingMs = new RateLimit(DECODING_MS);
  readonly #bytesMax: number;

  /** `bytesMax`: the limit for a message after decompression. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Decompresses a small message at once, and defers a large one. `client` is the address of the
   * sender. Throws RpcError.
   */
  open(message: Uint8Array, client: string): Uint8Array | CompressedMessage {
    const inlineBytes = Math.min(INLINE_WORK_BYTES, FREE_RATIO * message.length, this.#bytesMax);
    const small = gunzip(message, inlineBytes);
    // Copy the result, which is a view of a larger buffer.
    if (small !== null) return new Uint8Array(small);
    return {
      length: message.length,
      decompress: (scope, decode) => this.#decompress(message, { client, scope, decode }),
    };
  }

  async #decompress(message: Uint8Array, { client, scope, decode }: Receiver): Promise<void> {
    const { clock } = scope.layer.scheduler;
    // The declared size is too small if the message has several gzip members.
    for (const bytesMax of new Set([this.#declaredBytes(message), this.#bytesMax])) {
      const isLimited = bytesMax > FREE_RATIO * message.length;
      await scope.reserve(workingMemoryBytes(bytesMax));
      do {
        if (isLimited) await this.#waitForRateLimit(client, scope);
        await scope.nextSlice("a compressed request");
      } while (isLimited && this.#decodingMs.waitMs(client, clock.now()) > 0);
      scope.requireMemoryToParse(bytesMax);
      const startedAt = clock.now();
      try {
        const whole = gunzip(message, bytesMax);
        if (whole !== null) return decode(whole);
      } finally {
        if (isLimited) this.#decodingMs.take(client, startedAt, clock.now() - startedAt);
      }
    }
    const text = `grpc: received message after decompression larger than max ${this.#bytesMax}`;
    throw new RpcError(Code.resourceExhausted, text);
  }

  #declaredBytes(message: Uint8Array): number {
    if (message.length < SIZE_BYTES) return 0;
    return Math.min(bufferOf(message).readUInt32LE(message.length - SIZE_BYTES), this.#bytesMax);
  }

  async #waitForRateLimit(client: string, scope: RequestScope): Promise<void> {
    const { clock } = scope.layer.scheduler;
    const waitMs = this.#decodingMs.waitMs(client, clock.now());
    if (waitMs === 0) return;
    if (clock.now() + waitMs > (scope.deadline ?? Number.POSITIVE_INFINITY)) {
      throw new RpcError(Code.resourceExhausted, "etcdserver: too many requests");
    }
    await new Promise<void>((resolve) => clock.after(waitMs, resolve));
  }
}

interface Receiver {
  readonly client: string;
  readonly scope: RequestScope;
  readonly decode: (bytes: Uint8Array) => void;
}

/** Returns null if the result exceeds `bytesMax`. Throws RpcError. */
function gunzip(message: Uint8Array, bytesMax: number): Uint8Array | null {
  try {
    return gunzipSync(message, { maxOutputLength: Math.max(1, bytesMax) });
  } catch (error) {
    if (error instanceof RangeError) return null;
    const text = error instanceof Error ? error.message : String(error);
    throw new RpcError(Code.internal, `grpc: failed to decompress the received message: ${text}`);
  }
}
