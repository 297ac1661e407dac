/**
 * Sends responses within the client's flow-control windows, round-robin with one frame per stream.
 */
import type { FloodGuard } from "./flood-guard.ts";
import type { FrameWriter } from "./frame-writer.ts";
import {
  ConnectionError,
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  UINT31_MAX,
  WINDOW_BYTES,
} from "./protocol.ts";
import type { OnSent, QueuedOutput, StreamState } from "./stream.ts";

/** Below this much pending output, small response parts bypass the queue if no stream is queued. */
const DIRECT_BYTES_MAX = 64 * 1024;
/** The maximum size of one write, which bounds how long a small response is delayed. */
export const WRITE_BYTES_MAX = 256 * 1024;

export interface SenderOptions {
  readonly writer: FrameWriter;
  readonly guard: FloodGuard;
  /** Called when the last frame of a response is in the output. */
  readonly onEnded: (stream: StreamState) => void;
}

export class Sender {
  /** All streams with queued output. */
  readonly waiting = new Set<StreamState>();
  /** The streams that can send now, in round-robin order. */
  private readonly ready = new Set<StreamState>();
  /** The streams that are blocked only by the connection window. */
  private readonly starved = new Set<StreamState>();
  private readonly options: SenderOptions;
  private readonly writer: FrameWriter;
  private window = WINDOW_BYTES;
  private initialWindow = WINDOW_BYTES;
  /** The `onSent` callbacks of the data in the output buffer. */
  private onSent: OnSent[] = [];

  constructor(options: SenderOptions) {
    this.options = options;
    this.writer = options.writer;
  }

  /** Whether `fill` would add something. */
  get canSend(): boolean {
    return this.ready.size > 0 || (this.starved.size > 0 && this.window > 0);
  }

  headers(stream: StreamState, kind: "headers" | "end", bytes: Uint8Array): void {
    if (this.isDirect(stream)) this.emitHeaders(stream, kind, bytes);
    else this.enqueue(stream, { kind, bytes, onSent: undefined, next: null });
  }

  data(stream: StreamState, bytes: Uint8Array, onSent: OnSent | undefined): void {
    const isAlone = this.ready.size === 0 && this.starved.size === 0;
    if (isAlone && this.isDirect(stream) && bytes.length <= this.roomOf(stream, FRAME_BYTES_MAX)) {
      this.emitData(stream, bytes);
      this.completed(onSent);
    } else {
      this.enqueue(stream, { kind: "data", bytes, onSent, next: null });
    }
  }

  /** Moves queued parts to the output, until it is large enough for one write. */
  fill(): void {
    while (this.canSend && this.writer.bytes < WRITE_BYTES_MAX) {
      const queue = this.starved.size > 0 && this.window > 0 ? this.starved : this.ready;
      for (const stream of queue) {
        queue.delete(stream);
        this.takeTurn(stream);
        if (this.writer.bytes >= WRITE_BYTES_MAX) break;
        if (queue === this.starved && this.window <= 0) break;
      }
    }
  }

  /** Returns the callbacks to run once the current output is written. */
  takeCallbacks(): OnSent[] | null {
    const { onSent } = this;
    if (onSent.length === 0) return null;
    this.onSent = [];
    return onSent;
  }

  /**
   * Empties a stream's queue. An open stream still sends its headers, because trailers require
   * them.
   */
  discard(stream: StreamState): void {
    const { first } = stream;
    if (first === null) return;
    stream.first = null;
    stream.last = null;
    this.waiting.delete(stream);
    this.ready.delete(stream);
    this.starved.delete(stream);
    for (let part: QueuedOutput | null = first; part !== null; part = part.next) {
      if (part.kind === "headers" && !stream.isClosed) this.headers(stream, "headers", part.bytes);
      part.onSent?.(false);
    }
  }

  /** Enlarges the connection's send window. Throws ConnectionError if it overflows. */
  widenConnection(increment: number): void {
    this.window += increment;
    if (this.window > UINT31_MAX) throw overflow();
    if (this.starved.size > 0) this.options.guard.onWaitedForWindow(increment);
  }

  /** Enlarges a stream's send window. Returns false if it overflows. */
  widenStream(stream: StreamState, increment: number): boolean {
    const wasBlocked = stream.first !== null && this.windowOf(stream) <= 0;
    stream.sendCredit += increment;
    if (wasBlocked) {
      this.options.guard.onWaitedForWindow(increment);
      this.schedule(stream);
    }
    return this.windowOf(stream) <= UINT31_MAX;
  }

  /** Changes the windows of all streams. Throws ConnectionError if one overflows. */
  setInitialWindow(bytes: number, streams: Iterable<StreamState>): void {
    if (bytes > UINT31_MAX) throw overflow();
    this.initialWindow = bytes;
    for (const stream of streams) {
      if (this.windowOf(stream) > UINT31_MAX) throw overflow();
      this.schedule(stream);
    }
  }

  private isDirect(stream: StreamState): boolean {
    return stream.first === null && this.writer.bytes < DIRECT_BYTES_MAX;
  }

  private windowOf(stream: StreamState): number {
    return this.initialWindow + stream.sendCredit;
  }

  private roomOf(stream: StreamState, bytesMax: number): number {
    return Math.min(bytesMax, this.window, this.windowOf(stream));
  }

  private enqueue(stream: StreamState, part: QueuedOutput): void {
    const { last } = stream;
    stream.last = part;
    if (last !== null) return void (last.next = part);
    stream.first = part;
    stream.stalledMs = 0;
    this.waiting.add(stream);
    this.schedule(stream);
  }

  /** Schedules a stream, unless it has nothing to send or is blocked by its own window. */
  private schedule(stream: StreamState): void {
    if (stream.first === null) return;
    const isData = stream.first.kind === "data";
    if (isData && this.windowOf(stream) <= 0) return;
    (isData && this.window <= 0 ? this.starved : this.ready).add(stream);
  }

  private takeTurn(stream: StreamState): void {
    let left = FRAME_BYTES_MAX;
    for (let part = stream.first; part !== null; part = stream.first) {
      if (part.kind === "data") {
        const length = Math.min(part.bytes.length, this.roomOf(stream, left));
        // After its turn, a stream moves to the back of the queue, even if it has used up the
        // window.
        if (length <= 0 && left < FRAME_BYTES_MAX) return void this.ready.add(stream);
        if (length <= 0) return this.schedule(stream);
        const { bytes } = part;
        left -= length;
        stream.stalledMs = 0;
        this.emitData(stream, length === bytes.length ? bytes : bytes.subarray(0, length));
        if (length < bytes.length) {
          part.bytes = bytes.subarray(length);
          continue;
        }
        this.completed(part.onSent);
      }
      stream.first = part.next;
      if (part.next === null) {
        stream.last = null;
        this.waiting.delete(stream);
      }
      if (part.kind !== "data") this.emitHeaders(stream, part.kind, part.bytes);
    }
  }

  private emitData(stream: StreamState, bytes: Uint8Array): void {
    this.window -= bytes.length;
    stream.sendCredit -= bytes.length;
    this.writer.data(stream.id, bytes);
    this.options.guard.onSentData(bytes.length);
  }

  private completed(onSent: OnSent | undefined): void {
    this.options.guard.onProgress();
    if (onSent !== undefined) this.onSent.push(onSent);
  }

  private emitHeaders(stream: StreamState, kind: "headers" | "end", block: Uint8Array): void {
    stream.hasResponded = true;
    this.options.guard.onProgress();
    if (block.length === 0) this.writer.endStream(stream.id);
    else this.writer.headers(stream.id, block, kind === "end" ? Flag.endStream : 0);
    if (kind === "end") this.options.onEnded(stream);
  }
}

function overflow(): ConnectionError {
  return new ConnectionError(ErrorCode.flowControl, "a flow-control window exceeds 2^31 - 1");
}
