/** Compresses responses with gzip. In gRPC, each message says whether it is compressed. */
import { constants, crc32, deflateRawSync, gzipSync } from "node:zlib";
import { PIECE_BYTES, WINDOW_BYTES } from "../request/limits.ts";
import type { LargeBody } from "../request/response-stream.ts";

/** Smaller messages fit into one packet anyway. */
const BYTES_MIN = 1024;
/** Larger messages take too long for one step. */
const INLINE_BYTES_MAX = 4 * PIECE_BYTES;
/** The bytes compressed per slice. */
const STEP_BYTES = 64 * 1024;
/** Compressed output up to about this size is kept, so that the body is compressed only once. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;
const FASTEST = { level: constants.Z_BEST_SPEED } as const;
/** A gzip header for deflate, with no file name, timestamp or OS (RFC 1952, section 2.3). */
const HEADER = Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
/** An empty last block (RFC 1951, section 3.2.3). */
const LAST_BLOCK = Uint8Array.of(3, 0);

/** Compresses a message in one step. Returns null if it should be sent as it is. */
export function compressMessage(parts: readonly Uint8Array[]): Uint8Array | null {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  if (length < BYTES_MIN || length > INLINE_BYTES_MAX) return null;
  const bytes = gzipSync(Buffer.concat(parts), FASTEST);
  // Copy the result, which is a view of a larger buffer.
  return bytes.length < length ? new Uint8Array(bytes) : null;
}

/**
 * Compresses a large message piece by piece. Node.js has no synchronous gzip stream, so each step
 * is a flushed run of deflate blocks, and together they form one gzip member.
 */
export function compressedBody(body: LargeBody): LargeBody {
  return {
    length: null,
    memoryBytes: body.memoryBytes + Math.min(body.length ?? 0, KEPT_BYTES_MAX) + WINDOW_BYTES,
    *pieces() {
      const options = { ...FASTEST, finishFlush: constants.Z_SYNC_FLUSH };
      let [checksum, length] = [0, 0];
      yield HEADER;
      for (const piece of body.pieces()) {
        const bytes = typeof piece === "string" ? Buffer.from(piece) : piece;
        for (let at = 0; at < bytes.length; at += STEP_BYTES) {
          const step = bytes.subarray(at, at + STEP_BYTES);
          checksum = crc32(step, checksum);
          length += step.length;
          yield new Uint8Array(deflateRawSync(step, options));
        }
      }
      const trailer = Buffer.alloc(8);
      trailer.writeUInt32LE(checksum);
      trailer.writeUInt32LE(length % 2 ** 32, 4);
      yield Buffer.concat([LAST_BLOCK, trailer]);
    },
  };
}
