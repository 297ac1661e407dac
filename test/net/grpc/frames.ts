/** The framing of gRPC messages, for test clients. */
import { gunzipSync } from "node:zlib";

/** The default receive limit of gRPC clients. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;

/** Frames the concatenated parts as one message. */
export function frameOf(...parts: readonly Uint8Array[]): Buffer {
  const frame = Buffer.concat([Buffer.alloc(5), ...parts]);
  frame.writeUInt32BE(frame.length - 5, 1);
  return frame;
}

/** Finds the messages in a response. */
export class FrameReader {
  /** Whether each message was compressed. */
  readonly flags: boolean[] = [];
  #chunks: Buffer[] = [];
  #length = 0;
  #wanted = 5;

  *read(chunk: Buffer): Generator<Uint8Array, void> {
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    if (this.#length < this.#wanted) return;
    let rest = Buffer.concat(this.#chunks);
    while (rest.length >= (this.#wanted = rest.length < 5 ? 5 : 5 + rest.readUInt32BE(1))) {
      if (this.#wanted - 5 > RESPONSE_BYTES_MAX) throw new Error("a response is too large");
      const message = rest.subarray(5, this.#wanted);
      this.flags.push(rest[0] === 1);
      yield rest[0] === 1 ? gunzipSync(message) : message;
      rest = rest.subarray(this.#wanted);
    }
    this.#chunks = [rest];
    this.#length = rest.length;
  }
}
