/** One HTTP/2 stream: its interface to the application, and its state in the transport. */
import type { RequestHead } from "./fields.ts";
import { type ErrorCode, WINDOW_BYTES } from "./protocol.ts";

/** Any method of a stream may call `onClose` before it returns. */
export interface StreamHandler {
  /** `bytes` is a view of the connection's input. Copy any data that is retained. */
  onData(bytes: Uint8Array): void;
  /** The request is complete. */
  onEnd(): void;
  /** Called once and last: the response is complete, or the stream or connection is gone. */
  onClose(): void;
}

/**
 * `isWritten` means that the socket no longer uses the bytes. Otherwise they were dropped, and the
 * socket may still be writing a part of them.
 */
export type OnSent = (isWritten: boolean) => void;

/** After the response has ended or the stream is closed, the methods do nothing. */
export interface Stream {
  /**
   * Valid only during `onStream`. It is then dropped, because thousands of streams can stay open.
   */
  readonly head: RequestHead;
  /** The application sets this in `onStream`. */
  handler: StreamHandler;
  readonly isRequestComplete: boolean;
  readonly isClosed: boolean;
  /** Whether the client used the larger initial window to send more than `openWindow` allowed. */
  readonly isOverdrawn: boolean;
  /**
   * Lets the client send at least `bytes` more, and tops up the default window of 64 KiB if half of
   * it is used. This is the back pressure on the client: see receive-windows.ts.
   */
  openWindow(bytes?: number): void;
  /** `block` is from `encodeFields`. */
  sendHeaders(block: Uint8Array): void;
  /** `bytes` must not change until `onSent` reports that they are written. */
  write(bytes: Uint8Array, onSent?: OnSent): void;
  /** Ends the response, with a last header block if one is given. */
  end(block?: Uint8Array): void;
  /** Drops queued data and a queued `end`, so that the response can end immediately. */
  discard(): void;
  reset(code: ErrorCode): void;
}

/** A part of a response in the queue of its stream. */
export interface QueuedOutput {
  /** `end` without bytes is an empty DATA frame. */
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
  /** A part of the response has been sent. */
  hasResponded = false;
  receivedBytes = 0;
  /**
   * Measured against the default window, so it is negative if the client has sent more than that.
   */
  receiveWindow = WINDOW_BYTES;
  /** The send window minus SETTINGS_INITIAL_WINDOW_SIZE, which can change. */
  sendCredit = 0;
  first: QueuedOutput | null = null;
  last: QueuedOutput | null = null;
  /** How long the queue has made no progress. */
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
