/** Joins HEADERS and CONTINUATION frames, and decodes them. */
import { InputBuffer } from "../../lib/input-buffer.ts";
import type { Field } from "./fields.ts";
import { type Frame, stripPadding } from "./frame-reader.ts";
import { HpackDecoder } from "./hpack.ts";
import {
  ConnectionError,
  checkProtocol,
  ErrorCode,
  Flag,
  FrameType,
  uint31At,
} from "./protocol.ts";

const PRIORITY_BYTES = 5;

export interface HeaderBlock {
  readonly streamId: number;
  readonly isEndStream: boolean;
  /** The decoded fields, or null if they exceed the size limit. */
  readonly fields: readonly Field[] | null;
}

export class HeaderBlocks {
  private readonly decoder: HpackDecoder;
  /** A block that moderately exceeds the limit is still decoded, so that only its stream fails. */
  private readonly blockBytesMax: number;
  private open: { readonly first: Frame; readonly block: InputBuffer } | null = null;

  constructor(listBytesMax: number) {
    this.decoder = new HpackDecoder(listBytesMax);
    this.blockBytesMax = 2 * listBytesMax;
  }

  /** Whether a block has begun, so that the next frame must continue it. */
  get isOpen(): boolean {
    return this.open !== null;
  }

  /**
   * Adds a frame, and returns the decoded block, or null if more frames must follow. Throws
   * ConnectionError.
   */
  add(frame: Frame): HeaderBlock | null {
    const isLast = (frame.flags & Flag.endHeaders) !== 0;
    if (this.open === null) {
      checkProtocol(frame.type === FrameType.headers, "CONTINUATION without HEADERS");
      if (isLast) return this.decode(frame, fragmentOf(frame));
      this.open = { first: frame, block: new InputBuffer(this.blockBytesMax).preallocate() };
    } else {
      const isSameStream = frame.streamId === this.open.first.streamId;
      checkProtocol(frame.type === FrameType.continuation && isSameStream, "expected CONTINUATION");
    }
    const { first, block } = this.open;
    const fragment = frame === first ? fragmentOf(frame) : frame.payload;
    if (fragment.length > block.room) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "header block too large");
    }
    block.append(fragment);
    if (!isLast) return null;
    this.open = null;
    return this.decode(first, block.bytes);
  }

  private decode({ streamId, flags }: Frame, block: Uint8Array): HeaderBlock {
    const isEndStream = (flags & Flag.endStream) !== 0;
    return { streamId, isEndStream, fields: this.decoder.decode(block) };
  }
}

function fragmentOf(frame: Frame): Uint8Array {
  const payload = stripPadding(frame);
  if ((frame.flags & Flag.priority) === 0) return payload;
  checkPriority({ ...frame, payload: payload.subarray(0, PRIORITY_BYTES) });
  return payload.subarray(PRIORITY_BYTES);
}

/** Priorities are ignored, but must be well-formed. Throws ConnectionError. */
export function checkPriority({ streamId, payload }: Frame): void {
  if (payload.length !== PRIORITY_BYTES) {
    throw new ConnectionError(ErrorCode.frameSize, "wrong size of a priority");
  }
  checkProtocol(streamId !== 0 && uint31At(payload, 0) !== streamId, "invalid priority");
}
