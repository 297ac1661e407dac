/** One HTTP/2 stream: its interface to the application, and its state in the transport. */
import type { RequestHead } from "./fields.ts";
import { type ErrorCode, WINDOW_BYTES } from "./protocol.ts";

/**
 * The application's callbacks for one stream. `onClose` may be called synchronously, from within
 * any method of the stream.
 */
export interface StreamHandler {
  /**
   * Receives part of the request body. `bytes` is a view of the connection's input buffer, so copy
   * it to keep it.
   */
  onData(bytes: Uint8Array): void;
  /** Called when the whole request has arrived. */
  onEnd(): void;
  /**
   * Called exactly once, after all other callbacks: when the response is complete, the stream is
   * reset, or the connection closes.
   */
  onClose(): void;
}

/**
 * Reports the result of a `write`. If `isWritten` is true, the socket has finished with the bytes,
 * and they can be reused. If it is false, the write was dropped, but the socket may still be
 * sending part of the bytes.
 */
export type OnSent = (isWritten: boolean) => void;

/**
 * A stream as the application sees it. Writes are ignored once the response has ended or the stream
 * is closed.
 */
export interface Stream {
  /**
   * The request headers. They are available only during `onStream`, and are then dropped to save
   * memory, because thousands of streams can stay open.
   */
  readonly head: RequestHead;
  /** The callbacks for this stream. The application sets them in `onStream`. */
  handler: StreamHandler;
  readonly isRequestComplete: boolean;
  readonly isClosed: boolean;
  /**
   * Whether the client has sent more than `openWindow` allowed, which a wide initial window makes
   * possible. See receive-windows.ts.
   */
  readonly isOverdrawn: boolean;
  /**
   * Opens the flow-control window, so that the client can send at least `bytes` more. It also
   * refills the default window of 64 KiB once half of it is used. Not calling this applies back
   * pressure to the client.
   */
  openWindow(bytes?: number): void;
  /** Sends the response headers. `block` must come from `encodeFields`. */
  sendHeaders(block: Uint8Array): void;
  /** Sends response data. `bytes` must not change until `onSent` reports that they are written. */
  write(bytes: Uint8Array, onSent?: OnSent): void;
  /** Ends the response. If `block` is given, it is sent as the trailers. */
  end(block?: Uint8Array): void;
  /** Drops queued data and a queued `end`, so that the response can end immediately. */
  discard(): void;
  reset(code: ErrorCode): void;
}

/** A part of a response in the queue of its stream. */
export interface QueuedOutput {
  /** An `end` part is sent as trailers, or as an empty DATA frame if it has no bytes. */
  readonly kind: "headers" | "data" | "end";
  bytes: Uint8Array;
  readonly onSent: OnSent | undefined;
  next: QueuedOutput | null;
}

/** What a stream needs from its connection. */
export interface StreamHost {
  sendHeaders(stream: StreamState, block: Uint8Array): void;
  write(stream: StreamState, bytes: Uint8Array, onSent: OnSent | undefined): void;
  end(stream: StreamState, block: Uint8Array): void;
  discard(stream: StreamState): void;
  reset(stream: StreamState, code: ErrorCode): void;
  grant(stream: StreamState, bytes: number): void;
  onLargeRequest(): void;
}

const EMPTY = new Uint8Array(0);
const NO_HEAD = { method: "", path: "", authority: null, contentLength: null, fields: [] };
const IGNORE: StreamHandler = { onData() {}, onEnd() {}, onClose() {} };

export class StreamState implements Stream {
  readonly id: number;
  head: RequestHead;
  readonly contentLength: number | null;
  handler = IGNORE;
  isRequestComplete = false;
  isClosed = false;
  /** Whether any part of the response has been sent. */
  hasResponded = false;
  receivedBytes = 0;
  /**
   * How many more bytes the client may send, counted from the default window size. It is negative
   * if the client has used a wide initial window to send more.
   */
  receiveWindow = WINDOW_BYTES;
  /**
   * The stream's send window minus SETTINGS_INITIAL_WINDOW_SIZE. Storing only the difference keeps
   * it valid when the client changes that setting.
   */
  sendCredit = 0;
  first: QueuedOutput | null = null;
  last: QueuedOutput | null = null;
  /** How long the queued output has been waiting without any progress. */
  stalledMs = 0;
  private hasEnded = false;
  private readonly link: StreamHost;

  constructor(id: number, head: RequestHead, link: StreamHost) {
    this.id = id;
    this.head = head;
    this.contentLength = head.contentLength;
    this.link = link;
  }

  get isOverdrawn(): boolean {
    return this.receiveWindow < 0;
  }

  dropHead(): void {
    this.head = NO_HEAD;
  }

  openWindow(bytes = 0): void {
    if (this.isRequestComplete || this.isClosed) return;
    if (this.receiveWindow >= Math.max(bytes, WINDOW_BYTES / 2)) return;
    if (bytes > Math.max(0, this.receiveWindow)) this.link.onLargeRequest();
    this.link.grant(this, Math.max(bytes, WINDOW_BYTES) - this.receiveWindow);
  }

  sendHeaders(block: Uint8Array): void {
    if (!this.hasEnded && !this.isClosed) this.link.sendHeaders(this, block);
  }

  write(bytes: Uint8Array, onSent?: OnSent): void {
    if (this.hasEnded || this.isClosed || bytes.length === 0) onSent?.(false);
    else this.link.write(this, bytes, onSent);
  }

  end(block: Uint8Array = EMPTY): void {
    if (this.hasEnded || this.isClosed) return;
    this.hasEnded = true;
    this.link.end(this, block);
  }

  discard(): void {
    this.hasEnded = false;
    if (!this.isClosed) this.link.discard(this);
  }

  reset(code: ErrorCode): void {
    if (!this.isClosed) this.link.reset(this, code);
  }

  /** Closes the stream for the application. Calling it again does nothing. */
  release(): void {
    const { handler } = this;
    this.isClosed = true;
    this.handler = IGNORE;
    handler.onClose();
  }
}
