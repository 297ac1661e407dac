/** Batches a connection's outgoing frames into one write. */
import { byteStringToBytes, putU32 } from "../../lib/bytes.ts";
import { EMPTY_TABLE } from "./hpack.ts";
import {
  type ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
} from "./protocol.ts";

/** Larger payloads are sent without a copy. Smaller ones are cheaper to copy than to queue. */
const COPY_BYTES_MAX = 8 * 1024;
const BUFFER_BYTES_MIN = 1024;
const BUFFER_BYTES_MAX = 64 * 1024;
const EMPTY = new Uint8Array(0);

export class FrameWriter {
  /** The size of the frames that `take` would return. */
  bytes = 0;
  private pieces: Uint8Array[] = [];
  /**
   * Holds frame headers and small payloads. The bytes from `start` to `end` are not in `pieces`
   * yet.
   */
  private buffer = EMPTY;
  private start = 0;
  private end = 0;
  /**
   * If the last frame is a DATA frame that can still be extended, its stream id, and otherwise 0.
   * The next fields locate the header of the last frame.
   */
  private dataStreamId = 0;
  private frameBuffer = EMPTY;
  private frameOffset = 0;
  private frameLength = 0;
  private table: "default" | "shrunk" | "empty" = "default";

  /**
   * Returns the buffered output, and starts a new batch. The pieces are valid until `reuse` is
   * called.
   */
  take(): Uint8Array[] {
    this.sealPiece();
    const { pieces } = this;
    this.pieces = [];
    this.bytes = 0;
    this.dataStreamId = 0;
    return pieces;
  }

  /** Call this when all taken pieces are written, so that new frames can reuse their memory. */
  reuse(): void {
    if (this.bytes > 0) return;
    this.start = 0;
    this.end = 0;
  }

  /** Frees the buffer of an idle connection. */
  shrink(): void {
    if (this.bytes > 0) return;
    this.reuse();
    this.buffer = EMPTY;
    this.frameBuffer = EMPTY;
  }

  /** The client has lowered SETTINGS_HEADER_TABLE_SIZE, which the next block must confirm. */
  shrinkTable(): void {
    if (this.table === "default") this.table = "shrunk";
  }

  /** Writes a header block. `flags` is END_STREAM or 0. */
  headers(streamId: number, fields: Uint8Array, flags: number): void {
    const block = this.table === "shrunk" ? Uint8Array.from([...EMPTY_TABLE, ...fields]) : fields;
    if (this.table === "shrunk") this.table = "empty";
    let type: number = FrameType.headers;
    let rest = block;
    for (; rest.length > FRAME_BYTES_MAX; rest = rest.subarray(FRAME_BYTES_MAX)) {
      this.header(type, type === FrameType.headers ? flags : 0, streamId);
      this.payload(rest.subarray(0, FRAME_BYTES_MAX));
      type = FrameType.continuation;
    }
    this.header(type, (type === FrameType.headers ? flags : 0) | Flag.endHeaders, streamId);
    this.payload(rest);
  }

  /**
   * Writes at most FRAME_BYTES_MAX of data. It extends the last frame if that is a DATA frame of
   * the same stream.
   */
  data(streamId: number, bytes: Uint8Array): void {
    if (this.dataStreamId !== streamId || this.frameLength + bytes.length > FRAME_BYTES_MAX) {
      this.header(FrameType.data, 0, streamId);
      this.dataStreamId = streamId;
    }
    this.payload(bytes);
  }

  endStream(streamId: number): void {
    if (this.dataStreamId !== streamId) this.header(FrameType.data, 0, streamId);
    this.frameBuffer[this.frameOffset + 4] = Flag.endStream;
    this.dataStreamId = 0;
  }

  rstStream(streamId: number, code: ErrorCode): void {
    this.header(FrameType.rstStream, 0, streamId);
    this.payload(wordsOf(code));
  }

  windowUpdate(streamId: number, increment: number): void {
    this.header(FrameType.windowUpdate, 0, streamId);
    this.payload(wordsOf(increment));
  }

  /** Writes a SETTINGS frame. An empty list acknowledges the client's settings. */
  settings(settings: readonly (readonly [id: number, value: number])[]): void {
    this.header(FrameType.settings, settings.length === 0 ? Flag.ack : 0, 0);
    for (const [id, value] of settings) this.payload(Uint8Array.of(0, id, ...wordsOf(value)));
  }

  ping(payload: Uint8Array, flags: number): void {
    this.header(FrameType.ping, flags, 0);
    this.payload(payload);
  }

  goAway(lastStreamId: number, code: ErrorCode, reason: string): void {
    this.header(FrameType.goAway, 0, 0);
    this.payload(wordsOf(lastStreamId, code));
    this.payload(byteStringToBytes(reason));
  }

  /** Starts a frame without a payload. */
  private header(type: number, flags: number, streamId: number): void {
    const at = this.reserve(FRAME_HEADER_BYTES);
    putU32(this.buffer, at, type);
    this.buffer[at + 4] = flags;
    putU32(this.buffer, at + 5, streamId);
    this.dataStreamId = 0;
    this.frameBuffer = this.buffer;
    this.frameOffset = at;
    this.frameLength = 0;
  }

  /** Appends to the payload of the last frame. */
  private payload(bytes: Uint8Array): void {
    this.frameLength += bytes.length;
    this.frameBuffer[this.frameOffset + 1] = this.frameLength >> 8;
    this.frameBuffer[this.frameOffset + 2] = this.frameLength;
    if (bytes.length <= COPY_BYTES_MAX) {
      const at = this.reserve(bytes.length);
      this.buffer.set(bytes, at);
    } else {
      this.sealPiece();
      this.pieces.push(bytes);
      this.bytes += bytes.length;
    }
  }

  private reserve(bytes: number): number {
    if (this.end + bytes > this.buffer.length) {
      this.sealPiece();
      const doubled = Math.min(2 * this.buffer.length, BUFFER_BYTES_MAX);
      this.buffer = new Uint8Array(Math.max(doubled, 2 * bytes, BUFFER_BYTES_MIN));
      this.start = 0;
      this.end = 0;
    }
    this.bytes += bytes;
    this.end += bytes;
    return this.end - bytes;
  }

  private sealPiece(): void {
    if (this.end > this.start) this.pieces.push(this.buffer.subarray(this.start, this.end));
    this.start = this.end;
  }
}

function wordsOf(...words: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * words.length);
  words.forEach((word, at) => putU32(bytes, 4 * at, word));
  return bytes;
}
