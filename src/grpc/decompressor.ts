/** Decompresses requests. Two kilobytes can become two megabytes, which take long to decode. */
import { gunzipSync } from "node:zlib";
import { RateLimit } from "../lib/rate-limit.ts";
import { Code, RpcError } from "./status.ts";

const MIB = 1024 * 1024;
/** A message may always grow by this factor, which is more than usual data does. */
const FREE_RATIO = 16;
/** The bytes beyond that, for each address. To decode a megabyte can take a tenth of a second. */
const EXCESS = { perSecond: MIB, burst: 4 * MIB } as const;

export class Decompressor {
  readonly #excess = new RateLimit(EXCESS);

  /** `client`: the address of the sender. Throws RpcError. */
  decompress(message: Uint8Array, bytesMax: number, client: string): Uint8Array {
    const now = performance.now();
    const freeBytes = Math.min(bytesMax, FREE_RATIO * Math.max(1, message.length));
    const maxOutputLength = this.#excess.waitMs(client, now) > 0 ? freeBytes : bytesMax;
    // A message that fails may have done so at its last byte.
    let bytes = maxOutputLength;
    try {
      const whole = gunzipSync(message, { maxOutputLength });
      bytes = whole.length;
      return whole;
    } catch (error) {
      const isTooLarge = error instanceof RangeError;
      if (isTooLarge && maxOutputLength < bytesMax) {
        throw new RpcError(Code.resourceExhausted, "etcdserver: too many requests");
      }
      const text = error instanceof Error ? error.message : String(error);
      const code = isTooLarge ? Code.resourceExhausted : Code.internal;
      throw new RpcError(code, `grpc: failed to decompress the received message: ${text}`);
    } finally {
      if (bytes > freeBytes) this.#excess.take(client, now, bytes - freeBytes);
    }
  }
}
