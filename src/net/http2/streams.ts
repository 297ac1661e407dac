/** The streams of a connection: opens them, delivers their requests, and closes them. */
import { TransientMap } from "../../lib/transient-map.ts";
import { parseRequestHead } from "./fields.ts";
import type { FloodGuard } from "./flood-guard.ts";
import { checkSize, type Frame, stripPadding } from "./frame-reader.ts";
import type { FrameWriter } from "./frame-writer.ts";
import type { HeaderBlock } from "./header-blocks.ts";
import {
  ConnectionError,
  checkProtocol,
  ErrorCode,
  Flag,
  uint31At,
  WINDOW_BYTES,
} from "./protocol.ts";
import type { ReceiveWindows } from "./receive-windows.ts";
import { Sender } from "./sender.ts";
import { type OnSent, type Stream, type StreamHost, StreamState } from "./stream.ts";

/**
 * How many reset streams are remembered. Frames for them may still be in flight, and are not an
 * error.
 */
const RECENT_RESETS_MAX = 1_024;
/** How many requests may continue after an early response, and for how long. See `onEnded`. */
const LINGERING_MAX = 16;
const LINGER_MS = 1_000;

export interface StreamsOptions {
  readonly writer: FrameWriter;
  readonly guard: FloodGuard;
  readonly windows: ReceiveWindows;
  readonly streamsMax: number;
  readonly onStream: (stream: Stream) => void;
  /** Called when the application has added output. */
  readonly onOutput: () => void;
}

export class Streams implements StreamHost {
  readonly sender: Sender;
  readonly open = new TransientMap<number, StreamState>();
  /** The highest id that the client has used. */
  lastId = 0;
  /** Streams with a higher id are ignored, as GOAWAY has announced. */
  idMax = Number.POSITIVE_INFINITY;
  private readonly options: StreamsOptions;
  /** Open streams that the application has closed, with the milliseconds since then. */
  private readonly lingering = new Map<StreamState, number>();
  private readonly recentResets = new Set<number>();
  /** The values of `lastId` at the last tick, and at the one before. */
  private lastIdAtTick = 0;
  private lastIdAtPreviousTick = 0;

  constructor(options: StreamsOptions) {
    const { writer, guard } = options;
    this.options = options;
    this.sender = new Sender({ writer, guard, onEnded: (stream) => this.onEnded(stream) });
  }

  onHeaders(block: HeaderBlock): void {
    const { streamId: id, fields } = block;
    checkProtocol(id % 2 === 1, "clients use odd stream ids");
    if (id <= this.lastId) return this.onTrailers(block);
    this.lastId = id;
    if (id > this.idMax) return;
    if (fields === null) return this.fail(id, ErrorCode.enhanceYourCalm);
    const head = parseRequestHead(fields);
    const lacksBody = block.isEndStream && (head?.contentLength ?? 0) > 0;
    if (head === null || lacksBody) return this.fail(id, ErrorCode.protocol);
    if (this.open.size >= this.options.streamsMax) return this.fail(id, ErrorCode.refusedStream);
    const stream = new StreamState(id, head, this);
    stream.isRequestComplete = block.isEndStream;
    this.open.set(id, stream);
    this.options.guard.onOpened(this.open.size);
    this.options.onStream(stream);
    stream.dropHead();
    if (block.isEndStream) this.onRequestEnd(stream);
  }

  onData(frame: Frame): void {
    const { streamId: id, payload } = frame;
    const bytes = stripPadding(frame);
    const isEnd = (frame.flags & Flag.endStream) !== 0;
    if (bytes.length === 0 && !isEnd) this.options.guard.spend();
    const stream = this.find(id);
    if (stream === undefined && this.isIgnored(id)) return;
    if (stream === undefined || stream.isRequestComplete)
      return this.fail(id, ErrorCode.streamClosed);
    if (!this.options.windows.consume(stream, payload.length)) {
      return this.fail(id, ErrorCode.flowControl);
    }
    stream.receivedBytes += bytes.length;
    if (!fitsLength(stream, isEnd)) return this.fail(id, ErrorCode.protocol);
    stream.isRequestComplete = isEnd;
    // The application returns window credit only for data, so return the padding's credit here.
    if (payload !== bytes && !isEnd) this.grant(stream, payload.length - bytes.length);
    if (bytes.length > 0 && !stream.isClosed) stream.handler.onData(bytes);
    if (isEnd) this.onRequestEnd(stream);
    else if (stream.receiveWindow < WINDOW_BYTES / 2 && this.lingering.has(stream)) {
      this.grant(stream, WINDOW_BYTES);
    }
  }

  onRstStream(frame: Frame): void {
    checkSize(frame, 4);
    const stream = this.find(frame.streamId);
    if (stream === undefined) return;
    // A stream that was open for a whole tick is not a rapid reset: `streamsMax` bounds their rate.
    if (!stream.hasResponded && stream.id > this.lastIdAtPreviousTick) this.options.guard.spend();
    this.close(stream);
  }

  onWindowUpdate(frame: Frame): void {
    checkSize(frame, 4);
    const increment = uint31At(frame.payload, 0);
    if (frame.streamId === 0) {
      checkProtocol(increment > 0, "a window update of 0");
      return this.sender.widenConnection(increment);
    }
    const stream = this.find(frame.streamId);
    if (stream === undefined) return;
    if (increment === 0) this.fail(stream.id, ErrorCode.protocol);
    else if (!this.sender.widenStream(stream, increment))
      this.fail(stream.id, ErrorCode.flowControl);
  }

  onTime(elapsedMs: number, stallTimeoutMs: number): void {
    this.lastIdAtPreviousTick = this.lastIdAtTick;
    this.lastIdAtTick = this.lastId;
    for (const stream of this.sender.waiting) {
      // etcd clients resume a watch after INTERNAL_ERROR, but not after most other codes.
      if ((stream.stalledMs += elapsedMs) > stallTimeoutMs) this.reset(stream, ErrorCode.internal);
    }
    for (const [stream, ms] of this.lingering) {
      if (ms + elapsedMs > LINGER_MS) this.reset(stream, ErrorCode.none);
      else this.lingering.set(stream, ms + elapsedMs);
    }
  }

  closeAll(): void {
    // No handler may add output while the others are being closed.
    const streams = [...this.open.values()];
    for (const stream of streams) stream.isClosed = true;
    for (const stream of streams) this.close(stream);
  }

  sendHeaders(stream: StreamState, block: Uint8Array): void {
    this.sender.headers(stream, "headers", block);
    this.options.onOutput();
  }

  write(stream: StreamState, bytes: Uint8Array, onSent: OnSent | undefined): void {
    this.sender.data(stream, bytes, onSent);
    this.options.onOutput();
  }

  end(stream: StreamState, block: Uint8Array): void {
    this.sender.headers(stream, "end", block);
    this.options.onOutput();
  }

  discard(stream: StreamState): void {
    this.sender.discard(stream);
  }

  reset(stream: StreamState, code: ErrorCode): void {
    this.sendReset(stream.id, code);
    this.close(stream);
    this.options.onOutput();
  }

  grant(stream: StreamState, bytes: number): void {
    this.options.windows.grant(stream, bytes);
    this.options.onOutput();
  }

  onLargeRequest(): void {
    this.options.windows.onLargeRequest();
  }

  /** Trailers end a request. Their fields are not used. */
  private onTrailers({ streamId: id, fields, isEndStream }: HeaderBlock): void {
    const stream = this.open.get(id);
    if (stream === undefined) {
      if (this.isIgnored(id)) return this.options.guard.spend();
      throw new ConnectionError(ErrorCode.streamClosed, "HEADERS for a closed stream");
    }
    if (stream.isRequestComplete) return this.fail(id, ErrorCode.streamClosed);
    const isValid = isEndStream && fields?.every(({ role }) => role === "regular") === true;
    if (!isValid || !fitsLength(stream, isEndStream)) return this.fail(id, ErrorCode.protocol);
    stream.isRequestComplete = true;
    this.onRequestEnd(stream);
  }

  private onRequestEnd(stream: StreamState): void {
    if (stream.isClosed) this.close(stream);
    else stream.handler.onEnd();
  }

  /**
   * The rest of a request is not needed after a complete response (RFC 9113, section 8.1). It is
   * still read and dropped for a moment, as some clients hang if they are reset while they send.
   */
  private onEnded(stream: StreamState): void {
    if (stream.isRequestComplete) return this.close(stream);
    if (this.lingering.size >= LINGERING_MAX) return this.reset(stream, ErrorCode.none);
    this.lingering.set(stream, 0);
    this.grant(stream, WINDOW_BYTES + Math.max(0, -stream.receiveWindow));
    stream.release();
  }

  /**
   * Returns an open stream, or undefined if it is closed. Throws ConnectionError if it was never
   * opened.
   */
  private find(id: number): StreamState | undefined {
    checkProtocol(id % 2 === 1 && id <= this.lastId, "a frame for an idle stream");
    return this.open.get(id);
  }

  private isIgnored(id: number): boolean {
    return id > this.idMax || this.recentResets.has(id);
  }

  /**
   * Raises a stream error. It counts as a client reset, because clients can provoke it
   * (CVE-2025-8671).
   */
  private fail(id: number, code: ErrorCode): void {
    this.options.guard.spend();
    this.sendReset(id, code);
    const stream = this.open.get(id);
    if (stream !== undefined) this.close(stream);
  }

  private sendReset(id: number, code: ErrorCode): void {
    this.options.writer.rstStream(id, code);
    this.recentResets.add(id);
    if (this.recentResets.size <= RECENT_RESETS_MAX) return;
    const [oldest = 0] = this.recentResets;
    this.recentResets.delete(oldest);
  }

  private close(stream: StreamState): void {
    stream.isClosed = true;
    this.open.delete(stream.id);
    this.options.windows.onClosed(stream);
    if (this.lingering.size > 0) this.lingering.delete(stream);
    this.sender.discard(stream);
    stream.release();
  }
}

/** Whether the data so far agrees with `content-length`. */
function fitsLength({ contentLength, receivedBytes }: StreamState, isEnd: boolean) {
  if (contentLength === null) return true;
  return isEnd ? receivedBytes === contentLength : receivedBytes <= contentLength;
}
