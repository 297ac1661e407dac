/**
 * A request that coalesces unread body chunks. Node.js would queue each chunk separately, with an
 * overhead of a few hundred bytes, and a client can send one-byte chunks.
 */
import { ByteWriter } from "../../lib/bytes.ts";
import { IncomingMessage } from "node:http";

export class CoalescingRequest extends IncomingMessage {
  /** The data that arrived while a chunk was queued. The connection is paused until it is read. */
  #waiting: ByteWriter | null = null;

  override push(chunk: Uint8Array | null): boolean {
    if (chunk !== null && this.readableLength > 0) {
      (this.#waiting ??= new ByteWriter()).bytes(chunk);
      return false;
    }
    this.#pushWaiting();
    // Drop trailers: they are unused, and can be as large as headers.
    if (this.rawTrailers.length > 0) Object.assign(this, { rawTrailers: [], trailers: {} });
    return super.push(chunk);
  }

  /** A size of 0 only asks for more input. */
  override read(size?: number): unknown {
    if (size !== 0) this.#pushWaiting();
    return super.read(size);
  }

  #pushWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = null;
    if (waiting !== null) super.push(waiting.finish());
  }
}
