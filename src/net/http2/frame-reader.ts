/** Parses a connection's input into frames, wherever the input is split. */
import { InputBuffer } from "../../lib/input-buffer.ts";
import {
  ConnectionError,
  checkProtocol,
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
  PREFACE,
  uint31At,
  uint32At,
} from "./protocol.ts";

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  /** Usually a view of the input, which must not be changed afterwards. */
  readonly payload: Uint8Array;
}

export class FrameReader {
  private prefaceOffset = 0;
  /** A frame header that has arrived in part. */
  private readonly header = new Uint8Array(FRAME_HEADER_BYTES);
  private headerOffset = 0;
  private type = 0;
  private flags = 0;
  private streamId = 0;
  /**
   * The number of bytes that the current frame still lacks, or null until its header is complete.
   */
  private missing: number | null = null;
  /** A payload that has arrived in part. */
  private partial: InputBuffer | null = null;

  /**
   * Calls `onFrame` for each frame. DATA without padding is never copied: if it is split, each part
   * is reported as a frame. Throws ConnectionError.
   */
  read(input: Uint8Array, onFrame: (frame: Frame) => void): void {
    let at = this.readPreface(input);
    while (at < input.length) {
      if (this.missing === null) at = this.readHeader(input, at);
      if (this.missing === null || (this.missing > 0 && at === input.length)) return;
      const length = Math.min(this.missing, input.length - at);
      const frame = this.frameWith(new Uint8Array(input.buffer, input.byteOffset + at, length));
      at += length;
      if (frame !== null) onFrame(frame);
    }
  }

  private readPreface(input: Uint8Array): number {
    let at = 0;
    while (this.prefaceOffset < PREFACE.length && at < input.length) {
      checkProtocol(input[at++] === PREFACE.charCodeAt(this.prefaceOffset++), "invalid preface");
    }
    return at;
  }

  private readHeader(input: Uint8Array, start: number): number {
    if (this.headerOffset === 0 && input.length - start >= FRAME_HEADER_BYTES) {
      this.parseHeader(input, start);
      return start + FRAME_HEADER_BYTES;
    }
    const part = input.subarray(start, start + FRAME_HEADER_BYTES - this.headerOffset);
    this.header.set(part, this.headerOffset);
    this.headerOffset = (this.headerOffset + part.length) % FRAME_HEADER_BYTES;
    if (this.headerOffset === 0) this.parseHeader(this.header, 0);
    return start + part.length;
  }

  private parseHeader(bytes: Uint8Array, at: number): void {
    const length = uint32At(bytes, at) >>> 8;
    if (length > FRAME_BYTES_MAX) throw new ConnectionError(ErrorCode.frameSize, "frame too large");
    this.missing = length;
    this.type = bytes[at + 3] ?? 0;
    this.flags = bytes[at + 4] ?? 0;
    this.streamId = uint31At(bytes, at + 5);
  }

  /** Consumes the next part of the payload. Returns null if the frame is incomplete. */
  private frameWith(part: Uint8Array): Frame | null {
    const { type, flags, streamId } = this;
    const missing = this.missing ?? 0;
    const isLast = part.length === missing;
    this.missing = isLast ? null : missing - part.length;
    if (isLast && this.partial === null) return { type, flags, streamId, payload: part };
    if (type === FrameType.data && (flags & Flag.padded) === 0) {
      return { type, flags: 0, streamId, payload: part };
    }
    const partial = this.partial ?? new InputBuffer(missing).preallocate();
    partial.append(part);
    this.partial = isLast ? null : partial;
    return isLast ? { type, flags, streamId, payload: partial.bytes } : null;
  }
}

/** The payload of DATA or HEADERS without its padding. Throws ConnectionError. */
export function stripPadding({ flags, payload }: Frame): Uint8Array {
  if ((flags & Flag.padded) === 0) return payload;
  const padding = payload[0];
  checkProtocol(padding !== undefined && padding < payload.length, "padding exceeds the frame");
  return payload.subarray(1, payload.length - padding);
}

/** Throws ConnectionError unless the payload has exactly this size. */
export function checkSize({ payload }: Frame, bytes: number): void {
  if (payload.length !== bytes) throw new ConnectionError(ErrorCode.frameSize, "wrong frame size");
}
