/**
 * The framing of peer streams: a header `[uint32 body length, uint8 kind, uint32 id]` in network
 * byte order, followed by the body.
 */
import type { Duplex } from "node:stream";
import { getU32, MalformedError, putU32 } from "../../../lib/bytes.ts";
import { MESSAGES_BODY_BYTES_MAX } from "./protocol.ts";
import { checksummed, type ChecksummedCodec, tuple, uint } from "./wire.ts";

export interface Frame {
  /** The call type for a request, or the status for a response. */
  readonly kind: number;
  /** A response has the id of its request. 0 means that no response is expected. */
  readonly id: number;
  /** Shares memory with the receive buffer. */
  readonly body: Uint8Array;
}

/** The body of a PROGRESS frame. */
export const progressBody: ChecksummedCodec<number> = checksummed(tuple(uint));

const HEAD_BYTES = 9;
/** A smaller body costs less to copy than to write as a second piece. */
const COPY_BYTES_MAX = 2 * 1024;
const ID_MAX = 0xffff_ffff;

/** The id after this one. It is never 0. */
export function nextFrameId(id: number): number {
  return id >= ID_MAX ? 1 : id + 1;
}

/** The size of a frame on the stream. */
export function frameBytes({ body }: Frame): number {
  return HEAD_BYTES + body.length;
}

/** Writes immediately, in one system call, so that the peer can work while this turn finishes. */
export function writeFrame(socket: Duplex, { kind, id, body }: Frame): void {
  const isCopied = body.length <= COPY_BYTES_MAX;
  const head = Buffer.allocUnsafe(HEAD_BYTES + (isCopied ? body.length : 0));
  putU32(head, 0, body.length);
  head[4] = kind;
  putU32(head, 5, id);
  if (isCopied) {
    head.set(body, HEAD_BYTES);
    return void socket.write(head);
  }
  socket.cork();
  socket.write(head);
  socket.write(body);
  socket.uncork();
}

/** Splits a socket's byte stream into frames. */
export class FrameReader {
  /** The buffered start of an incomplete frame. */
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  /** The number of bytes needed before parsing can make progress. */
  #needed = HEAD_BYTES;

  /** The frames that this chunk completes. Throws MalformedError if one is too large. */
  read(chunk: Uint8Array): readonly Frame[] {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#needed) return [];
    const source = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const frames: Frame[] = [];
    let at = 0;
    this.#needed = HEAD_BYTES;
    while (source.length - at >= HEAD_BYTES) {
      const length = getU32(source, at);
      if (length > MESSAGES_BODY_BYTES_MAX) throw new MalformedError("a frame is too large");
      this.#needed = HEAD_BYTES + length;
      if (source.length - at < this.#needed) break;
      const body = source.subarray(at + HEAD_BYTES, at + this.#needed);
      frames.push({ kind: source[at + 4] ?? 0, id: getU32(source, at + 5), body });
      at += this.#needed;
      this.#needed = HEAD_BYTES;
    }
    this.#bytes = source.length - at;
    this.#chunks = this.#bytes > 0 ? [source.subarray(at)] : [];
    return frames;
  }
}
